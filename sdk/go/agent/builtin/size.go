package builtin

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Size is a number of bytes. As text it has a unit: 512KiB, 64MiB, 2GiB, or the same with K, M
// and G; a number alone are bytes.
type Size int64

var sizeUnits = []struct {
	name string
	size Size
}{{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}, {"G", 1 << 30}, {"M", 1 << 20}, {"K", 1 << 10}, {"B", 1}}

// String writes it with the greatest unit that leaves no rest, or about so much.
func (s Size) String() string {
	for _, u := range sizeUnits[:3] {
		if s >= u.size {
			if s%u.size == 0 {
				return strconv.FormatInt(int64(s/u.size), 10) + u.name
			}
			return strconv.FormatFloat(float64(s)/float64(u.size), 'f', 1, 64) + u.name
		}
	}
	return strconv.FormatInt(int64(s), 10) + "B"
}

// ParseSize reads a size.
func ParseSize(text string) (Size, error) {
	number, unit := text, Size(1)
	for _, u := range sizeUnits {
		if n, ok := strings.CutSuffix(text, u.name); ok {
			number, unit = n, u.size
			break
		}
	}
	n, err := strconv.ParseInt(strings.TrimSpace(number), 10, 64)
	if err != nil || n < 0 || n > math.MaxInt64/int64(unit) {
		return 0, fmt.Errorf("%q is not a size such as 64MiB", text)
	}
	return Size(n) * unit, nil
}

// UnmarshalJSON takes a text or a number.
func (s *Size) UnmarshalJSON(b []byte) (err error) {
	var w stringOrNumber
	if err := w.UnmarshalJSON(b); err != nil {
		return err
	}
	*s, err = ParseSize(string(w))
	return err
}

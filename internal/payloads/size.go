package payloads

import (
	"fmt"
	"strconv"

	"github.com/orrery-io/orrery/internal/model"
)

// Size is a number of bytes. In text, it is a number with an optional unit, such as "512KiB",
// "64MB" or "1.5GiB". K, M and G are short for KiB, MiB and GiB.
type Size int64

var sizeUnits = []struct {
	name string
	size Size
}{{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}}

// String formats the size with a unit, such as "64MiB". It picks the largest unit for which the
// number is at least 1. A fractional number is rounded to one decimal place.
func (s Size) String() string {
	for _, unit := range sizeUnits {
		if s < unit.size {
			continue
		}
		if s%unit.size == 0 {
			return strconv.FormatInt(int64(s/unit.size), 10) + unit.name
		}
		return strconv.FormatFloat(float64(s)/float64(unit.size), 'f', 1, 64) + unit.name
	}
	return strconv.FormatInt(int64(s), 10) + "B"
}

// ParseSize parses a non-negative size such as "64MiB", "2G" or "1024".
func ParseSize(text string) (Size, error) {
	n, ok := model.ParseByteSize(text)
	if !ok {
		return 0, fmt.Errorf("invalid size %.64q; use a value such as 64MiB", text)
	}
	return Size(n), nil
}

// UnmarshalJSON accepts a number of bytes or a string in the format of [ParseSize].
func (s *Size) UnmarshalJSON(b []byte) (err error) {
	var text StringOrNumber
	if err := text.UnmarshalJSON(b); err != nil {
		return err
	}
	*s, err = ParseSize(string(text))
	return err
}

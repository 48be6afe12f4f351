package expression

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
)

// These constants limit the JSON that an expression produces.
const (
	// MaxJSONBytes is the maximum size in bytes. It equals the limit on a workflow step's output.
	MaxJSONBytes = 4 << 20
	maxJSONDepth = 64
)

// DecodeCost returns the cost of decoding raw, in work units. Charge this cost to the budget before
// you call DecodeJSON.
func DecodeCost(raw []byte) int {
	count := func(c byte) int { return bytes.Count(raw, []byte{c}) }
	// The punctuation approximates the number of elements, lists, fields and objects without parsing.
	return 5 + len(raw)/16 + count(',')/2 + count('[') + count(':') + 10*count('{')
}

// DecodeJSON decodes valid JSON into a value for a CEL variable. No number is rounded.
func DecodeJSON(raw []byte) any {
	if len(raw) == 0 {
		return nil
	}

	var v any
	if jsonvalue.NewNumberDecoder(raw).Decode(&v) != nil {
		return nil // unreachable for valid JSON
	}
	return convertNumbers(v)
}

func convertNumbers(v any) any {
	switch x := v.(type) {
	case json.Number:
		if n, ok := parseNumber(string(x)); ok {
			return n
		}
		return types.Double(math.NaN()) // the exponent is out of range; NaN makes operations on this number fail
	case []any:
		for i := range x {
			x[i] = convertNumbers(x[i])
		}
	case map[string]any:
		for key := range x {
			x[key] = convertNumbers(x[key])
		}
	}
	return v
}

// NormalizeNumbers rewrites the numbers in raw to the form that EncodeJSON produces, for example
// 1.50 to 1.5. The input must be valid JSON. If no number changes, the result is raw itself.
//
// The budget b is charged for each rewritten number, but not for scanning the input. If b.Err()
// returns an error afterward, ignore the result.
func NormalizeNumbers(raw []byte, b *budget.Budget) []byte {
	var normalized []byte
	copied := 0 // raw[:copied] has been appended to normalized
	for i := 0; i < len(raw); i++ {
		switch c := raw[i]; {
		case c == '"':
			i = job.JSON(raw).StringEnd(i) - 1 // skip the string, whose digits are not numbers
		case c == '-' || isDigit(c):
			start := i
			for i+1 < len(raw) && (isDigit(raw[i+1]) || strings.IndexByte(".eE+-", raw[i+1]) >= 0) {
				i++
			}
			number := raw[start : i+1]
			if isNormalizedNumber(number) {
				continue
			}
			parsed, ok := parseDecimal(string(number))
			if !ok {
				continue
			}

			if !b.Spend(1 + byteLength(parsed)/bytesPerStep) {
				return nil
			}
			normalized = append(normalized, raw[copied:start]...)
			normalized = append(normalized, parsed.String()...)
			copied = i + 1
		}
	}

	if normalized == nil {
		return raw
	}
	return append(normalized, raw[copied:]...)
}

// isNormalizedNumber is a quick check that a JSON number is already in the form that EncodeJSON produces.
// It can return false for a number that is in that form.
func isNormalizedNumber(number []byte) bool {
	if len(number) > maxPaddingZeros || bytes.ContainsAny(number, "eE") || string(number) == "-0" {
		return false
	}
	hasTrailingZero := number[len(number)-1] == '0' && bytes.IndexByte(number, '.') >= 0
	return !hasTrailingZero
}

// parseFloat converts a JSON number. The result is infinite if the number is too large.
func parseFloat(text string) float64 {
	// strconv.ParseFloat is slow for some numbers with extreme exponents. For example, it can take
	// 70 µs to parse 5e-324. big.ParseFloat has a better worst case, so use it for exponents from
	// 100 to 500 and from -100 to -500.
	if i := strings.IndexAny(text, "eE"); i >= 0 && len(text) <= 100 {
		exponent, err := strconv.Atoi(text[i+1:])
		magnitude := max(exponent, -exponent)
		if err == nil && magnitude >= 100 && magnitude <= 500 {
			if exact, _, err := big.ParseFloat(text, 10, 128, big.ToNearestEven); err == nil {
				f, _ := exact.Float64()
				return f
			}
		}
	}
	f, _ := strconv.ParseFloat(text, 64)
	return f
}

var errResultTooLarge = errors.New("the value is larger than 4 MiB")

// EncodeJSON encodes the result of an expression as JSON, with object keys in sorted order. It
// charges the work to the budget b, which must not be nil.
func EncodeJSON(v ref.Val, b *budget.Budget) ([]byte, error) {
	if !b.Spend(expandedSize(v, b.Remaining())) {
		return nil, b.Err()
	}
	return appendValue(nil, v, 0)
}

// appendValue appends a CEL value as JSON, with object keys in sorted order.
func appendValue(b []byte, v ref.Val, depth int) ([]byte, error) {
	if depth > maxJSONDepth {
		return nil, errors.New("the value is nested too deeply")
	}
	if len(b) > MaxJSONBytes {
		return nil, errResultTooLarge
	}

	switch x := v.(type) {
	case types.Null:
		return append(b, "null"...), nil
	case types.Bool:
		return strconv.AppendBool(b, bool(x)), nil
	case types.Int:
		return strconv.AppendInt(b, int64(x), 10), nil
	case types.Double, decimal:
		if !isNumber(x) {
			return nil, errors.New("a number is out of range and cannot be represented in JSON")
		}
		return append(b, formatNumber(x)...), nil
	case *types.Optional:
		return nil, errors.New("an optional value cannot be represented in JSON; add .orValue(DEFAULT)")
	case types.String:
		return appendString(b, string(x))
	case types.Bytes:
		return appendString(b, base64.StdEncoding.EncodeToString(x))
	case types.Timestamp:
		return appendString(b, x.UTC().Format(time.RFC3339Nano))
	case types.Duration:
		return appendString(b, x.Duration.String())
	case traits.Mapper:
		return appendObject(b, x, depth)
	case traits.Lister:
		return appendArray(b, x, depth)
	}
	return nil, fmt.Errorf("a value of type %s cannot be represented in JSON", v.Type().TypeName())
}

func appendArray(b []byte, list traits.Lister, depth int) ([]byte, error) {
	b = append(b, '[')
	for i, it := 0, list.Iterator(); it.HasNext() == types.True; i++ {
		if i > 0 {
			b = append(b, ',')
		}
		var err error
		b, err = appendValue(b, it.Next(), depth+1)
		if err != nil {
			return nil, err
		}
	}
	return append(b, ']'), nil
}

func appendObject(b []byte, m traits.Mapper, depth int) ([]byte, error) {
	b = append(b, '{')
	for i, key := range sortedKeys(m) {
		name, ok := key.(types.String)
		if !ok {
			return nil, errors.New("an object has a key that is not a string; convert the key with string(x)")
		}

		if i > 0 {
			b = append(b, ',')
		}
		var err error
		b, err = appendString(b, string(name))
		if err != nil {
			return nil, err
		}
		b, err = appendValue(append(b, ':'), m.Get(key), depth+1)
		if err != nil {
			return nil, err
		}
	}
	return append(b, '}'), nil
}

// appendString appends s as a JSON string. It fails if the result would exceed MaxJSONBytes.
func appendString(b []byte, s string) ([]byte, error) {
	if len(b)+len(s) > MaxJSONBytes {
		return nil, errResultTooLarge
	}

	mayNeedEscapes := strings.ContainsFunc(s, func(c rune) bool { return c < 0x20 || c >= 0x80 }) || strings.ContainsAny(s, `"\`)
	if !mayNeedEscapes {
		return append(append(append(b, '"'), s...), '"'), nil
	}
	text, err := json.Marshal(s)
	return append(b, text...), err
}

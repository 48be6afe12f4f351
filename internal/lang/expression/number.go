package expression

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// numberType is the type that the type checker uses for every number.
//
// At run time, each number has one canonical representation that depends only on its value. The
// literals 1, 1.0 and 1e0 therefore behave identically. The representation is:
//   - types.Int for an integer that fits in 64 bits.
//   - types.Double for a non-integer whose digits are unchanged by a round trip through float64.
//   - decimal for any other number.
var numberType = types.IntType

const (
	// maxPaddingZeros is the maximum number of leading or trailing zeros in a formatted number. A
	// number that needs more zeros is written with an exponent. Without this limit, 1e999999 would
	// expand to a megabyte.
	maxPaddingZeros = 100
	maxExponent     = 1_000_000_000

	maxInt64Digits = 19
	// A float64 preserves every number with exactFloatDigits significant digits, unless the number is
	// extremely small. Its shortest form never has more than maxFloatDigits.
	exactFloatDigits = 15
	maxFloatDigits   = 17

	// These are bounds on decimal.integerDigits, which is negative for a tiny number. A float64 has its full
	// precision above fullPrecisionMagnitude, and is zero at underflowMagnitude or below.
	fullPrecisionMagnitude = -300
	underflowMagnitude     = -330
)

// decimal represents a number exactly, as digits × 10^exponent. The digits have no leading or
// trailing zeros, so two decimals can be compared for equality with ==.
type decimal struct {
	negative bool
	digits   string
	exponent int
}

// parseDecimal parses a number in decimal notation. It reports false if the text is not a number
// or its exponent exceeds maxExponent.
func parseDecimal(text string) (decimal, bool) {
	var d decimal
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		var err error
		d.exponent, err = strconv.Atoi(text[i+1:])
		if err != nil || d.exponent > maxExponent || d.exponent < -maxExponent {
			return d, false
		}
		text = text[:i]
	}

	text, d.negative = strings.CutPrefix(text, "-")
	if !d.negative {
		text = strings.TrimPrefix(text, "+")
	}
	whole, fraction, _ := strings.Cut(text, ".")
	digits := whole + fraction
	if digits == "" || strings.ContainsFunc(digits, func(c rune) bool { return c < '0' || c > '9' }) {
		return d, false
	}

	// Each trailing zero that is removed raises the exponent, and each digit after the point lowers it.
	significant := strings.TrimRight(digits, "0")
	d.exponent += len(digits) - len(significant) - len(fraction)
	d.digits = strings.TrimLeft(significant, "0")
	if d.digits == "" {
		return decimal{}, true
	}
	return d, true
}

// parseNumber returns the number that the text represents, or false if it is not a number. The result has
// the canonical representation (see numberType), so it is a decimal only if no Int or Double can hold it.
func parseNumber(text string) (ref.Val, bool) {
	if len(text) < maxInt64Digits && !strings.ContainsAny(text, ".eE") {
		n, err := strconv.ParseInt(text, 10, 64)
		return types.Int(n), err == nil
	}

	d, ok := parseDecimal(text)
	switch {
	case !ok:
		return nil, false
	case d.exponent >= 0 && d.integerDigits() <= maxInt64Digits:
		if n, err := strconv.ParseInt(d.String(), 10, 64); err == nil {
			return types.Int(n), true
		}
	case d.exponent < 0 && len(d.digits) <= maxFloatDigits && d.integerDigits() > underflowMagnitude:
		// Use the float64 only if it preserves every digit. If in doubt, convert it back and compare.
		f := types.Double(parseFloat(text))
		isAlwaysExact := len(d.digits) <= exactFloatDigits && d.integerDigits() > fullPrecisionMagnitude
		if isAlwaysExact || toDecimal(f) == d {
			return f, true
		}
	}
	return d, true
}

// normalizeNumber converts a number to its canonical representation (see numberType). It returns other
// values unchanged. That includes NaN and the infinities, which can come from an agent's gauges.
func normalizeNumber(v ref.Val) ref.Val {
	switch x := v.(type) {
	case types.Uint:
		v, _ = parseNumber(strconv.FormatUint(uint64(x), 10))
	case types.Double:
		f := float64(x)
		if f != math.Trunc(f) || math.IsInf(f, 0) {
			return v
		}
		if math.Abs(f) <= maxFraction {
			return types.Int(f)
		}
		v, _ = parseNumber(strconv.FormatFloat(f, 'e', -1, 64))
	}
	return v
}

// isNumber reports whether v is a finite number.
func isNumber(v ref.Val) bool {
	switch x := v.(type) {
	case types.Int, decimal:
		return true
	case types.Double:
		return !math.IsNaN(float64(x)) && !math.IsInf(float64(x), 0)
	}
	return false
}

// toDecimal converts a finite number.
func toDecimal(v ref.Val) decimal {
	d, _ := v.(decimal)
	switch x := v.(type) {
	case types.Int:
		d, _ = parseDecimal(strconv.FormatInt(int64(x), 10))
	case types.Double:
		d, _ = parseDecimal(strconv.FormatFloat(float64(x), 'e', -1, 64))
	}
	return d
}

// formatNumber formats a finite number in canonical form, so equal numbers produce the same string.
func formatNumber(v ref.Val) string {
	if n, ok := v.(types.Int); ok {
		return strconv.FormatInt(int64(n), 10)
	}
	return toDecimal(v).String()
}

// compareValues orders two values. The result is -1, 0 or 1, or an error if they have no order.
func compareValues(a, b ref.Val) ref.Val {
	_, exactA := a.(decimal)
	_, exactB := b.(decimal)
	if needsExact := exactA || exactB; needsExact && isNumber(a) && isNumber(b) {
		return types.Int(toDecimal(a).compare(toDecimal(b)))
	}
	if c, ok := a.(interface{ Compare(other ref.Val) ref.Val }); ok {
		return c.Compare(b)
	}
	return types.NoSuchOverloadErr()
}

// integerDigits returns the number of digits before the decimal point, such as 3 for 123.45. For a
// number below 1, it is zero or negative: 0 for 0.5, and -2 for 0.005.
func (d decimal) integerDigits() int { return len(d.digits) + d.exponent }

func (d decimal) sign() int {
	switch {
	case d.negative:
		return -1
	case d.digits == "":
		return 0
	}
	return 1
}

func (d decimal) compare(other decimal) int {
	if d.sign() != other.sign() {
		return cmp.Compare(d.sign(), other.sign())
	}

	// The number with more digits before the point is farther from zero. If they have as many, the digits decide.
	magnitudeOrder := cmp.Or(cmp.Compare(d.integerDigits(), other.integerDigits()), strings.Compare(d.digits, other.digits))
	return d.sign() * magnitudeOrder
}

// String returns the number as JSON.
func (d decimal) String() string {
	sign := ""
	if d.negative {
		sign = "-"
	}

	switch point := d.integerDigits(); {
	case d.digits == "":
		return "0"
	case d.exponent > maxPaddingZeros || point < -maxPaddingZeros:
		return sign + d.digits + "e" + strconv.Itoa(d.exponent)
	case d.exponent >= 0:
		return sign + d.digits + strings.Repeat("0", d.exponent)
	case point > 0:
		return sign + d.digits[:point] + "." + d.digits[point:]
	default:
		return sign + "0." + strings.Repeat("0", -point) + d.digits
	}
}

// ConvertToNative implements ref.Val.
func (d decimal) ConvertToNative(t reflect.Type) (any, error) {
	return nil, fmt.Errorf("the number cannot be converted to %s without rounding", t)
}

// ConvertToType implements ref.Val.
func (d decimal) ConvertToType(t ref.Type) ref.Val {
	if t == types.TypeType {
		return d.Type().(*types.Type)
	}
	return types.NewErr("the number cannot be converted to %s without rounding", t.TypeName())
}

// Equal implements ref.Val.
func (d decimal) Equal(other ref.Val) ref.Val { return types.Bool(other == d) }

// Type implements ref.Val.
func (d decimal) Type() ref.Type {
	if d.exponent < 0 {
		return types.DoubleType
	}
	return types.IntType
}

// Value implements ref.Val.
func (d decimal) Value() any { return d }

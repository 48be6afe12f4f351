package expression

import (
	"math"
	"math/big"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/orrery-io/orrery/internal/shared/textutil"
)

const (
	// maxFraction is the magnitude at which a float64 runs out of bits for a fractional part. Every
	// float64 that is at least this large is an integer.
	maxFraction = 1 << 52
	// maxArithmeticDigits limits the digits of the operands and results of exact arithmetic.
	maxArithmeticDigits = 100
	// exactArithmeticCost is the cost of one operation on big.Rat values, including conversions.
	exactArithmeticCost = 100
)

// arithmeticOperator is an arithmetic operation with up to three implementations. They are tried from the
// fastest to the most general: onInts, onFloats and then exact. onFloats may be nil.
type arithmeticOperator struct {
	// onInts computes the result for two integers. It succeeds only if the exact result is a 64-bit
	// integer. Otherwise, it returns nil or an error value, and the caller tries the next
	// implementation.
	onInts   func(a, b types.Int) ref.Val
	onFloats func(a, b float64) float64
	exact    func(result, a, b *big.Rat) *big.Rat
	divides  bool // the second operand must not be zero
}

var (
	addition = arithmeticOperator{
		onInts:   func(a, b types.Int) ref.Val { return a.Add(b) },
		onFloats: func(a, b float64) float64 { return a + b },
		exact:    (*big.Rat).Add,
	}
	subtraction = arithmeticOperator{
		onInts:   func(a, b types.Int) ref.Val { return a.Subtract(b) },
		onFloats: func(a, b float64) float64 { return a - b },
		exact:    (*big.Rat).Sub,
	}
	multiplication = arithmeticOperator{
		onInts:   func(a, b types.Int) ref.Val { return a.Multiply(b) },
		onFloats: func(a, b float64) float64 { return a * b },
		exact:    (*big.Rat).Mul,
	}
	division = arithmeticOperator{
		onInts: func(a, b types.Int) ref.Val {
			if a%b != 0 {
				return nil
			}
			return a.Divide(b)
		},
		onFloats: func(a, b float64) float64 { return a / b },
		exact:    (*big.Rat).Quo,
		divides:  true,
	}
	integerDivision = arithmeticOperator{
		onInts:  func(a, b types.Int) ref.Val { return a.Divide(b) },
		exact:   func(result, a, b *big.Rat) *big.Rat { return truncate(result.Quo(a, b)) },
		divides: true,
	}
	remainder = arithmeticOperator{
		onInts: func(a, b types.Int) ref.Val { return a.Modulo(b) },
		exact: func(result, a, b *big.Rat) *big.Rat {
			return result.Sub(a, result.Mul(truncate(result.Quo(a, b)), b))
		},
		divides: true,
	}
)

func truncate(r *big.Rat) *big.Rat { return r.SetInt(new(big.Int).Quo(r.Num(), r.Denom())) }

// applyIfNumeric applies the operator if both arguments are numbers. Other types use CEL's implementation.
func (o *arithmeticOperator) applyIfNumeric(c call) ref.Val {
	if !isNumber(c.args[0]) || !isNumber(c.args[1]) {
		return c.callBuiltin()
	}
	return o.apply(c.evalState, normalizeNumber(c.args[0]), normalizeNumber(c.args[1]))
}

// apply computes the result for two normalized numbers with the fastest implementation that suits them.
func (o *arithmeticOperator) apply(s *evalState, a, b ref.Val) ref.Val {
	if o.divides && b == types.IntZero {
		return types.NewErr("division by zero")
	}

	intA, isIntA := a.(types.Int)
	intB, isIntB := b.(types.Int)
	if isIntA && isIntB {
		if result, ok := o.onInts(intA, intB).(types.Int); ok {
			return result
		}
	}

	// An operand that is unsuitable for float arithmetic becomes NaN. That makes the result NaN, which fails
	// the range check, so the exact implementation takes over.
	if o.onFloats != nil {
		result := o.onFloats(toSmallFloat(a), toSmallFloat(b))
		if math.Abs(result) < maxFraction { // false for NaN
			return normalizeNumber(types.Double(result))
		}
	}

	s.spendOrAbort(exactArithmeticCost)
	x, y := toRat(a), toRat(b)
	if x == nil || y == nil {
		return tooManyDigits()
	}
	return fromRat(o.exact(new(big.Rat), x, y))
}

// toSmallFloat converts v to a float64 for fast arithmetic. It returns NaN for the values that need
// exact arithmetic:
//   - Decimals.
//   - Integers with a magnitude of maxFraction or more.
func toSmallFloat(v ref.Val) float64 {
	switch x := v.(type) {
	case types.Double:
		return float64(x)
	case types.Int:
		if -maxFraction < x && x < maxFraction {
			return float64(x)
		}
	}
	return math.NaN()
}

// toRat converts a finite number. It returns nil if the number has too many digits.
func toRat(v ref.Val) *big.Rat {
	d := toDecimal(v)
	if d.integerDigits() > maxArithmeticDigits || d.exponent < -maxArithmeticDigits {
		return nil
	}
	r, _ := new(big.Rat).SetString(d.String())
	return r
}

// fromRat converts the result of exact arithmetic to a CEL value. An integer keeps all of its
// digits, and any other number is rounded to a float64. The result is an error value if the number
// is too large.
func fromRat(r *big.Rat) ref.Val {
	if r.IsInt() {
		text := r.Num().String()
		if len(strings.TrimPrefix(text, "-")) > maxArithmeticDigits {
			return tooManyDigits()
		}
		v, _ := parseNumber(text)
		return v
	}

	f, _ := r.Float64()
	if math.Abs(f) >= maxFraction {
		return types.NewErr("the result, about %g, is too large to represent with a fractional part; use div(a, b) for integer division", f)
	}
	return normalizeNumber(types.Double(f))
}

func tooManyDigits() ref.Val {
	return types.NewErr("arithmetic is limited to numbers with %d digits before and after the decimal point", maxArithmeticDigits)
}

func celAdd(c call) ref.Val {
	// If the result is a list, copy it. CEL represents a concatenated list as a view of the two
	// operands, so repeated concatenation would make access to the elements slower and slower.
	return copyIfList(addition.applyIfNumeric(c))
}

func celNegate(c call) ref.Val {
	if !isNumber(c.args[0]) {
		return c.callBuiltin()
	}
	return negate(c.evalState, normalizeNumber(c.args[0]))
}

func negate(s *evalState, v ref.Val) ref.Val {
	d, ok := v.(decimal)
	if !ok {
		return subtraction.apply(s, types.IntZero, v)
	}

	// Flip the sign, because subtracting from zero could round the number. A long negative literal
	// is evaluated as the negation of a positive literal, and it must not lose digits.
	s.spendOrAbort(1 + byteLength(d)/bytesPerStep)
	d.negative = !d.negative
	if d.integerDigits() == maxInt64Digits { // 2^63 does not fit in a types.Int but -2^63 does, so parse the number again
		v, _ = parseNumber(d.String())
		return v
	}
	return d
}

// comparisonFunc returns the implementation of a comparison operator. The operator is true if
// compareValues returns a result in the range [lowest, highest]. For example, comparisonFunc(-1, 0)
// implements <=.
func comparisonFunc(lowest, highest types.Int) func(call) ref.Val {
	return func(c call) ref.Val {
		if order, ok := compareValues(c.args[0], c.args[1]).(types.Int); ok {
			return types.Bool(lowest <= order && order <= highest)
		}
		return c.callBuiltin()
	}
}

// roundingFunc returns a function that rounds a number to an integer with round.
func roundingFunc(round func(float64) float64) func(call) ref.Val {
	return func(c call) ref.Val {
		switch x := c.args[0].(type) {
		case types.Double:
			return normalizeNumber(types.Double(round(float64(x))))
		case decimal:
			return roundDecimal(c.evalState, x, round)
		}
		return c.args[0]
	}
}

// roundDecimal rounds x to an integer. A decimal may not fit in a float64, so it applies round to only the
// fractional part, and adds the result to the whole part.
func roundDecimal(s *evalState, x decimal, round func(float64) float64) ref.Val {
	if x.exponent >= 0 {
		return x
	}

	// Rounding depends only on the fraction's sign and on whether it is below 0.5, so 0.25 or 0.75 can stand for it.
	fraction := 0.25
	if point := x.integerDigits(); point >= 0 && x.digits[point] >= '5' {
		fraction = 0.75
	}

	whole := integerDivision.apply(s, x, types.IntOne)
	if types.IsError(whole) {
		return whole
	}
	return addition.apply(s, whole, types.Int(round(fraction*float64(x.sign()))))
}

func celAbs(c call) ref.Val {
	if compareValues(c.args[0], types.IntZero) == types.IntNegOne {
		return negate(c.evalState, c.args[0])
	}
	return c.args[0]
}

func celSign(c call) ref.Val { return compareValues(c.args[0], types.IntZero) }

func celSqrt(c call) ref.Val {
	f := toSmallFloat(c.args[0])
	if f < 0 || math.IsNaN(f) {
		return types.NewErr("math.sqrt(%s): the argument must be from 0 to 2^52, with at most 15 significant digits", valueExcerpt(c.args[0]))
	}
	return normalizeNumber(types.Double(math.Sqrt(f)))
}

// minMaxFunc returns the implementation of math.least if its argument is -1, and of math.greatest if
// its argument is 1.
func minMaxFunc(order types.Int) func(call) ref.Val {
	return func(c call) ref.Val {
		numbers := c.args
		if _, ok := numbers[0].(traits.Lister); ok {
			numbers = elementsOrKeys(numbers[0])
		}
		if len(numbers) == 0 {
			return types.NewErr("%s() requires at least one number, but the list is empty", c.node.name)
		}

		best := numbers[0]
		for _, x := range numbers {
			if !isNumber(x) {
				return types.NewErr("%s() requires numbers, not a value of type %s", c.node.name, x.Type().TypeName())
			}
			if compareValues(x, best) == order {
				best = x
			}
		}
		return best
	}
}

func celSum(c call) ref.Val {
	var total ref.Val = types.IntZero
	for _, x := range elementsOrKeys(c.args[0]) {
		if !isNumber(x) {
			return types.NewErr("sum() requires a list of numbers")
		}
		total = addition.apply(c.evalState, total, x)
		if types.IsError(total) {
			break
		}
	}
	return total
}

func celInt(c call) ref.Val {
	if text, ok := c.args[0].(types.String); ok {
		if v, ok := parseNumber(string(text)); ok && v.Type() == types.IntType {
			return v
		}
		return types.NewErr("int(%q): the string is not an integer; use trim() to remove spaces, or double() for a fraction",
			valueExcerpt(text))
	}
	if isNumber(c.args[0]) {
		return roundingFunc(math.Trunc)(c)
	}
	return c.callBuiltin()
}

func celDouble(c call) ref.Val {
	if text, ok := c.args[0].(types.String); ok {
		if v, ok := parseNumber(string(text)); ok {
			return v
		}
		return types.NewErr("double(%q): the string is not a number; use trim() to remove spaces", valueExcerpt(text))
	}
	if isNumber(c.args[0]) {
		return normalizeNumber(c.args[0])
	}
	return c.callBuiltin()
}

// toText converts a value as the CEL function string() does.
func toText(v ref.Val) ref.Val {
	if isNumber(v) {
		return types.String(formatNumber(v))
	}
	return v.ConvertToType(types.StringType)
}

// valueExcerpt returns the start of a string or number, for an error message.
func valueExcerpt(v ref.Val) string {
	text, _ := toText(v).(types.String)
	return textutil.Truncate(string(text), 40)
}

func celString(c call) ref.Val {
	if isNumber(c.args[0]) {
		return toText(c.args[0])
	}
	return c.callBuiltin()
}

func celType(c call) ref.Val { return normalizeNumber(c.args[0]).ConvertToType(types.TypeType) }

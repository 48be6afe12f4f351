package expression

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// cel-go's format() has no widths or flags, and rounds or rejects some numbers. This file parses the
// format string and pads the results, and calls cel-go to convert one value at a time.

const (
	maxFormatWidth     = 1000
	maxFormatPrecision = 100
	// formatPrecisionCost is the additional cost of a clause that has a precision.
	formatPrecisionCost = 100
)

// formatClause is one directive of a format string, such as %-8.2f.
type formatClause struct {
	alignLeft, padWithZeros bool
	width                   int
	// precision includes the dot, or is "".
	precision string
	verb      byte
}

func (f formatClause) writesFloat() bool { return f.verb == 'f' || f.verb == 'e' }

// scanFormat calls literal and clause for the parts of a format string, in order. It stops when
// clause returns false.
func scanFormat(format string, literal func(string), clause func(formatClause) bool) error {
	for {
		text, rest, found := strings.Cut(format, "%")
		literal(text)
		if !found {
			return nil
		}
		format, found = strings.CutPrefix(rest, "%")
		if found {
			literal("%")
			continue
		}

		format = strings.TrimLeft(rest, "-.0123456789")
		if format == "" {
			return errors.New("the format string ends with an incomplete % clause; write %% for a percent sign")
		}
		// The verb follows the flags, width and precision. An invalid one may take several bytes.
		_, size := utf8.DecodeRuneInString(format)
		options := rest[:len(rest)-len(format)]
		parsed, problem := parseFormatClause(options, format[0])
		if problem != "" {
			return fmt.Errorf("the format clause %%%.20s %s", options+format[:size], problem)
		}
		format = format[size:]
		if !clause(parsed) {
			return nil
		}
	}
}

// parseFormatClause parses the flags, width and precision that precede a verb.
func parseFormatClause(options string, verb byte) (clause formatClause, problem string) {
	numbers := strings.TrimLeft(options, "-0")
	flags := options[:len(options)-len(numbers)]
	width, precision, hasPrecision := strings.Cut(numbers, ".")
	clause = formatClause{
		alignLeft:    strings.Contains(flags, "-"),
		padWithZeros: strings.Contains(flags, "0"),
		precision:    numbers[len(width):],
		verb:         verb,
	}

	parsedWidth, widthErr := strconv.ParseUint("0"+width, 10, 16) // the "0" makes an omitted width zero
	parsedPrecision, precisionErr := strconv.ParseUint(precision, 10, 16)
	clause.width = int(parsedWidth)

	switch {
	case strings.IndexByte("sdfexXob", verb) < 0:
		return clause, "is not supported; use %s, %d, %f, %e, %x, %X, %o or %b, or %% for a percent sign"
	case widthErr != nil || parsedWidth > maxFormatWidth:
		return clause, fmt.Sprintf("has an invalid width; use a number up to %d", maxFormatWidth)
	case hasPrecision && !clause.writesFloat():
		return clause, "cannot have a precision; only %f and %e can"
	case hasPrecision && (precisionErr != nil || parsedPrecision > maxFormatPrecision):
		return clause, fmt.Sprintf("has an invalid precision; use a number up to %d", maxFormatPrecision)
	}
	return clause, ""
}

const tooFewFormatValues = "the format string has more clauses than the list has values (%d); add a value, or write %%%% for a percent sign"

// checkFormatCall validates the format string of a call of format(), if that string is a literal.
func (t *Tree) checkFormatCall(x ast.Expr) *Error {
	call := x.AsCall()
	if !call.IsMemberFunction() || len(call.Args()) != 1 {
		return nil
	}

	format, _ := call.Target().AsLiteral().(types.String)
	clauses := 0
	countClause := func(formatClause) bool {
		clauses++
		return true
	}
	if err := scanFormat(string(format), func(string) {}, countClause); err != nil {
		return t.ErrorAt(call.Target(), err.Error())
	}
	if values := call.Args()[0]; values.Kind() == ast.ListKind && values.AsList().Size() < clauses {
		return t.ErrorAt(values, fmt.Sprintf(tooFewFormatValues, values.AsList().Size()))
	}
	return nil
}

func celFormat(c call) ref.Val {
	var b strings.Builder
	var failure ref.Val
	values := elementsOrKeys(c.args[1])
	used := 0
	writeLiteral := func(text string) { b.WriteString(text) }
	err := scanFormat(c.stringArg(0), writeLiteral, func(clause formatClause) bool {
		if used == len(values) {
			failure = types.NewErr(tooFewFormatValues, used)
			return false
		}

		c.spendOrAbort(2 * clause.width / bytesPerStep)
		result := clause.formatValue(c, values[used])
		text, ok := result.(types.String)
		if !ok {
			failure = result
			return false
		}
		b.WriteString(clause.pad(string(text), isNumber(values[used])))
		used++
		return true
	})

	switch {
	case err != nil:
		return types.WrapErr(err)
	case failure != nil:
		return failure
	}
	return types.String(b.String())
}

// formatValue formats v as a string, without padding. If that fails, it returns a CEL error value. It
// overwrites the arguments stored in c.
func (f formatClause) formatValue(c call, v ref.Val) ref.Val {
	_, isDecimal := v.(decimal)
	switch {
	case isContainer(v):
		return types.NewErr("format() cannot insert a value of type %s; convert it with json(x)", v.Type().TypeName())
	case isNumber(v) && f.verb == 'd' && toDecimal(v).exponent < 0:
		return types.NewErr("format() cannot write the fraction %s with %%d; use %%s or %%f, or round it with math.round(x)",
			valueExcerpt(v))
	case isNumber(v) && (f.verb == 's' || f.verb == 'd'):
		return toText(v)
	case isDecimal && v.Type() == types.DoubleType && toDecimal(v).integerDigits() <= exactFloatDigits:
		// cel-go cannot format a decimal. This one's whole part fits in a float64, so only its fraction is rounded.
		v = types.Double(parseFloat(formatNumber(v)))
	case isDecimal, isNumber(v) && math.IsNaN(toSmallFloat(v)) && f.writesFloat():
		// Any other decimal would lose digits, and so could a large integer that %f or %e converts to a float64.
		return types.NewErr("format() cannot write %s exactly with %%%c; use %%s", valueExcerpt(v), f.verb)
	}

	if f.precision != "" {
		c.spendOrAbort(formatPrecisionCost)
	}

	// Have cel-go format this one value, as if the call were "%.2f".format([v]).
	c.args[0] = types.String("%" + f.precision + string(rune(f.verb)))
	c.args[1] = toList([]ref.Val{v})
	return c.callBuiltin()
}

// pad extends text to the clause's width, in characters. Zeros follow the sign of a number.
func (f formatClause) pad(text string, isNumber bool) string {
	missing := max(f.width-utf8.RuneCountInString(text), 0)
	switch {
	case f.alignLeft:
		return text + strings.Repeat(" ", missing)
	case !f.padWithZeros:
		return strings.Repeat(" ", missing) + text
	case isNumber && strings.HasPrefix(text, "-"):
		return "-" + strings.Repeat("0", missing) + text[1:]
	}
	return strings.Repeat("0", missing) + text
}

package agent

import (
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Like encoding/json, the packages fmt and errors have no limit on size or depth. The agent
// therefore measures logged values and errors before it formats them.

const (
	// maxValueDepth limits the nesting of a logged value or an error.
	maxValueDepth = 1000
	// maxFormattedBytes limits the text of the values in one call to Logf, of one log record or of
	// one joined error.
	maxFormattedBytes = 16 << 20
	// maxWrappedErrors limits the errors that one error wraps. A shared error counts each time.
	maxWrappedErrors = 1 << 20
	// oversizedValueText replaces a value that exceeds a limit.
	oversizedValueText = "(a value that contains itself, is larger than 16 MiB or is nested more than 1000 levels deep)"
)

// formatValue is like fmt.Sprint, but accepts cyclic and oversized values and does not panic.
func formatValue(v any) (text string) {
	defer func() {
		if recover() != nil { // fmt recovers from one panic, but not from a second one while it formats the first
			text = fmt.Sprintf("(a value of type %T that panics when it is formatted)", v)
		}
	}()
	operands := abridgeOperands([]any{v})
	if !canFormat("%v", operands) {
		return oversizedValueText
	}
	return fmt.Sprint(operands...)
}

// abridgeOperands returns a copy of args without the middle of each large string and []byte.
// Formatting such a value in full can take ten times its size in memory.
func abridgeOperands(args []any) []any {
	args = slices.Clone(args)
	for i, arg := range args {
		if s, ok := arg.(string); ok && len(s) > maxTextBytes {
			args[i] = abridge(s)
		} else if b, ok := arg.([]byte); ok && len(b) > maxTextBytes {
			args[i] = largeBytes(b)
		}
	}
	return args
}

// largeBytes is a []byte that is longer than maxTextBytes.
type largeBytes []byte

// Format formats the start and end of b, with a note that is readable for any verb.
func (b largeBytes) Format(f fmt.State, verb rune) {
	format := fmt.FormatString(f, verb)
	_, _ = fmt.Fprintf(f, format, []byte(b[:keptTextBytes]))
	if n, ok := f.Precision(); !ok || n > keptTextBytes {
		_, _ = fmt.Fprintf(f, " "+droppedMiddleFormat+" "+format, len(b), []byte(b[len(b)-keptTextBytes:]))
	}
}

// canFormat reports whether fmt.Sprintf(format, args...) stays within the limits.
func canFormat(format string, args []any) bool {
	b := textBudget(maxFormattedBytes)
	next, reordered := 0, false
	for {
		_, directive, found := strings.Cut(format, "%")
		if !found {
			break
		}
		format = strings.TrimLeft(directive, "+-# 0")
		sharp := strings.Contains(directive[:len(directive)-len(format)], "#")
		for ; format != "" && strings.IndexByte("0123456789.*[", format[0]) >= 0; format = format[1:] {
			if format[0] == '*' {
				next++
			} else if end := strings.IndexByte(format, ']'); format[0] == '[' && end > 0 {
				if n, _ := strconv.Atoi(format[1:end]); n >= 1 && n <= len(args) {
					next = n - 1
				}
				format, reordered = format[end:], true
			}
		}
		verb, size := utf8.DecodeRuneInString(format)
		format = format[size:]
		if size == 0 || verb == '%' || next >= len(args) {
			continue
		}
		if verb == 'v' && sharp {
			verb = goSyntaxVerb
		}
		if !b.argument(args[next], verb, 0) {
			return false
		}
		next++
	}
	for ; !reordered && next < len(args); next++ { // fmt appends unused arguments
		if !b.argument(args[next], 'v', 0) {
			return false
		}
	}
	return true
}

// These pseudo-verbs stand for modes of package fmt.
const (
	goSyntaxVerb rune = -1 - iota // %#v
	badVerb                       // the description of an operand that does not suit its verb, which calls no methods
)

// textBudget is the number of bytes that remain for a text. Its methods spend a lower bound of a
// value's size, and return false if the value exceeds a limit. They visit only the parts that
// package fmt would read, because other parts may be guarded by a lock.
type textBudget int

func (b *textBudget) spend(n int) bool {
	*b -= textBudget(min(n, maxFormattedBytes+1))
	return *b >= 0
}

// argument spends the size of an operand of package fmt.
func (b *textBudget) argument(arg any, verb rune, depth int) bool {
	v, ok := arg.(reflect.Value)
	if !ok {
		v = reflect.ValueOf(arg)
	}
	switch k := v.Kind(); {
	case verb == 'T', verb == 'p' && (k == reflect.Pointer || k == reflect.Map || k == reflect.Slice):
		return true
	case verb == 'p', verb == 'w':
		verb = badVerb
	}
	return b.value(v, verb, depth, true)
}

// value spends the size of v. The isOperand argument is false for the parts of an operand.
func (b *textBudget) value(v reflect.Value, verb rune, depth int, isOperand bool) bool {
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	if depth > maxValueDepth || !b.spend(1) {
		return false
	}
	if verb != badVerb && v.IsValid() && v.CanInterface() && v.Type().NumMethod() > 0 {
		if called, fits := b.method(v.Interface(), verb, depth); called {
			return fits
		}
	}
	fits := true
	switch v.Kind() { //nolint:exhaustive // other kinds have a small size
	case reflect.String:
		return b.spend(v.Len())
	case reflect.Pointer:
		if k := v.Elem().Kind(); k != reflect.Struct && k != reflect.Map && k != reflect.Slice && k != reflect.Array {
			return true
		}
		if !isOperand {
			if verb < 0 || strings.ContainsRune("vbodxX", verb) {
				return true // fmt prints the address
			}
			verb = badVerb
		}
		return b.value(v.Elem(), verb, depth+1, false)
	case reflect.Struct:
		for i := 0; fits && i < v.NumField(); i++ {
			fits = b.value(v.Field(i), verb, depth+1, false)
		}
	case reflect.Slice, reflect.Array:
		if v.Type().Elem() == reflect.TypeFor[byte]() {
			return b.spend(v.Len())
		}
		for i := 0; fits && i < v.Len(); i++ {
			fits = b.value(v.Index(i), verb, depth+1, false)
		}
	case reflect.Map:
		for entry := v.MapRange(); fits && entry.Next(); {
			fits = b.value(entry.Key(), verb, depth+1, false) && b.value(entry.Value(), verb, depth+1, false)
		}
	}
	return fits
}

// method reports whether fmt calls a method to format v. It spends the size of the method's result
// if v is an error or a type of package slog.
func (b *textBudget) method(v any, verb rune, depth int) (called, fits bool) {
	if _, ok := v.(fmt.Formatter); ok {
		return true, true
	}
	if !strings.ContainsRune("vsxXq", verb) {
		_, ok := v.(fmt.GoStringer)
		return ok && verb == goSyntaxVerb, true
	}
	switch v := v.(type) {
	case slog.Attr:
		return true, b.spend(len(v.Key)) && b.argument(v.Value.Any(), 'v', depth+1)
	case slog.Value:
		return true, b.argument(v.Any(), 'v', depth+1)
	case *slog.Attr:
		return true, v == nil || b.argument(*v, verb, depth+1)
	case *slog.Value:
		return true, v == nil || b.argument(*v, verb, depth+1)
	case error:
		return true, b.errorText(v, depth, depth > 0)
	case fmt.Stringer:
		return true, true
	}
	return false, true
}

var joinedErrorType = reflect.TypeOf(errors.Join(errors.ErrUnsupported))

// errorText spends the size of err.Error(). It follows errors.Join and the wrappers of this package.
// It measures the text of another error only if that error is an element of a larger value.
func (b *textBudget) errorText(err error, depth int, isElement bool) (fits bool) {
	if depth > maxValueDepth || !b.spend(1) {
		return false
	}
	switch e := err.(type) { //nolint:errorlint // this function walks the chain itself
	case *permanentError:
		return b.errorText(e.error, depth+1, isElement)
	case *retryAfterError:
		return b.errorText(e.error, depth+1, isElement)
	case *Error:
		if e != nil && e.Message == "" && e.Err != nil {
			return b.errorText(e.Err, depth+1, isElement)
		}
	case interface{ Unwrap() []error }:
		if reflect.TypeOf(err) == joinedErrorType {
			for _, inner := range e.Unwrap() {
				if !b.errorText(inner, depth+1, true) {
					return false
				}
			}
			return true
		}
	}
	defer func() { fits = recover() != nil || fits }() // the caller reports the panic when it formats err
	return !isElement || b.spend(len(err.Error()))
}

// canReadError reports whether the text of err and the errors that it wraps stay within the limits.
func canReadError(err error) bool {
	b, errorsLeft := textBudget(maxFormattedBytes), maxWrappedErrors
	return canUnwrap(err, 0, &errorsLeft) && b.errorText(err, 0, false)
}

// canUnwrap visits the same errors as errors.Is, and returns false when it exceeds a limit.
func canUnwrap(err error, depth int, errorsLeft *int) bool {
	if *errorsLeft--; *errorsLeft < 0 || depth > maxValueDepth {
		return false
	}
	switch e := err.(type) { //nolint:errorlint // this function walks the chain itself
	case interface{ Unwrap() error }:
		return canUnwrap(e.Unwrap(), depth+1, errorsLeft)
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			if !canUnwrap(inner, depth+1, errorsLeft) {
				return false
			}
		}
	}
	return true
}

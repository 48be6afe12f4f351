package schema

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp/syntax"
	"slices"
	"strings"
	"sync"

	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/lang/pattern"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

// FieldError is a validation error at one location in a value or schema.
type FieldError struct {
	// Pointer is the JSON pointer of the invalid value. It is "" for the whole document.
	Pointer string
	// Detail is the text to print after the field's name, such as "must be a string, not a number".
	Detail string
}

// Schema is a compiled JSON Schema. It is safe for concurrent use, but validates only one value at
// a time.
type Schema struct {
	mu   sync.Mutex
	root *jsonschema.Schema
	// usesUnevaluatedKeywords is set if the schema uses unevaluatedItems or unevaluatedProperties.
	usesUnevaluatedKeywords bool
	// passwordPointer locates a "format: password" keyword. It is "" if there is none.
	passwordPointer string

	// The remaining fields hold the state of the validation that is in progress.
	currentCheckBudget *budget.Budget
	// activeSubschemas is how many levels deep the validation currently is in nested subschemas.
	activeSubschemas int
	// heldErrorWeight approximates the memory that the validation errors currently use. Most errors
	// count as 1. See maxErrorWeight.
	heldErrorWeight int
	// caseVariantDetail is the error detail for a key that differs from a property name only in
	// case. It is "" if the current check has found no such key.
	caseVariantDetail string
}

// The work budget for validating one value is a base amount plus an amount for each byte of the
// value. One work unit takes about 100 ns.
const (
	baseValidationCost    = 20_000
	validationCostPerByte = 4
)

// maxJSONObjectsPerDocument is the maximum number of non-empty objects in a value. It caps memory
// use, because each decoded object takes over 300 bytes.
const maxJSONObjectsPerDocument = 160_000

// budgetExhaustedPanic is the panic value that aborts a check when its budget is exhausted.
type budgetExhaustedPanic struct{}

// defaultSchemaURL is the base URL under which every schema is compiled.
const defaultSchemaURL = "orrery://type/schema"

// rejectingLoader rejects every external reference, so that a schema cannot read files or URLs.
type rejectingLoader struct{}

// Load implements jsonschema.URLLoader.
func (rejectingLoader) Load(string) (any, error) {
	return nil, errors.New("external references are not allowed")
}

// New compiles a schema, which must be valid JSON. It returns validation errors if the schema is
// invalid.
func New(text []byte) (*Schema, []FieldError) {
	defer budget.ClientParsing.Acquire()()
	return NewWithBudget(text, nil)
}

// NewWithBudget is like New, but charges its work to the budget b, which may be nil.
func NewWithBudget(text []byte, b *budget.Budget) (*Schema, []FieldError) {
	doc, fieldErrs := decodeJSONWithNumberLimits(text)
	if len(fieldErrs) > 0 {
		return nil, fieldErrs
	}

	cost, fieldErr := compileCost(doc)
	if fieldErr != nil {
		return nil, []FieldError{*fieldErr}
	}
	if !b.Spend(cost) {
		return nil, []FieldError{{"", "is too complex in combination with the rest of the definition"}}
	}

	compiler := jsonschema.NewCompiler()
	compiler.UseLoader(rejectingLoader{})
	compiler.AssertFormat()
	compiler.RegisterFormat(passwordFormat)
	patterns := patternCompiler{compiled: make(map[string]*pattern.Pattern), budget: b.Child(maxPatternCompileCost)}
	compiler.UseRegexpEngine(patterns.compile)
	if err := compiler.AddResource(defaultSchemaURL, doc); err != nil {
		return nil, []FieldError{{"", "is not a valid JSON Schema: " + err.Error()}}
	}

	root, err := compiler.Compile(defaultSchemaURL)
	if patterns.firstErr != nil {
		return nil, []FieldError{*patterns.firstErr}
	}
	if err != nil {
		return nil, describeCompileError(err)
	}

	s := &Schema{root: root}
	if fieldErr := s.meterSubschemas(); fieldErr != nil {
		return nil, []FieldError{*fieldErr}
	}
	return s, nil
}

// passwordFormat accepts every value. It is registered because the compiler drops unknown formats.
var passwordFormat = &jsonschema.Format{Name: "password", Validate: func(any) error { return nil }}

// CheckNew returns the errors that apply to a schema that a user saves, but not to a stored one.
func (s *Schema) CheckNew() []FieldError {
	if s.passwordPointer == "" {
		return nil
	}
	return []FieldError{{s.passwordPointer, `cannot be "password", because the value would be stored and shown as plain text; ` +
		`store it with "orrery secret set", and list its name in the job's secrets`}}
}

// describeCompileError converts an error from the schema compiler to readable errors.
func describeCompileError(err error) []FieldError {
	if e, ok := errors.AsType[*jsonschema.SchemaValidationError](err); ok {
		if v, ok := errors.AsType[*jsonschema.ValidationError](e.Err); ok {
			return describeErrors(v)
		}
	}
	if e, ok := errors.AsType[*jsonschema.LoadURLError](err); ok {
		target := strings.TrimPrefix(e.URL, "orrery://type/")
		return []FieldError{{"", fmt.Sprintf("refers to %s; only references within the schema, such as #/$defs/name, are allowed", target)}}
	}
	return []FieldError{{"", "cannot be compiled: " + strings.ReplaceAll(err.Error(), defaultSchemaURL, "")}}
}

// Check validates value, which must be valid JSON. It returns nil if the value matches the schema.
func (s *Schema) Check(value []byte) []FieldError { return s.CheckWithin(value, nil) }

// CheckWithin is like Check, but charges its work to the budget b, which may be nil.
func (s *Schema) CheckWithin(value []byte, b *budget.Budget) []FieldError {
	return s.check(value, b, true)
}

// CheckOrExhaustIfBusy is like CheckWithin, but never blocks. If it might have to wait, it marks
// the budget b as exhausted and returns an error instead. This happens in two cases:
//   - Another goroutine is validating a value against s.
//   - The value is large. The number of large values in memory is limited, so decoding it might
//     have to wait for other validations to finish.
//
// The budget must not be nil.
func (s *Schema) CheckOrExhaustIfBusy(value []byte, b *budget.Budget) []FieldError {
	return s.check(value, b, false)
}

// check decodes and validates value. Unless wait is set, it gives up instead of blocking; see CheckOrExhaustIfBusy.
func (s *Schema) check(value []byte, b *budget.Budget, wait bool) []FieldError {
	if !chargeDecoding(value, b) {
		return budgetExceededErrors()
	}
	if !wait && budget.IsLargeValue(len(value)) {
		return exhaustBudget(b)
	}

	defer budget.AcquireForValue(len(value))()
	decoded, fieldErrs := decodeJSONWithNumberLimits(value)
	if len(fieldErrs) > 0 {
		return fieldErrs
	}
	if fieldErrs := checkDuplicateKeys(value); len(fieldErrs) > 0 {
		return fieldErrs
	}

	if wait {
		s.mu.Lock()
	} else if !s.mu.TryLock() {
		return exhaustBudget(b)
	}
	defer s.mu.Unlock()
	return s.validateLocked(decoded, b.Child(baseValidationCost+validationCostPerByte*len(value)))
}

// validateLocked validates a decoded value within the budget b. The caller must hold s.mu.
func (s *Schema) validateLocked(decoded any, b *budget.Budget) (fieldErrs []FieldError) {
	s.caseVariantDetail = ""
	s.currentCheckBudget = b
	s.activeSubschemas = 0
	s.heldErrorWeight = 0

	defer func() {
		switch x := recover().(type) {
		case nil:
		case budgetExhaustedPanic:
			fieldErrs = budgetExceededErrors()
		default:
			panic(x)
		}
	}()

	err := s.root.Validate(decoded)
	if e, ok := errors.AsType[*jsonschema.ValidationError](err); ok {
		return describeErrors(e)
	}
	if s.caseVariantDetail != "" {
		return []FieldError{{"", s.caseVariantDetail}}
	}
	return nil
}

// chargeDecoding charges b for decoding value, and reports whether value may be decoded. Many small
// objects or elements take several times longer to decode than a string of the same size.
func chargeDecoding(value []byte, b *budget.Budget) bool {
	const costPerObject = 10
	sizeCost := len(value) / 4
	if !b.Spend(sizeCost) {
		return false
	}

	// A non-empty object has both a brace and a colon, so the smaller count is an upper bound on such objects.
	objects := min(bytes.Count(value, []byte("{")), bytes.Count(value, []byte(":")))
	if objects > maxJSONObjectsPerDocument {
		return false
	}
	structureCost := costPerObject*objects + bytes.Count(value, []byte(","))
	return b.Spend(max(0, structureCost-sizeCost)) // the total charge is the larger of the two costs
}

// exhaustBudget overdraws b, so that b.Err reports it as exceeded, and returns the matching errors.
func exhaustBudget(b *budget.Budget) []FieldError {
	b.Spend(b.Remaining() + 1)
	return budgetExceededErrors()
}

func budgetExceededErrors() []FieldError {
	return []FieldError{{"", "takes too long to validate against the schema; use a smaller value or a simpler schema"}}
}

// maxNumberLength is the maximum length of a number, in bytes. maxExponentDigits is the maximum
// number of digits in its exponent.
//
// The limits are needed because the validator uses exact arithmetic. A short number such as
// 1e999999 would cost as much as if all of its digits were written out.
const (
	maxNumberLength   = 400
	maxExponentDigits = 3
)

// decodeJSONWithNumberLimits decodes JSON with numbers as json.Number. It rejects numbers that
// exceed maxNumberLength or maxExponentDigits.
func decodeJSONWithNumberLimits(text []byte) (any, []FieldError) {
	var v any
	if err := jsonvalue.NewNumberDecoder(text).Decode(&v); err != nil {
		return nil, []FieldError{{"", "is not valid JSON: " + err.Error()}}
	}
	if pointer, found := findHugeNumber(v, ""); found {
		return nil, []FieldError{{pointer, "has too many digits, or an exponent of more than three digits, and cannot be validated"}}
	}
	return v, nil
}

// findHugeNumber reports whether v contains a number that exceeds maxNumberLength or
// maxExponentDigits. If so, it also returns a partial JSON pointer that names only the innermost
// field. For example, a huge number at /a/b/0 is reported as /b.
func findHugeNumber(v any, location string) (string, bool) {
	switch v := v.(type) {
	case json.Number:
		_, exponent, _ := strings.Cut(strings.ToLower(string(v)), "e")
		return location, len(v) > maxNumberLength || len(strings.TrimLeft(exponent, "+-0")) > maxExponentDigits
	case []any:
		for i := range v {
			if pointer, found := findHugeNumber(v[i], location); found {
				return pointer, true
			}
		}
	case map[string]any:
		for key, child := range v {
			if pointer, found := findHugeNumber(child, location); found {
				if pointer == location { // no inner field has been named yet
					pointer += "/" + escapePointerToken(key)
				}
				return pointer, true
			}
		}
	}
	return location, false
}

// maxQuotedBytes is the maximum length of a name or pattern that is quoted in an error message.
const maxQuotedBytes = 256

func escapePointerToken(key string) string {
	key = textutil.Truncate(key, maxQuotedBytes)
	return strings.ReplaceAll(strings.ReplaceAll(key, "~", "~0"), "/", "~1")
}

// maxPatternCompileCost limits the total work of compiling the regular expressions in a schema.
const maxPatternCompileCost = 500_000

// patternCompiler compiles and caches the regular expressions of one schema.
type patternCompiler struct {
	compiled map[string]*pattern.Pattern
	budget   *budget.Budget
	firstErr *FieldError // the error of the first invalid pattern
}

// compile implements jsonschema.RegexpEngine.
func (p *patternCompiler) compile(text string) (jsonschema.Regexp, error) {
	if re := p.compiled[text]; re != nil {
		return re, nil
	}
	re, err := pattern.Compile(text, p.budget)
	if err != nil {
		if p.firstErr == nil {
			p.firstErr = &FieldError{"", fmt.Sprintf("has the invalid pattern %q: %s%s",
				textutil.Truncate(text, maxQuotedBytes), textutil.Truncate(err.Error(), maxQuotedBytes), dialectHint(err))}
		}
		return nil, err
	}
	p.compiled[text] = re
	return re, nil
}

// dialectHint explains an error for syntax that other regular expression engines accept.
func dialectHint(err error) string {
	unsupported := []syntax.ErrorCode{syntax.ErrInvalidPerlOp, syntax.ErrInvalidEscape, syntax.ErrInvalidNamedCapture}
	if e, ok := errors.AsType[*syntax.Error](err); ok && slices.Contains(unsupported, e.Code) {
		return "; patterns use RE2, which has no lookaround or backreferences"
	}
	return ""
}

package schema

import (
	"cmp"
	"encoding/json"
	"maps"
	"math/big"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"github.com/orrery-io/orrery/internal/lang/pattern"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// The validation library has no work limits of its own. To add limits, this file replaces every
// compiled subschema with an empty subschema that has a meteredSchema extension. The extension
// charges the cost of the original subschema to the budget. It then validates the value against the
// original subschema.
//
// The extension also implements some keywords itself:
//   - const, enum and uniqueItems, because the library does not limit their cost.
//   - type and the numeric bounds, because they are common and the library checks them slowly.

const (
	// maxActiveSubschemas limits how deeply subschemas may nest during one validation.
	maxActiveSubschemas = 1000
	// maxErrorWeight limits the memory that one validation uses for errors. Each error has a
	// weight, which is normally 1. An error that may list many property names weighs more. Once the
	// total weight reaches this limit, further errors are not described.
	maxErrorWeight = 1000
)

// errOmitted is a placeholder for each error that is found after maxErrorWeight has been reached.
var errOmitted = &jsonschema.ValidationError{}

// meteredSchema validates a value against one subschema, and charges the work to the budget.
type meteredSchema struct {
	rootSchema *Schema
	// remainingKeywords holds the keywords of the subschema that meteredSchema does not implement
	// itself. The library checks those keywords. The field is nil if there are none.
	remainingKeywords *jsonschema.Schema
	union             *taggedUnion
	allowedTypes      []string
	format            *jsonschema.Format
	// requiredNamesCost is the cost of checking that an object has its required properties. These
	// are the properties named by "required" or by a dependency keyword in remainingKeywords.
	requiredNamesCost int
	bounds            []numberBound
	uniqueItems       bool
	// enumKeysByType holds the enumKey of each allowed value, by its type. It is nil if there is no enum.
	enumKeysByType map[string]map[string]bool
	enumError      valueError
	// propertyNames holds the property names that the subschema mentions. Validation rejects an
	// object key that differs from one of these names only in case. See findCaseVariant.
	propertyNames propertyNames
}

// meterSubschemas replaces every subschema that the root can reach with a meteredSchema. It fails if the
// schema has a dynamic reference, an external reference or a reference cycle.
func (s *Schema) meterSubschemas() *FieldError {
	seen := map[*jsonschema.Schema]bool{s.root: true}
	schemas := []*jsonschema.Schema{s.root}
	for i := 0; i < len(schemas); i++ {
		x := schemas[i]
		if x.DynamicRef != nil || x.RecursiveRef != nil {
			return &FieldError{"", "uses $dynamicRef or $recursiveRef, which is not supported; use $ref"}
		}
		// Reject a reference to a metaschema, because metaschemas are shared and this function would modify them.
		if !strings.HasPrefix(x.Location, defaultSchemaURL+"#") {
			return &FieldError{"", "refers to " + textutil.Truncate(x.Location, maxQuotedBytes) +
				"; only references within the schema, such as #/$defs/name, are allowed"}
		}

		s.usesUnevaluatedKeywords = s.usesUnevaluatedKeywords || x.UnevaluatedItems != nil || x.UnevaluatedProperties != nil
		if x.Format == passwordFormat {
			// The compiler has escaped the location. The order of schemas varies between compilations, so
			// choose among several pointers with max, which makes the error message deterministic.
			pointer, _ := url.PathUnescape(strings.TrimPrefix(x.Location, defaultSchemaURL+"#"))
			s.passwordPointer = max(s.passwordPointer, pointer+"/format")
		}

		for _, child := range childSchemas(reflect.ValueOf(x).Elem()) {
			if !seen[child] {
				seen[child] = true
				schemas = append(schemas, child)
			}
		}
	}

	if hasRefCycle(schemas) {
		return &FieldError{"", "has a $ref cycle that would loop forever; a schema may refer to itself only for a nested property or array item"}
	}

	replacements := make([]*meteredSchema, len(schemas))
	// Build all replacements before overwriting any subschema, because newMeteredSchema reads the originals.
	for i, x := range schemas {
		replacements[i] = s.newMeteredSchema(*x)
	}
	for i, x := range schemas {
		*x = jsonschema.Schema{
			DraftVersion: x.DraftVersion,
			Location:     x.Location,
			Extensions:   []jsonschema.SchemaExt{replacements[i]},
		}
	}
	return nil
}

// newMeteredSchema takes a copy of a subschema, and splits its keywords into those that meteredSchema
// implements and those that remain for the library.
func (s *Schema) newMeteredSchema(x jsonschema.Schema) *meteredSchema {
	schema := &meteredSchema{rootSchema: s, format: x.Format, uniqueItems: x.UniqueItems}
	schema.propertyNames = propertyNamesOf(&x)
	if x.Types != nil {
		schema.allowedTypes = x.Types.ToStrings()
	}
	schema.requiredNamesCost = requiredNamesCost(&x)
	schema.bounds = slices.DeleteFunc([]numberBound{
		{limit: x.Minimum, violatingSign: -1, errorKind: &kind.Minimum{Want: x.Minimum}},
		{limit: x.Maximum, violatingSign: 1, errorKind: &kind.Maximum{Want: x.Maximum}},
		{limit: x.ExclusiveMinimum, violatingSign: -1, exclusive: true, errorKind: &kind.ExclusiveMinimum{Want: x.ExclusiveMinimum}},
		{limit: x.ExclusiveMaximum, violatingSign: 1, exclusive: true, errorKind: &kind.ExclusiveMaximum{Want: x.ExclusiveMaximum}},
	}, func(b numberBound) bool { return b.limit == nil })
	if x.Const != nil {
		schema.setEnum([]any{*x.Const})
	} else if x.Enum != nil {
		schema.setEnum(x.Enum.Values)
	}

	// Clear the keywords that are handled here, so that x keeps only those for the library.
	x.Minimum = nil
	x.Maximum = nil
	x.ExclusiveMinimum = nil
	x.ExclusiveMaximum = nil
	x.Types = nil
	x.Enum = nil
	x.Const = nil
	x.Format = nil
	x.UniqueItems = false

	if hasValidationKeywords(x) {
		schema.remainingKeywords = &x
	}
	schema.union = taggedUnionOf(&x)
	return schema
}

// hasValidationKeywords reports whether x has any keyword other than identifiers and annotations.
func hasValidationKeywords(x jsonschema.Schema) bool {
	ignored := []string{"DraftVersion", "Location", "ID", "Anchor", "Title", "Description", "Default", "Comment", "Examples"}
	for field, v := range reflect.ValueOf(x).Fields() {
		if field.IsExported() && !v.IsZero() && !slices.Contains(ignored, field.Name) {
			return true
		}
	}
	return false
}

func requiredNamesCost(x *jsonschema.Schema) int {
	steps := propertyLookupCost(slices.Collect(maps.Keys(x.DependentSchemas))) + propertyLookupCost(x.Required)
	for name, names := range x.DependentRequired {
		steps += propertyLookupCost(names) + propertyLookupCost([]string{name})
	}
	for name, dependency := range x.Dependencies {
		names, _ := dependency.([]string)
		steps += propertyLookupCost(names) + propertyLookupCost([]string{name})
	}
	return steps
}

func propertyLookupCost(names []string) (steps int) {
	for _, name := range names {
		steps += 1 + len(name)/256
	}
	return steps
}

// childSchemas returns the direct subschemas of a schema. It finds them by examining the schema's
// fields with reflection.
func childSchemas(v reflect.Value) (children []*jsonschema.Schema) {
	if v.Type() == reflect.TypeFor[*jsonschema.Schema]() {
		if x, _ := reflect.TypeAssert[*jsonschema.Schema](v); x != nil {
			children = append(children, x)
		}
		return children
	}

	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				children = append(children, childSchemas(v.Field(i))...)
			}
		}
	case reflect.Interface:
		if !v.IsNil() {
			children = childSchemas(v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			children = append(children, childSchemas(v.Index(i))...)
		}
	case reflect.Map:
		for _, key := range v.MapKeys() {
			children = append(children, childSchemas(v.MapIndex(key))...)
		}
	default: // other pointers lead to values, not to schemas
	}
	return children
}

func (s *Schema) spendOrAbort(steps int) {
	if !s.currentCheckBudget.Spend(steps) {
		panic(budgetExhaustedPanic{})
	}
}

// chargeVisit charges for the work that the library does for a value in every subschema.
func (s *Schema) chargeVisit(v any) {
	s.spendOrAbort(1 + s.activeSubschemas/16)
	switch v := v.(type) { // the library copies every string and walks every object
	case string:
		s.spendOrAbort(len(v) / 32)
	case map[string]any:
		s.spendOrAbort(len(v) / 4)
	}

	if s.usesUnevaluatedKeywords { // the library builds two sets of the value's properties or items
		s.spendOrAbort(8 * elementCount(v))
		object, _ := v.(map[string]any)
		for key := range object {
			s.spendOrAbort(len(key) / 256)
		}
	}
}

// Validate implements jsonschema.SchemaExt.
func (m *meteredSchema) Validate(ctx *jsonschema.ValidatorContext, v any) {
	m.rootSchema.chargeVisit(v)
	if violation := m.checkTypeEnumAndFormat(v); violation != nil {
		m.reportError(ctx, violation)
		return
	}

	if items, ok := v.([]any); ok && m.uniqueItems {
		if violation := m.findDuplicateItems(items); violation != nil {
			m.reportError(ctx, violation)
		}
	}
	if n, ok := v.(json.Number); ok && len(m.bounds) > 0 {
		m.checkBounds(ctx, n)
	}

	if m.remainingKeywords != nil {
		m.checkRemainingKeywords(ctx, v)
	}
}

// checkRemainingKeywords has the library validate v against m.remainingKeywords.
func (m *meteredSchema) checkRemainingKeywords(ctx *jsonschema.ValidatorContext, v any) {
	s := m.rootSchema

	s.activeSubschemas++
	if s.activeSubschemas > maxActiveSubschemas {
		panic(budgetExhaustedPanic{})
	}
	cost := m.remainingKeywordsCost(v)
	weightBefore := s.heldErrorWeight
	s.spendOrAbort(cost)

	// Look for a key that matches a property name except for letter case. Save any such problem in
	// s, so that Schema.check reports it after validation. Do not report it as a validation error
	// here, because an enclosing "not" or "if" keyword could turn that error into a success. If there are
	// several problems, max picks the same one in whatever order the library visits them.
	s.caseVariantDetail = max(s.caseVariantDetail, m.propertyNames.findCaseVariant(v))

	err := ctx.Validate(cmp.Or(m.union.schemaFor(v), m.remainingKeywords), v, nil)
	s.activeSubschemas--
	if err != nil {
		s.spendOrAbort(2 + len(ctx.ValueLocation())/8)
	}

	switch {
	case err == nil:
		s.heldErrorWeight = weightBefore // validation succeeded, so the library has discarded any errors from nested alternatives
	case weightBefore >= maxErrorWeight:
		ctx.AddErr(errOmitted)
	default:
		s.heldErrorWeight += 1 + cost/100 // an error may list many property names, so its weight grows with the cost
		ctx.AddErr(err)
	}
}

func (m *meteredSchema) reportError(ctx *jsonschema.ValidatorContext, k jsonschema.ErrorKind) {
	m.rootSchema.spendOrAbort(1 + len(ctx.ValueLocation())/8)
	if m.rootSchema.heldErrorWeight >= maxErrorWeight {
		ctx.AddErr(errOmitted)
		return
	}
	m.rootSchema.heldErrorWeight++
	ctx.AddError(k)
}

// numberBound is a minimum or maximum.
type numberBound struct {
	limit *big.Rat
	// violatingSign is the result of number.Cmp(limit) for a number on the wrong side of the limit.
	// It is -1 for a minimum and +1 for a maximum.
	violatingSign int
	exclusive     bool
	errorKind     jsonschema.ErrorKind
}

// checkBounds reports each bound that n violates. It compares integers directly, and parses n as an exact
// fraction only if a comparison needs that.
func (m *meteredSchema) checkBounds(ctx *jsonschema.ValidatorContext, n json.Number) {
	var exact *big.Rat
	integer, err := n.Int64()
	for _, bound := range m.bounds {
		var order int
		bothFitInt64 := err == nil && bound.limit.IsInt() && bound.limit.Num().IsInt64()
		if bothFitInt64 {
			m.rootSchema.spendOrAbort(1)
			order = cmp.Compare(integer, bound.limit.Num().Int64())
		} else {
			if exact == nil {
				m.rootSchema.spendOrAbort(numberCost(n))
				exact, _ = new(big.Rat).SetString(string(n)) // decodeJSONWithNumberLimits has validated n
			}
			m.rootSchema.spendOrAbort(2 + ratCost(bound.limit) + ratCost(exact))
			order = exact.Cmp(bound.limit)
		}

		if order == bound.violatingSign || order == 0 && bound.exclusive {
			m.reportError(ctx, bound.errorKind)
		}
	}
}

func ratCost(r *big.Rat) int { return (r.Num().BitLen() + r.Denom().BitLen()) / 64 }

// checkTypeEnumAndFormat validates v against the keywords "type", "const", "enum" and "format".
func (m *meteredSchema) checkTypeEnumAndFormat(v any) jsonschema.ErrorKind {
	if !m.allowsTypeOf(v) {
		return &kind.Type{Got: typeName(v), Want: m.allowedTypes}
	}
	if m.enumKeysByType != nil && !m.inEnum(v) {
		// Use kind.Format only to carry enumError, which builds its message lazily. describeViolation unwraps it.
		return &kind.Format{Err: m.enumError}
	}

	text, isText := v.(string)
	if m.format == nil || !isText {
		return nil
	}

	var err error
	if m.format.Name == "regex" {
		_, err = pattern.Compile(text, m.rootSchema.currentCheckBudget)
		m.rootSchema.spendOrAbort(0) // aborts if compiling has exhausted the budget
	} else {
		m.rootSchema.spendOrAbort(5 + len(text)/2)
		err = m.format.Validate(v)
	}
	if err != nil {
		return &kind.Format{Want: m.format.Name}
	}
	return nil
}

func typeName(v any) string {
	switch v.(type) {
	case bool:
		return "boolean"
	case json.Number:
		return "number"
	case string:
		return "string"
	case []any:
		return "array"
	case map[string]any:
		return "object"
	}
	return "null"
}

func (m *meteredSchema) allowsTypeOf(v any) bool {
	if len(m.allowedTypes) == 0 || slices.Contains(m.allowedTypes, typeName(v)) {
		return true
	}
	n, ok := v.(json.Number)
	if !ok || !slices.Contains(m.allowedTypes, "integer") {
		return false
	}
	isFraction := strings.Contains(m.canonicalNumber(n), "/") // 1.0 and 1e3 count as integers
	return !isFraction
}

// canonicalNumber formats n as an integer or a reduced fraction, so that equal numbers produce the
// same string.
func (m *meteredSchema) canonicalNumber(n json.Number) string {
	if n != "-0" && !strings.ContainsAny(string(n), ".eE") {
		m.rootSchema.spendOrAbort(len(n) / 64)
		return string(n)
	}
	m.rootSchema.spendOrAbort(numberCost(n))
	r, _ := new(big.Rat).SetString(string(n)) // decodeJSONWithNumberLimits has validated n
	return r.RatString()
}

func elementCount(v any) int {
	switch v := v.(type) {
	case []any:
		return len(v)
	case map[string]any:
		return len(v)
	}
	return 0
}

// remainingKeywordsCost returns the cost of applying m.remainingKeywords to v. It excludes the cost
// of nested subschemas, which are charged separately.
func (m *meteredSchema) remainingKeywordsCost(v any) int {
	x, steps := m.remainingKeywords, 3
	switch v := v.(type) {
	case json.Number:
		if x.MultipleOf != nil {
			steps += 2*numberCost(v) + 8*ratCost(x.MultipleOf)
		}
	case string:
		steps += len(v) / 32 // the library copies the string
		if re, ok := x.Pattern.(*pattern.Pattern); ok {
			steps += re.MatchCost(len(v))
		}
	case []any:
		steps += len(v) / 2
	case map[string]any:
		keyBytes := 0
		for key := range v {
			keyBytes += len(key) + 1
			// An undeclared key costs extra, because findCaseVariant must case-fold it.
			if len(m.propertyNames.exactNames) > 0 && !m.propertyNames.exactNames[key] {
				steps += 4 + min(len(key), 3*m.propertyNames.longestNameBytes)/3
			}
		}

		steps += 2 + m.requiredNamesCost + 2*len(v) + keyBytes/256
		for re := range x.PatternProperties {
			steps += len(v) + re.(*pattern.Pattern).MatchCost(keyBytes)
		}
	}
	return steps
}

// findDuplicateItems returns the error for the first two equal items, or nil.
func (m *meteredSchema) findDuplicateItems(items []any) jsonschema.ErrorKind {
	seen := make(map[string]int)
	var key []byte
	for i, item := range items {
		m.rootSchema.spendOrAbort(4)
		key = m.appendEqualityKey(key[:0], item)
		if first, ok := seen[string(key)]; ok {
			return &kind.UniqueItems{Duplicates: [2]int{first, i}}
		}
		seen[string(key)] = i
	}
	return nil
}

// appendEqualityKey appends an encoding of v to key. Two JSON values have the same encoding if and
// only if they are equal.
func (m *meteredSchema) appendEqualityKey(key []byte, v any) []byte {
	m.rootSchema.spendOrAbort(2)
	switch v := v.(type) {
	case bool:
		key = strconv.AppendBool(key, v)
	case json.Number:
		key = append(key, m.canonicalNumber(v)...)
	case string:
		m.rootSchema.spendOrAbort(len(v) / 32)
		key = strconv.AppendInt(append(key, '"'), int64(len(v)), 10)
		key = append(key, ':')
		key = append(key, v...)
	case []any:
		key = append(key, '[')
		for _, x := range v {
			key = m.appendEqualityKey(key, x)
		}
		key = append(key, ']')
	case map[string]any:
		m.rootSchema.spendOrAbort(5 + 3*len(v))
		key = append(key, '{')
		for _, name := range slices.Sorted(maps.Keys(v)) {
			key = m.appendEqualityKey(key, name)
			key = m.appendEqualityKey(key, v[name])
		}
		key = append(key, '}')
	}
	return append(key, ',')
}

// inEnum reports whether v is one of the enum's values.
func (m *meteredSchema) inEnum(v any) bool {
	keys := m.enumKeysByType[typeName(v)]
	return keys != nil && keys[m.enumKey(v)]
}

// valueError describes a value that is not in an enum. The text is built only if it is reported.
type valueError func() string

func (e valueError) Error() string { return e() }

// enumKey returns a key that is the same for two values of one type only if they are equal.
func (m *meteredSchema) enumKey(v any) string {
	if text, ok := v.(string); ok {
		m.rootSchema.spendOrAbort(len(text) / 256)
		return text
	}
	return string(m.appendEqualityKey(nil, v))
}

func (m *meteredSchema) setEnum(values []any) {
	m.enumKeysByType = map[string]map[string]bool{}
	for _, v := range values {
		valueType := typeName(v)
		if m.enumKeysByType[valueType] == nil {
			m.enumKeysByType[valueType] = map[string]bool{}
		}
		m.enumKeysByType[valueType][m.enumKey(v)] = true
	}
	m.enumError = sync.OnceValue(func() string {
		return describeEnum(slices.SortedStableFunc(slices.Values(values), stringsFirst))
	})
}

// stringsFirst orders strings alphabetically, and before all other values.
func stringsFirst(a, b any) int {
	key := func(v any) string {
		if text, ok := v.(string); ok {
			return text
		}
		return "\xff" // greater than any UTF-8
	}
	return cmp.Compare(key(a), key(b))
}

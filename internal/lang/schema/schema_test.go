package schema

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func errorTexts(fieldErrs []FieldError) (list []string) {
	for _, f := range fieldErrs {
		list = append(list, f.Pointer+" "+f.Detail)
	}
	return list
}

func mustCompile(t testing.TB, text string) *Schema {
	t.Helper()
	s, fieldErrs := New([]byte(text))
	if len(fieldErrs) > 0 {
		t.Fatalf("New(%s) returned errors %q", text, errorTexts(fieldErrs))
	}
	return s
}

func TestCheck(t *testing.T) {
	const email = `{
		"type": "object", "required": ["to"], "additionalProperties": false,
		"properties": {
			"to": {"type": "string", "format": "email"},
			"kind": {"enum": ["welcome", "bill", 7]},
			"copies": {"type": "integer", "minimum": 1, "maximum": 9},
			"lines": {"type": "array", "items": {"$ref": "#/$defs/line"}, "maxItems": 2, "uniqueItems": true},
			"at": {"oneOf": [{"type": "string", "pattern": "^[0-9]+$"}, {"type": "object", "required": ["day", "hour"]}]}
		},
		"$defs": {"line": {"type": "string", "maxLength": 3}}
	}`
	tests := []struct {
		value string
		want  []string
	}{
		{`{"to": "ada@example.com", "kind": 7.0, "copies": 2.0, "lines": ["a", "b"], "at": {"day": 1, "hour": 2}}`, nil},
		{`null`, []string{" must be an object, not null"}},
		{`{}`, []string{"/to is required"}},
		{`{"to": "ada", "cc/bcc": 1}`, []string{"/cc~1bcc is not a known field", "/to must have the format email, such as ann@example.com"}},
		{`{"to": "a@b.c", "kind": "wellcome"}`, []string{`/kind must be one of "bill", "welcome", 7`}},
		{`{"to": "a@b.c", "copies": 1.5}`, []string{"/copies must be an integer, not a number"}},
		{`{"to": "a@b.c", "copies": 10}`, []string{"/copies must be at most 9"}},
		{`{"to": "a@b.c", "lines": ["long", 1]}`, []string{"/lines/0 has 4 characters; it must have at most 3", "/lines/1 must be a string, not a number"}},
		{`{"to": "a@b.c", "lines": ["a", "b", "a"]}`, []string{"/lines has 3 items; it must have at most 2", "/lines has duplicate items at indexes 0 and 2"}},
		{`{"to": "a@b.c", "at": "noon"}`, []string{"/at does not match any of the allowed alternatives", "/at must match the pattern ^[0-9]+$"}},
	}
	s := mustCompile(t, email)
	for _, tt := range tests {
		if got := errorTexts(s.Check([]byte(tt.value))); !slices.Equal(got, tt.want) {
			t.Errorf("%s\n\t%q\nwant\n\t%q", tt.value, got, tt.want)
		}
	}
}

func TestNew(t *testing.T) {
	for text, want := range map[string]string{
		`{"type": "strin"}`:                                                 "/type does not match any of the allowed alternatives",
		`{"$ref": "https://example.com/a.json"}`:                            " refers to https://example.com/a.json; only references within the schema, such as #/$defs/name, are allowed",
		`{"$ref": "file:///etc/passwd"}`:                                    " refers to file:///etc/passwd; only references within the schema, such as #/$defs/name, are allowed",
		`{"$ref": "other.json"}`:                                            " refers to other.json; only references within the schema, such as #/$defs/name, are allowed",
		`{"$schema": "https://example.com/my-schema"}`:                      " refers to https://example.com/my-schema; only references within the schema, such as #/$defs/name, are allowed",
		`{"pattern": "(?=a)"}`:                                              " has the invalid pattern \"(?=a)\": error parsing regexp: invalid or unsupported Perl syntax: `(?=`; patterns use RE2, which has no lookaround or backreferences",
		`{"pattern": "("}`:                                                  " has the invalid pattern \"(\": error parsing regexp: missing closing ): `(`",
		`{"pattern": "(a{1,30}b{1,30}c{1,30}d{1,30}e{1,30}f{1,30}){1,30}"}`: " has the invalid pattern \"(a{1,30}b{1,30}c{1,30}d{1,30}e{1,30}f{1,30}){1,30}\": the pattern is too large; use smaller repetition counts and fewer Unicode classes",
		`{"minimum": 1e99999}`:                                              "/minimum has too many digits, or an exponent of more than three digits, and cannot be validated",
		`{"$dynamicRef": "#a", "$defs": {"a": {"$dynamicAnchor": "a"}}}`:    " uses $dynamicRef or $recursiveRef, which is not supported; use $ref",
		`{"anyOf": [{"type": "string"}, {"$ref": "#"}]}`:                    " has a $ref cycle that would loop forever; a schema may refer to itself only for a nested property or array item",
		`{"$ref": "http://json-schema.org/draft-07/schema"}`:                " refers to http://json-schema.org/draft-07/schema#; only references within the schema, such as #/$defs/name, are allowed",
		`{"allOf": [` + strings.Repeat("{},", 20_000) + `{}]}`:              " has 20002 objects and booleans; the limit is 2000",
		`7`: " must be a boolean or an object, not a number",
	} {
		if _, fieldErrs := New([]byte(text)); len(fieldErrs) == 0 || errorTexts(fieldErrs)[0] != want {
			t.Errorf("%s\n\t%q\nwant\n\t%q", text, errorTexts(fieldErrs), want)
		}
	}
	for _, text := range []string{
		`true`, `{}`, `{"$schema": "http://json-schema.org/draft-07/schema#", "definitions": {"a": {"const": 1}}, "$ref": "#/definitions/a"}`,
		`{"$id": "https://example.com/x", "properties": {"next": {"$ref": "x"}}}`,
	} {
		mustCompile(t, text)
	}
}

// TestExpensiveChecksExhaustBudget checks that the work limit stops validations that would
// otherwise keep a node busy for a very long time.
func TestExpensiveChecksExhaustBudget(t *testing.T) {
	var doubling strings.Builder
	doubling.WriteString(`{"$defs": {"a0": {"type": "integer"}`)
	for i := range 60 {
		fmt.Fprintf(&doubling, `, "a%d": {"allOf": [{"$ref": "#/$defs/a%d"}, {"$ref": "#/$defs/a%d"}]}`, i+1, i, i)
	}
	doubling.WriteString(`}, "$ref": "#/$defs/a60"}`)
	for name, x := range map[string]struct{ schema, value string }{
		"references that double at each level": {doubling.String(), `1`},
		"recursive alternatives": {
			`{"anyOf": [{"properties": {"a": {"$ref": "#"}}, "required": ["x"]}, {"properties": {"a": {"$ref": "#"}}, "required": ["y"]}]}`,
			strings.Repeat(`{"a":`, 60) + `{}` + strings.Repeat(`}`, 60),
		},
		"negated recursive alternatives": {
			`{"not": {"anyOf": [{"properties": {"a": {"$ref": "#"}}, "required": ["a"]}, {"properties": {"a": {"$ref": "#"}}, "required": ["a"]}]}}`,
			strings.Repeat(`{"a":`, 60) + `{}` + strings.Repeat(`}`, 60),
		},
		"a large pattern": {
			`{"pattern": "(a{0,30}b{0,30}){0,30}c"}`, `"` + strings.Repeat("ab", 500_000) + `"`,
		},
	} {
		fieldErrs := mustCompile(t, x.schema).Check([]byte(x.value))
		if len(fieldErrs) != 1 || !strings.HasPrefix(fieldErrs[0].Detail, "takes too long") {
			t.Errorf("%s: got errors %q, want one work limit error", name, errorTexts(fieldErrs))
		}
	}
	// A large value with a simple schema stays within the limit.
	s := mustCompile(t, `{"items": {"anyOf": [{"type": "string"}, {"type": "integer"}]}}`)
	if fieldErrs := s.Check([]byte("[" + strings.Repeat("1,", testenv.NormalOrLong(20_000, 500_000)) + "1]")); len(fieldErrs) > 0 {
		t.Errorf("long list: got errors %q, want none", errorTexts(fieldErrs))
	}
	if fieldErrs := s.Check([]byte(`[1, ` + strings.Repeat("9", 1000) + `]`)); len(fieldErrs) != 1 || !strings.Contains(fieldErrs[0].Detail, "too many digits") {
		t.Errorf("long number: got errors %q, want one error about too many digits", errorTexts(fieldErrs))
	}
}

// TestInstrumentedKeywords checks that the keywords that meteredSchema reimplements or wraps keep
// their standard meaning.
func TestInstrumentedKeywords(t *testing.T) {
	const unevaluated = `{"allOf": [{"properties": {"a": true}}], "unevaluatedProperties": false}`
	manyInts := "[" + strings.Repeat("1,", 3*maxErrorWeight) + "1]"
	for _, tt := range []struct {
		schema, value string
		valid         bool
	}{
		{`{"uniqueItems": true}`, `[1, 1.0]`, false},
		{`{"uniqueItems": true}`, `[0, -0]`, false},
		{`{"uniqueItems": true}`, `[{"a": 1, "b": 2}, {"b": 2, "a": 1}]`, false},
		{`{"uniqueItems": true}`, `[1, -1, "1", [[], []], [[[]]], null, [null], [], {}]`, true},
		{`{"type": "integer"}`, `1e2`, true},
		{`{"type": "integer"}`, `"1"`, false},
		{`{"not": {"type": "integer"}}`, `1.5`, true},
		{`{"minimum": 1, "maximum": 1}`, `1`, true},
		{`{"minimum": 1.5}`, `1`, false},
		{`{"maximum": 1}`, `1.5`, false},
		{`{"exclusiveMinimum": 1}`, `1`, false},
		{`{"exclusiveMaximum": 1e30}`, `1e30`, false},
		{`{"exclusiveMinimum": -1, "exclusiveMaximum": 0.5}`, `0`, true},
		{`{"items": false}`, `[1]`, false},
		{`{"format": "regex"}`, `"a+"`, true},
		{`{"format": "regex"}`, `"("`, false},
		{`{"propertyNames": {"maxLength": 1}}`, `{"ab": 1}`, false},
		{unevaluated, `{"a": 1}`, true},
		{unevaluated, `{"a": 1, "b": 2}`, false},
		{`{"allOf": [{"items": {"type": "integer"}}], "unevaluatedItems": false}`, `[1]`, true},
		{`{"anyOf": [{"items": {"type": "string"}}, {"items": {"type": "integer"}}]}`, manyInts, true},
		{`{"anyOf": [{"items": {"type": "string"}}, {"items": {"type": "null"}}]}`, manyInts, false},
	} {
		fieldErrs := mustCompile(t, tt.schema).Check([]byte(tt.value))
		if (len(fieldErrs) == 0) != tt.valid || len(fieldErrs) > 2*maxErrorWeight {
			t.Errorf("schema %s, value %.50s: got %d errors (%.200q), want valid: %t", tt.schema, tt.value, len(fieldErrs), strings.Join(errorTexts(fieldErrs), "; "), tt.valid)
		}
	}
}

func FuzzSchema(f *testing.F) {
	f.Add(`{"type":"object","properties":{"a":{"enum":[1,"x",null]}}}`, `{"a":1}`)
	f.Add(`{"oneOf":[{"const":{"a":[1]}},{"not":{}}],"$defs":{"a":true}}`, `{"a":[1.0]}`)
	f.Fuzz(func(t *testing.T, schema, value string) {
		if s, fieldErrs := New([]byte(schema)); len(fieldErrs) == 0 {
			s.Check([]byte(value))
		}
	})
}

func BenchmarkCheck(b *testing.B) {
	s := mustCompile(b, `{"type":"object","required":["to"],"properties":{"to":{"type":"string"},"subject":{"type":"string","maxLength":100}}}`)
	value := []byte(`{"to":"someone@example.com","subject":"hello"}`)
	for b.Loop() {
		if fieldErrs := s.Check(value); len(fieldErrs) > 0 {
			b.Fatal(fieldErrs)
		}
	}
}

func TestLongBaseURLIsChargedToEverySubschema(t *testing.T) {
	t.Parallel()
	for _, keyword := range []string{"$id", "id"} {
		var nested []string
		for i := range 1900 {
			nested = append(nested, fmt.Sprintf(`{%q: "%d"}`, keyword, i))
		}
		text := fmt.Sprintf(`{%q: "http://a/%s/", "allOf": [%s]}`, keyword, strings.Repeat("k", 5000), strings.Join(nested, ","))
		if _, fieldErrs := New([]byte(text)); len(fieldErrs) != 1 || !strings.Contains(fieldErrs[0].Detail, "too complex") {
			t.Errorf("%s: got errors %v, want one complexity error", keyword, fieldErrs)
		}
	}
}

func TestDecodingIsChargedByShape(t *testing.T) {
	s := mustCompile(t, `true`)
	for _, tt := range []struct {
		element  string
		min, max int // work units for each element
	}{{`{"x":1}`, 10, 12}, {`1`, 1, 2}, {`"{{{{{{{{{"`, 3, 4}} {
		const n = 1000
		b := budget.Unlimited()
		if errs := s.CheckWithin([]byte("["+strings.Repeat(tt.element+",", n)+"0]"), b); errs != nil || b.Used() < tt.min*n || b.Used() > tt.max*n {
			t.Errorf("%d times %s cost %d units with errors %v, want %d to %d each", n, tt.element, b.Used(), errs, tt.min, tt.max)
		}
	}
}

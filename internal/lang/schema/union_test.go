package schema

import (
	"fmt"
	"strings"
	"testing"
)

// repeatNumbered joins n copies of text with commas. In each copy, § is replaced by a counter that
// starts at 0 and wraps around after the given period.
func repeatNumbered(text string, n, period int) string {
	items := make([]string, n)
	for i := range items {
		items[i] = strings.ReplaceAll(text, "§", fmt.Sprint(i%period))
	}
	return strings.Join(items, ",")
}

func TestLargeArraysOfTaggedUnionsAreAccepted(t *testing.T) {
	const variant = `{"properties":{"k":{"const":"k§"},"v":{"type":"number"}},"required":["k"]}`
	for _, size := range [][2]int{{20, 100}, {10, 500}, {8, 1000}, {100, 5000}} {
		n := size[0]
		for name, tt := range map[string]struct{ schema, item string }{
			"oneOf":   {`{"items":{"oneOf":[` + repeatNumbered(variant, n, n) + `]}}`, `{"k":"k§","v":1}`},
			"$ref":    {`{"items":{"anyOf":[` + repeatNumbered(`{"$ref":"#/$defs/d§"}`, n, n) + `]},"$defs":{` + repeatNumbered(`"d§":`+variant, n, n) + `}}`, `{"k":"k§","v":1}`},
			"integer": {`{"items":{"oneOf":[` + repeatNumbered(`{"properties":{"a":{"const":0},"k":{"enum":[§]}}}`, n, n) + `]}}`, `{"k":§,"a":0}`},
		} {
			if fieldErrs := mustCompile(t, tt.schema).Check([]byte("[" + repeatNumbered(tt.item, size[1], n) + "]")); len(fieldErrs) > 0 {
				t.Errorf("%s with %d variants and %d items: got errors %q, want none", name, n, size[1], errorTexts(fieldErrs))
			}
		}
	}
}

func TestTaggedUnionsKeepTheirMeaning(t *testing.T) {
	const (
		a     = `{"properties":{"k":{"const":"a"},"v":{"type":"number"}}}`
		b     = `{"properties":{"k":{"const":"b"}},"required":["w"]}`
		union = `{"oneOf":[` + a + `,` + b + `]`
	)
	for _, tt := range []struct {
		schema, value string
		valid         bool
	}{
		{union + `}`, `{"k":"b","w":1}`, true},
		{union + `}`, `{"v":1}`, true},
		{union + `}`, `{"w":1}`, false},
		{union + `}`, `{"k":"a","v":"x"}`, false},
		{union + `}`, `{"k":"c"}`, false},
		{union + `}`, `{"k":[]}`, false},
		{union + `}`, `{"k":"a","K":"b"}`, false},
		{union + `}`, `{"k":"a","V":"x"}`, false},
		{union + `,"anyOf":[false]}`, `{"k":"a"}`, false},
		{union + `,"unevaluatedProperties":false}`, `{"k":"a","v":1}`, true},
		{union + `,"unevaluatedProperties":false}`, `{"k":"a","x":1}`, false},
		{`{"oneOf":[` + a + `,` + b + `,` + a + `]}`, `{"k":"a"}`, false},
		{`{"oneOf":[` + a + `,` + b + `,{}]}`, `{"k":"a"}`, false},
		{`{"oneOf":[{"properties":{"k":{"const":1}}},{"properties":{"k":{"const":1.0}}}]}`, `{"k":1}`, false},
		{`{"oneOf":[{"properties":{"k":{"const":1}}},{"properties":{"k":{"const":2}}}]}`, `{"k":1.0}`, true},
	} {
		if fieldErrs := mustCompile(t, tt.schema).Check([]byte(tt.value)); (len(fieldErrs) == 0) != tt.valid {
			t.Errorf("schema %s, value %s: got errors %q, want valid: %t", tt.schema, tt.value, errorTexts(fieldErrs), tt.valid)
		}
	}
}

func TestLimitErrorForNonRecursiveSchema(t *testing.T) {
	s := mustCompile(t, `{"items":{"allOf":[`+repeatNumbered(`{"minimum":0}`, 50, 1)+`]}}`)
	const want = "takes too long to validate against the schema; use a smaller value or a simpler schema"
	if fieldErrs := s.Check([]byte("[" + repeatNumbered("1", 1000, 1) + "]")); len(fieldErrs) != 1 || fieldErrs[0].Detail != want {
		t.Errorf("got %q, want %q", errorTexts(fieldErrs), want)
	}
}

package yamldoc

import (
	"fmt"
	"strings"
	"testing"
)

// nestedAliasDocument returns a document in which each level repeats the previous one ten times.
func nestedAliasDocument(leaf string, levels int) string {
	text := "a0: &a0 " + leaf + "\n"
	for i := range levels {
		text += fmt.Sprintf("a%d: &a%[1]d [%s]\n", i+1, strings.Repeat(fmt.Sprintf("*a%d,", i), 10))
	}
	return text
}

func TestReadEnforcesLimits(t *testing.T) {
	for name, tt := range map[string]struct{ text, want string }{
		"small aliases":          {nestedAliasDocument("x", 3), ""},
		"many values":            {nestedAliasDocument("x", 9), "more than 200000 values"},
		"large scalar":           {nestedAliasDocument(strings.Repeat("x", 20_000), 5), "more than 4 MiB"},
		"across documents":       {strings.Repeat("---\n"+nestedAliasDocument("x", 4), 20), "more than 200000 values"},
		"alias cycle":            {"a: &a [*a]", "nested more than 100 levels deep"},
		"deep nesting":           {strings.Repeat("[", 200) + strings.Repeat("]", 200), "nested more than 100 levels deep"},
		"dense flow mapping":     {"{" + strings.Repeat("a,", 250_000) + "}", "too many values or separators"},
		"many comments":          {"a:\n  - b\n" + strings.Repeat("# "+strings.Repeat("-", 100)+"\n", 2000), ""},
		"deeply nested comments": {strings.Repeat("- ", 1000) + "a\n" + strings.Repeat("#\n #\n", 5000), "too many comments"},
		"subnormal numbers":      {"[" + strings.Repeat("5e-324,", 3000) + "]", "exponent of three digits"},
		"tag directive":          {"%TAG ! tag:x\n--- !a 1", "%TAG directives"},
		"UTF-16":                 {"\xff\xfea\x00", "not valid UTF-8"},
	} {
		_, err := Read([]byte(tt.text), DefaultLimits())
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %q", name, err, tt.want)
		}
	}
}

func TestUnmarshal(t *testing.T) {
	var v struct{ A []int }
	if err := Unmarshal([]byte("a: [&x 1, *x]"), &v); err != nil || len(v.A) != 2 {
		t.Errorf("Unmarshal = %v, %v; want two elements and no error", v, err)
	}
	for text, want := range map[string]string{
		"b: 1":                          `unknown field "b"`,
		strings.Repeat("a: []\n", 5000): `line 2: duplicate field "a"; it is already set on line 1`,
	} {
		if err := Unmarshal([]byte(text), &v); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: got %.200v, want %q", text, err, want)
		}
	}
}

func TestUnmarshalErrorsOmitGoTypes(t *testing.T) {
	var v struct{ Tags []string }
	const want = `line 1: unknown field "name"; line 2: the value must be a list`
	if err := Unmarshal([]byte("name: a\ntags: b\n"), &v); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

package expression

import (
	"fmt"
	"strings"
	"testing"
)

func testKeyVars() *KeyVars {
	return &KeyVars{
		Type: "report", Queue: "slow", Priority: 4, Payload: []byte(`{"tenant":"acme","id":12345678901,"of":{"region":"eu"},"list":[1,2,3],"x":1.5}`),
		Tags: []string{"a", "b"}, Metadata: map[string]string{"team": "blue"},
	}
}

func TestKeyEval(t *testing.T) {
	var c KeyCache
	for text, want := range map[string]string{
		`"tenant:" + payload.tenant`:                   "tenant:acme",
		`payload.tenant`:                               "acme",
		`type + "/" + queue`:                           "report/slow",
		`"n" + string(priority)`:                       "n4",
		`"id:" + string(payload.id)`:                   "id:12345678901",
		`payload.of.region + ":" + metadata.team`:      "eu:blue",
		`"a" in tags ? "a" : "other"`:                  "a",
		`has(payload.shop) ? payload.shop : "none"`:    "none",
		`string(payload.x)`:                            "1.5",
		"payload.tenant +\n  payload['of']['region']":  "acmeeu",
		`payload.list.exists(n, n > 2) ? "big" : "sm"`: "big",
	} {
		if got, fieldErr := c.Eval(text, testKeyVars(), nil); got != want || fieldErr != nil {
			t.Errorf("Eval(%s) = %q, %v, want %q", text, got, fieldErr, want)
		}
	}
	if got, fieldErr := c.Eval(`payload == null ? "none" : "some"`, &KeyVars{}, nil); got != "none" || fieldErr != nil {
		t.Errorf(`Eval without a payload = %q, %v, want "none"`, got, fieldErr)
	}
}

func TestKeyErrors(t *testing.T) {
	var c KeyCache
	long := `"` + strings.Repeat("a", 50) + `"`
	for _, tt := range []struct {
		text, want string
		position   int
		early      bool // the error is found at compile time, by KeyCache.Check
	}{
		{`"tenant:" + payloat.tenant`, "is invalid: line 1, column 13: undeclared reference to 'payloat'", 13, true},
		{"queue +\n  payloat.x", "is invalid: line 2, column 3: undeclared reference to 'payloat'", 11, true},
		{`"tenant:" +`, "is invalid: line 1, column 12: ", 12, true},
		{`priority`, "must return a string, not a value of type int; use string(x) to convert a number", 0, true},
		{`priority + "x"`, "is invalid: line 1, column 10: ", 10, true},
		{strings.Repeat("(", 50) + "queue" + strings.Repeat(")", 50), "is invalid: expression recursion limit exceeded", 0, true},
		{`payload.tenant.matches(payload.shop) ? "a" : "b"`, "is invalid: line 1, column 23: matches() is not available here", 23, true},
		{`payload.shop`, "cannot be evaluated: line 1, column 8: no such key: shop", 8, false},
		{`"x" + payload.id`, "the operands have incompatible types; use string(x) to convert a number to a string", 5, false},
		{`payload.id`, "must return a string, not a value of type int; use string(x) to convert a number", 0, false},
		{`tags.map(a, tags.map(b, tags.map(c, tags.map(d, tags.map(e, tags.map(f, tags.map(g, ` + long + ` + ` + long + ` + g + f + e + d + c + b + a))))))).size() == 1 ? "a" : "b"`, "exceeds the limit of 5000 work units", 0, false},
	} {
		if early := c.Check(tt.text); (early != nil) != tt.early {
			t.Errorf("Check(%s) = %v, want error: %t", tt.text, early, tt.early)
		}
		got, fieldErr := c.Eval(tt.text, testKeyVars(), nil)
		if fieldErr == nil || !strings.Contains(fieldErr.Detail, tt.want) || fieldErr.Position != tt.position {
			t.Errorf("Eval(%s) = %q, %+v, want error %q at position %d", tt.text, got, fieldErr, tt.want, tt.position)
		}
	}
}

func TestKeyCacheIsBounded(t *testing.T) {
	c := KeyCache{MaxBytes: 1 << 20}
	const length = 400
	for i := range 30 {
		want := fmt.Sprintf("%0*d", length, i)
		if got, fieldErr := c.Eval(`"`+want+`"`, testKeyVars(), nil); got != want || fieldErr != nil {
			t.Fatalf("Eval = %q, %v, want %q", got, fieldErr, want)
		}
		if c.programs.Len() > 10 {
			t.Fatalf("got %d cached programs, want at most 10", c.programs.Len())
		}
	}
}

func BenchmarkKeyEval(b *testing.B) {
	var c KeyCache
	for b.Loop() {
		if _, fieldErr := c.Eval(`"tenant:" + payload.tenant`, testKeyVars(), nil); fieldErr != nil {
			b.Fatal(fieldErr)
		}
	}
}

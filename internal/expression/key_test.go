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
			t.Errorf("%s: %q, %v, want %q", text, got, fieldErr, want)
		}
	}
	if got, fieldErr := c.Eval(`payload == null ? "none" : "some"`, &KeyVars{}, nil); got != "none" || fieldErr != nil {
		t.Errorf("without a payload: %q, %v", got, fieldErr)
	}
}

func TestKeyErrors(t *testing.T) {
	var c KeyCache
	long := `"` + strings.Repeat("a", 50) + `"`
	for _, tt := range []struct {
		text, want string
		position   int
		early      bool // known without a job
	}{
		{`"tenant:" + payloat.tenant`, "can't be read: line 1, column 13: undeclared reference to 'payloat'", 13, true},
		{"queue +\n  payloat.x", "can't be read: line 2, column 3: undeclared reference to 'payloat'", 11, true},
		{`"tenant:" +`, "can't be read: line 1, column 12: ", 12, true},
		{`priority`, "gives a value of type int, and must give text; string(x) makes text of a number", 0, true},
		{`priority + "x"`, "can't be read: line 1, column 10: ", 10, true},
		{strings.Repeat("(", 50) + "queue" + strings.Repeat(")", 50), "can't be read: expression recursion limit exceeded", 0, true},
		{`payload.tenant.matches(payload.shop) ? "a" : "b"`, "can't be read: line 1, column 23: matches is not available here", 23, true},
		{`payload.shop`, "can't be computed: line 1, column 8: no such key: shop", 8, false},
		{`"x" + payload.id`, "its parts don't fit together; string(x) makes text of a number", 5, false},
		{`payload.id`, "gives a value of type int, and must give text; string(x) makes text of a number", 0, false},
		{`tags.map(a, tags.map(b, tags.map(c, tags.map(d, tags.map(e, tags.map(f, tags.map(g, ` + long + ` + ` + long + ` + g + f + e + d + c + b + a))))))).size() == 1 ? "a" : "b"`, "exceeds the limit of 5000 work units", 0, false},
	} {
		if early := c.Check(tt.text); (early != nil) != tt.early {
			t.Errorf("%s: without a job %v", tt.text, early)
		}
		got, fieldErr := c.Eval(tt.text, testKeyVars(), nil)
		if fieldErr == nil || !strings.Contains(fieldErr.Detail, tt.want) || fieldErr.Position != tt.position {
			t.Errorf("%s: %q, %+v, want %q at %d", tt.text, got, fieldErr, tt.want, tt.position)
		}
	}
}

func TestKeyCacheIsBounded(t *testing.T) {
	c := KeyCache{MaxBytes: 1 << 20}
	const length = 400
	for i := range 30 {
		want := fmt.Sprintf("%0*d", length, i)
		if got, fieldErr := c.Eval(`"`+want+`"`, testKeyVars(), nil); got != want || fieldErr != nil {
			t.Fatalf("%q, %v", got, fieldErr)
		}
		if len(c.programsByText) > 10 {
			t.Fatalf("%d are kept", len(c.programsByText))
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

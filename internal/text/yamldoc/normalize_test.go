package yamldoc

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestReadAndUnmarshalFollowOneRule(t *testing.T) {
	const big = "123456789012345678901234567890"
	for text, want := range map[string]string{
		"[0644, 09, +1, 0x1F, 1_000, .5, .nan]":       `["0644","09","+1","0x1F","1_000",".5",".nan"]`,
		"[no, 2025-01-01, 12:30, '1', <<]":            `["no","2025-01-01","12:30","1","\u003c\u003c"]`,
		"[1e3, 1.10, -1, True, ~, " + big + "]":       `[1e3,1.10,-1,true,null,` + big + `]`,
		"[&a {x: 1}, {<<: [*a, {x: 2, y: 3}], w: 0}]": `[{"x":1},{"w":0,"x":1,"y":3}]`,
		"{<<: {x: 1}, x: 2}":                          `{"x":2}`,
		`["\ud83d\ude00", "\\ud83d\\ude00"]`:          `["😀","\\ud83d\\ude00"]`,
		`{a: '\ud83d\ude00'}`:                         `{"a":"\\ud83d\\ude00"}`,
	} {
		docs, err := Read([]byte(text), DefaultLimits())
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if got := AppendJSON(nil, docs[0].Content[0]); string(got) != want {
			t.Errorf("Read(%s) = %s, want %s", text, got, want)
		}
		var v any
		err = Unmarshal([]byte(text), &v)
		if got, _ := json.Marshal(v); err != nil || string(got) != want {
			t.Errorf("Unmarshal(%s) = %s, %v; want %s", text, got, err, want)
		}
	}
}

func TestReadRejectsAmbiguousMappings(t *testing.T) {
	for text, want := range map[string]string{
		"{1: a, '1': b}":    "duplicate field",
		"{&k a: 1, *k : 2}": "duplicate field",
		"{<<: 1}":           "must be a mapping",
		"{[a]: 1}":          "must be a scalar",
	} {
		if _, err := Read([]byte(text), DefaultLimits()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestJobText(t *testing.T) {
	docs, err := Read([]byte("template: {type: exec, tags: [&n 1.10], priority: *n, payload: {argv: [True, *n], raw: true}}"), DefaultLimits())
	if err != nil {
		t.Fatal(err)
	}
	const want = `{"template":{"type":"exec","tags":["1.10"],"priority":1.10,"payload":{"argv":["True","1.10"],"raw":true}}}`
	if got := AppendJSON(nil, StringifyJobFields(docs[0].Content[0])); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

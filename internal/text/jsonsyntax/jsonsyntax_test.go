package jsonsyntax

import (
	"strings"
	"testing"
)

func TestCheckReportsPositionAndCause(t *testing.T) {
	for _, tt := range []struct {
		text         string
		line, column int
		cause        string
	}{
		{"", 1, 1, "unexpected end"},
		{"{\r\n \"a\": 1\r\n \"b\": 2}", 3, 2, "after object key:value pair"},
		{`{"größe": 1,}`, 1, 13, "'}'"},
		{`{“a”: 1}`, 1, 2, "“"},
		{"[1,\n2", 2, 1, "unexpected end"},
		{"{}\n{}", 2, 1, "after top-level value"},
		{"\"M\xfcller\"", 1, 3, "UTF-8"},
	} {
		got := Check([]byte(tt.text))
		if got == nil || got.Line != tt.line || got.Column != tt.column || !strings.Contains(got.Cause, tt.cause) {
			t.Errorf("%q: got %v, want line %d, column %d and %q", tt.text, got, tt.line, tt.column, tt.cause)
		}
	}

	if err := Check([]byte(` {"a": [1e999, "\ud800"], "a": "�"} `)); err != nil {
		t.Errorf("valid JSON is %v", err)
	}
}

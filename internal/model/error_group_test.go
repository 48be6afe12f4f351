package model

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestErrorPattern(t *testing.T) {
	tests := []struct{ name, message, want string }{
		{"only words", "connection refused", "connection refused"},
		{"numbers", "attempt 3 of 12 took 1.5s", "attempt # of # took #.#s"},
		{"an address", "dial tcp 10.0.0.7:5432: connect: connection refused", "dial tcp #.#.#.#:#: connect: connection refused"},
		{"a name with a number", "node-17 is gone, and so is job_18", "node-# is gone, and so is job_#"},
		{"a UUID", "no order 550e8400-e29b-41d4-a716-446655440000", "no order #"},
		{"a hexadecimal ID", "trace ab12cd is unknown", "trace # is unknown"},
		{"an alphanumeric ID", "user 01HZX3K5V9 is blocked", "user # is blocked"},
		{"quoted strings", `no such file "a b.txt", nor 'x', nor ` + "`y`", `no such file "#", nor '#', nor ` + "`#`"},
		{"an apostrophe is not a quote", "can't open 'a'", "can't open '#'"},
		{"an unterminated quote", `say "hello`, `say "hello`},
		{"the first line only", "panic: boom\ngoroutine 7 [running]", "panic: boom"},
		{"non-ASCII letters and digits", "größer als ٣", "größer als #"},
		{"nothing", "", ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := NormalizeErrorMessage(tt.message); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
	t.Run("a long message is truncated", func(t *testing.T) {
		if got := NormalizeErrorMessage(strings.Repeat("ä", 1000)); len(got) > maxErrorPatternBytes || len(got) < maxErrorPatternBytes-4 || !utf8.ValidString(got) {
			t.Errorf("got %d bytes, want valid UTF-8 truncated to about maxErrorPatternBytes", len(got))
		}
	})
}

func FuzzErrorPattern(f *testing.F) {
	f.Add("can't open 'a' 17 times")
	f.Add("\"\xff'`")
	f.Fuzz(func(t *testing.T, message string) {
		got := NormalizeErrorMessage(message)
		if len(got) > maxErrorPatternBytes || !utf8.ValidString(got) {
			t.Errorf("NormalizeErrorMessage(%q) = %q, which is too long or not valid UTF-8", message, got)
		}
	})
}

func TestErrorGroupOf(t *testing.T) {
	seen := map[string]bool{}
	for _, x := range [][3]string{{"a", "b", "c"}, {"ab", "", "c"}, {"a", "bc", ""}, {"a", "b", ""}} {
		id := ErrorGroupOf(x[0], x[1], x[2])
		if seen[id] || len(id) != 12 {
			t.Errorf("%q has group ID %s, want a unique ID of 12 characters", x, id)
		}
		seen[id] = true
	}
}

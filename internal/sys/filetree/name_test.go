package filetree

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func FuzzName(f *testing.F) {
	for _, seed := range []string{"", "café/a", "caf\xe8", `caf\xe8`, "\ufffd", `a\b`, `\x2e\x2e\x2fa`, `\x`, `\xe`, `\xc3\xa9`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, s string) {
		text := EncodeName(s)
		if name, ok := DecodeName(text); !ok || name != s || !utf8.ValidString(text) {
			t.Errorf("%q is encoded as %q and decoded as %q, %t", s, text, name, ok)
		}
		if name, ok := DecodeName(s); ok && strings.Count(name, "/") != strings.Count(s, "/") {
			t.Errorf("%q hides a slash", s)
		}
	})
}

package traceparent

import (
	"regexp"
	"strings"
	"testing"
)

func FuzzParse(f *testing.F) {
	const valid = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	for _, s := range []string{
		"", valid, valid + "0", strings.ToUpper(valid), "ff" + valid[2:], "01" + valid[2:], valid[:53] + "0g",
		valid[:36] + "0000000000000000-01", "00-" + strings.Repeat("0", 32) + valid[35:],
	} {
		f.Add(s)
	}
	syntax, forbidden := regexp.MustCompile(`^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$`), regexp.MustCompile(`^ff|-0+-`)
	f.Fuzz(func(t *testing.T, s string) {
		want := ""
		if syntax.MatchString(s) && !forbidden.MatchString(s) {
			want = "00" + s[2:]
		}
		if got := Parse(s).String(); got != want {
			t.Errorf("Parse(%q) = %q, want %q", s, got, want)
		}
	})
}

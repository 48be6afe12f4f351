package textutil

import (
	"strings"
	"testing"
)

func TestTruncateAndFormat(t *testing.T) {
	long := strings.Repeat("x", 63)
	for _, tt := range []struct{ got, want string }{
		{Truncate("äö", 4), "äö"},
		{Truncate("äö", 3), "ä…"},
		{TruncateRunes("äöü", 3), "äöü"},
		{TruncateRunes("äöü", 2), "ä…"},
		{ValidUTF8Prefix("äö", 3), "ä"},
		{ValidUTF8Prefix("a\xffb", 9), "ab"},
		{Excerpt("a\xffb"), "a?b"},
		{Excerpt(long + "ä"), long + "?…"},
		{FormatCount(0, "job"), "0 jobs"},
		{FormatCount(1, "job"), "1 job"},
		{FormatBytes(999), "999 B"},
		{FormatBytes(1500), "1.5 kB"},
		{FormatBytes(20e6), "20 MB"},
	} {
		if tt.got != tt.want {
			t.Errorf("got %q, want %q", tt.got, tt.want)
		}
	}
}

func TestFormatBytes(t *testing.T) {
	for n, want := range map[int64]string{0: "0 B", 999: "999 B", 1000: "1.0 kB", 12_345: "12 kB", 1_500_000: "1.5 MB", 2_000_000_000: "2.0 GB", 1 << 60: "1.2 EB"} {
		if got := FormatBytes(n); got != want {
			t.Errorf("FormatBytes(%d) = %s, want %s", n, got, want)
		}
	}
}

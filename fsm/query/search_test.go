package query

import "testing"

func TestContainsFold(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		doc, text string
		want      bool
	}{
		{"a printer ON fire", "Printer on", true},
		{"a printer", "printers", false},
		{"", "", true},
		{"", "a", false},
		{"aab", "ab", true},
		{"x", "ü", true}, // it does not know
	} {
		if got := new(jobSearch).containsFold([]byte(tt.doc), tt.text); got != tt.want {
			t.Errorf("%q in %q: %t", tt.text, tt.doc, got)
		}
	}
}

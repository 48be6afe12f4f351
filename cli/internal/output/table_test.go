package output

import (
	"bytes"
	"strings"
	"testing"

	"github.com/clipperhouse/displaywidth"
)

func TestTableFitsTheTerminal(t *testing.T) {
	const long = "the provider answers with a page of its own that says nothing at all"
	for _, tt := range []struct {
		name  string
		width int
		want  string
	}{
		{"no width limit", 0, "ID   TYPE        NOTE\n" +
			"1    email.send  " + long + "\n" +
			"100  日本語      é\n"},
		{"the widest column is truncated", 40, "ID   TYPE        NOTE\n" +
			"1    email.send  the provider answers w…\n" +
			"100  日本語      é\n"},
		{"columns keep their minimum width", 10, "ID   TYPE      NOTE\n" +
			"1    email.s…  the pro…\n" +
			"100  日本語    é\n"},
		{"a table that fits is unchanged", 200, "ID   TYPE        NOTE\n" +
			"1    email.send  " + long + "\n" +
			"100  日本語      é\n"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var b bytes.Buffer
			tb := NewTable(&b, "ID", "TYPE", "NOTE")
			tb.MaxWidth = tt.width
			tb.AddRow(1, "email.send", long)
			tb.AddRow(100, "日本語", "e\u0301")
			if err := tb.Flush(); err != nil {
				t.Fatal(err)
			}
			if got := strings.ReplaceAll(b.String(), "e\u0301", "é"); got != tt.want {
				t.Errorf("got\n%swant\n%s", got, tt.want)
			}
			for line := range strings.Lines(b.String()) {
				if n := displaywidth.String(strings.TrimSuffix(line, "\n")); tt.width >= 30 && n > tt.width {
					t.Errorf("line is %d cells wide, which exceeds the limit: %q", n, line)
				}
			}
		})
	}
}

func TestTruncateToWidth(t *testing.T) {
	for _, tt := range []struct {
		text  string
		cells int
		want  string
	}{
		{"abc", 3, "abc"},
		{"abcd", 3, "ab…"},
		{"日本語", 5, "日本…"},
		{"日本語", 4, "日…"},
		{"👩‍👩‍👧‍👦abc", 3, "👩‍👩‍👧‍👦…"},
	} {
		if got := TruncateToWidth(tt.text, tt.cells); got != tt.want {
			t.Errorf("TruncateToWidth(%q, %d) = %q, want %q", tt.text, tt.cells, got, tt.want)
		}
	}
}

func TestTable(t *testing.T) {
	var b bytes.Buffer
	tb := NewTable(&b, "ID", "NAME", "NOTE")
	tb.AddRow(1, "ä", "")
	tb.AddRow(100, "longer name", "two\nlines\x1b")
	if err := tb.Flush(); err != nil {
		t.Fatal(err)
	}
	want := "ID   NAME         NOTE\n1    ä            -\n100  longer name  two lines·\n"
	if b.String() != want {
		t.Errorf("got\n%s\nwant\n%s", b.String(), want)
	}
}

func TestWideColumnsShrinkEvenly(t *testing.T) {
	columns := []int{6, 60, 62}
	shrinkColumns(columns, 70)
	if columns[1] != 30 || columns[2] != 30 {
		t.Errorf("got the widths %v, want 30 for both wide columns", columns)
	}
}

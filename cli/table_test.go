package cli

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/rivo/uniseg"
)

func TestTableFitsTheTerminal(t *testing.T) {
	const long = "the provider answers with a page of its own that says nothing at all"
	for _, tt := range []struct {
		name  string
		width int
		want  string
	}{
		{"nothing is cut anywhere else", 0, "ID   TYPE        NOTE\n" +
			"1    email.send  " + long + "\n" +
			"100  日本語      é\n"},
		{"the widest column is cut to a terminal", 40, "ID   TYPE        NOTE\n" +
			"1    email.send  the provider answers w…\n" +
			"100  日本語      é\n"},
		{"what doesn't fit at all is narrow", 10, "ID   TYPE      NOTE\n" +
			"1    email.s…  the pro…\n" +
			"100  日本語    é\n"},
		{"what fits is left alone", 200, "ID   TYPE        NOTE\n" +
			"1    email.send  " + long + "\n" +
			"100  日本語      é\n"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var b bytes.Buffer
			table := newTable(&b, "ID", "TYPE", "NOTE")
			table.width = tt.width
			table.addRow(1, "email.send", long)
			table.addRow(100, "日本語", "e\u0301")
			if err := table.flush(); err != nil {
				t.Fatal(err)
			}
			if got := strings.ReplaceAll(b.String(), "e\u0301", "é"); got != tt.want {
				t.Errorf("got\n%swant\n%s", got, tt.want)
			}
			for line := range strings.Lines(b.String()) {
				if n := uniseg.StringWidth(strings.TrimSuffix(line, "\n")); tt.width >= 30 && n > tt.width {
					t.Errorf("%d cells: %q", n, line)
				}
			}
		})
	}
}

// The ids are what one copies into the next command.
func TestMembersTable_narrow(t *testing.T) {
	members := []client.Member{{
		Server: client.Server{ID: "n-k3xq7w2abc", Address: "192.168.100.101:7701"}, HTTP: "https://192.168.100.101:7700",
		State: "ready", Version: "v0.1.0", Applied: 1234567, Memory: &client.Memory{Used: 123e6, Limit: 19e9},
	}}
	for _, width := range []int{60, 80, 100} {
		var b bytes.Buffer
		table := membersTable(&b, members, time.Now())
		table.width = width
		if err := table.flush(); err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(b.String()) {
			if n := uniseg.StringWidth(strings.TrimSuffix(line, "\n")); n > width {
				t.Errorf("%d cells of %d: %q", n, width, line)
			}
		}
		if !strings.Contains(b.String(), "n-k3xq7w2abc ") || width >= 80 && !strings.Contains(b.String(), " 192.168.100.101:7701 ") {
			t.Errorf("in %d cells:\n%s", width, b.String())
		}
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
		if got := truncateToWidth(tt.text, tt.cells); got != tt.want {
			t.Errorf("%q in %d cells: %q, want %q", tt.text, tt.cells, got, tt.want)
		}
	}
}

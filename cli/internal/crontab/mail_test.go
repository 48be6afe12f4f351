package crontab

import (
	"strings"
	"testing"
)

func TestDashDoesNotRedirectWithAmpersand(t *testing.T) {
	if got := convert(t, Debian, "alice", "@daily a &>/dev/null\n").LostMail; len(got) != 1 {
		t.Errorf("got %v, want one warning", got)
	}
}

func TestReportsLostMail(t *testing.T) {
	for _, c := range []struct{ content, want string }{
		{"@daily a", `--mailto "alice=CHANNEL"`},
		{"MAILTO=root,bob\n@daily a", "mailed to bob;"},
		{"@daily a >log", "error output"},
		{"@daily a 2>&1 >log", "error output"},
		{"@daily a | logger", "error output"},
		{"@daily a; b >log 2>&1", "entry's output"},
		{"@daily a 2>&1 | tee log", "entry's output"},
		{"@daily a >log 2>&1 || echo failed", "entry's output"},
		{"@daily chronic a", "--mailto"},
		{"MAILTO=root\n@daily a", "succeeds"},
		{"MAILTO=root\n@daily chronic a", ""},
		{"MAILTO=root\n@daily -n a", ""},
		{"MAILTO=\n@daily a", ""},
		{"@daily cd /srv && a >>log 2>&1", ""},
		{"@daily (a; b) &>log", ""},
		{"@daily exec >log 2>&1; a", ""},
		{"@daily sh -c 'a >log 2>log'", ""},
		{"@daily a 2>&1 | mail bob", ""},
	} {
		got := convert(t, Cronie, "alice", c.content+"\n").LostMail
		if (len(got) == 0) != (c.want == "") || c.want != "" && !strings.Contains(got[0].Message, c.want) {
			t.Errorf("%q: got %v, want %q", c.content, got, c.want)
		}
	}
}

package crontab

import "testing"

func TestCommentsBecomeDescriptions(t *testing.T) {
	for _, c := range []struct{ content, want text }{
		{"### Bills ###\n#----\n#\tAsk Ann.\n@daily a '# no' # Slow.", "Bills Ask Ann. Slow."},
		{"# Header\n\n# Bills\n\n@daily a", "Bills"},
		{"# Help\n# m h  dom mon dow command\n# Bills\n@daily a", "Bills"},
		{"# Puppet Name: bills\nA=1\n@daily a", "bills"},
		{"# Old\n#0 1 * * mon old\n@daily a", ""},
		{"# Use Bash\nSHELL=/bin/bash\n\n@daily a", ""},
		{"# Warm up\n@reboot b\n@daily a", ""},
		{"# caf\xe9\x1b\n@daily a", "caf\uFFFD"},
	} {
		if got := convertOne(t, Debian, string(c.content)).Description; got != c.want {
			t.Errorf("%q: got %q, want %q", c.content, got, c.want)
		}
	}
}

package compat

import (
	"os/exec"
	"strings"
	"testing"
)

// firstRelease is the commit of version 0.1.0. Fixtures were replaced before it.
const firstRelease = "a08e8c4ca"

// TestFixturesNeverChange compares each fixture with the commit that added it.
func TestFixturesNeverChange(t *testing.T) {
	git := func(args ...string) string {
		out, err := exec.CommandContext(t.Context(), "git", args...).Output()
		check(t, err)
		return string(out)
	}
	if exec.CommandContext(t.Context(), "git", "merge-base", "--is-ancestor", firstRelease, "HEAD").Run() != nil {
		t.Skip("needs the repository's history")
	}

	addingCommits := strings.Fields(git("log", "--format=%H", "--no-renames", "--diff-filter=A", firstRelease+"..HEAD", "--", releasesDir))
	for _, commit := range append(addingCommits, firstRelease) {
		if changes := git("diff", "--name-status", "--no-renames", "--diff-filter=a", commit, "--", releasesDir); changes != "" {
			t.Errorf("these fixtures differ from commit %.9s; put them back, because they stand for data that users have:\n%s", commit, changes)
		}
	}
}

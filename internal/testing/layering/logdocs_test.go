package layering

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestDocumentedLogMessagesExist checks that every log message listed in docs/operations/troubleshooting.md
// appears in the source code.
func TestDocumentedLogMessagesExist(t *testing.T) {
	doc, err := os.ReadFile(filepath.Join(repoRoot, "docs", "operations", "troubleshooting.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, table, ok := strings.Cut(string(doc), "## Log messages")
	if !ok {
		t.Fatal("docs/operations/troubleshooting.md has no section on log messages")
	}
	source, err := exec.CommandContext(t.Context(), "git", "-C", repoRoot, "grep", "-h", `"`, "--", "*.go", ":!*_test.go").Output()
	if err != nil {
		t.Skipf("cannot run git: %v", err)
	}
	checked := 0
	for line := range strings.Lines(table) {
		cell, _, _ := strings.Cut(strings.TrimPrefix(line, "| "), " |")
		for _, m := range regexp.MustCompile("`([^`]+ [^`]+)`").FindAllStringSubmatch(cell, -1) {
			text, isRaft := strings.CutPrefix(strings.TrimSuffix(m[1], " …"), "raft: ")
			if isRaft {
				continue // this message comes from the Raft library
			}
			checked++
			if !strings.Contains(string(source), `"`+text) {
				t.Errorf("docs/operations/troubleshooting.md lists the log message %q, which is not in the source code", text)
			}
		}
	}
	if checked < 10 {
		t.Errorf("found %d log messages in the table, want at least 10", checked)
	}
}

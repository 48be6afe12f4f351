package logstore

import (
	"os"
	"testing"
)

func TestOpenKeepsTheJournalIfTheLogIsUnreadable(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	paths := FilePaths(dir)
	log, journal := paths[0], paths[1]
	if err := os.WriteFile(journal, []byte("entries"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(log, log); err != nil { // a loop makes Stat fail, even for root
		t.Skip(err)
	}
	if _, err := Open(dir); err == nil {
		t.Fatal("Open succeeded")
	}
	if _, err := os.Stat(journal); err != nil {
		t.Errorf("the journal was moved: %v", err)
	}
}

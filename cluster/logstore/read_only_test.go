package logstore

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

func TestOpenReadOnlyRejectsFileWithoutBuckets(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	db, err := bbolt.Open(filepath.Join(dir, FileName), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	_, err = OpenReadOnly(dir)
	if _, ok := errors.AsType[*CorruptionError](err); !ok {
		t.Errorf("got %v, want a CorruptionError", err)
	}
	if id := OwnerNodeID(dir); id != "" {
		t.Errorf("got the owner %q, want none", id)
	}
}

func TestOpenReadOnlyIncludesJournalEntries(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	log, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(log.StoreLogs([]*raft.Log{{Index: 1, Term: 1}, {Index: 2, Term: 3}}), log.Close()); err != nil {
		t.Fatal(err)
	}
	// Leave the second entry only in the journal, as a crash before a flush would.
	db, err := openBolt(filepath.Join(dir, FileName))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(db.DeleteRange(2, 2), db.Close()); err != nil {
		t.Fatal(err)
	}
	if log, err = OpenReadOnly(dir); err != nil {
		t.Fatal(err)
	}
	s, err := New(Config{Backend: log})
	if err = errors.Join(err, log.Close()); err != nil {
		t.Fatal(err)
	}
	if got, want := s.LastPosition(), (Position{Term: 3, Index: 2}); got != want {
		t.Errorf("the read-only log ends at %+v, want %+v", got, want)
	}
	if got := lastPositionOf(dir); got.Index != 1 {
		t.Errorf("the log file ends at %+v, want it to be unchanged", got)
	}
}

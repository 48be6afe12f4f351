package bulkio

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

type fakeFile struct {
	size     int
	syncedAt []int
	syncErr  error
}

func (f *fakeFile) Write(b []byte) (int, error) {
	f.size += len(b)
	return len(b), nil
}

func (f *fakeFile) Sync() error {
	f.syncedAt = append(f.syncedAt, f.size)
	return f.syncErr
}

func TestWriterSyncsInPieces(t *testing.T) {
	var f fakeFile
	w := NewWriter(&f)
	for _, size := range []int{1, 2 * SyncBytes, 1} {
		if n, err := w.Write(make([]byte, size)); n != size || err != nil {
			t.Fatalf("Write = %d, %v; want %d", n, err, size)
		}
	}
	if want := []int{SyncBytes, 2 * SyncBytes}; !slices.Equal(f.syncedAt, want) {
		t.Errorf("synced at %v, want %v", f.syncedAt, want)
	}
	f.syncErr = errors.New("disk failure")
	if _, err := w.Write(make([]byte, SyncBytes)); !errors.Is(err, f.syncErr) {
		t.Errorf("got error %v, want %v", err, f.syncErr)
	}
}

func TestTruncateKeepsTheStart(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "f"))
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteString("kept, lost")
	if err := errors.Join(err, f.Truncate(2*truncateBytes+1), Truncate(f, 4), f.Close()); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(f.Name()); string(got) != "kept" {
		t.Errorf("the file holds %.20q (error %v), want %q", got, err, "kept")
	}
}

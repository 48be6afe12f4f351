package bulkio

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// fakeFile's syncs block until they receive their result.
type fakeFile struct {
	size        atomic.Int64
	syncResults chan error
}

func (f *fakeFile) Write(b []byte) (int, error) {
	f.size.Add(int64(len(b)))
	return len(b), nil
}

func (f *fakeFile) Sync() error { return <-f.syncResults }

func TestCopyStaysOnePieceAheadOfTheDisk(t *testing.T) {
	const size = 3*SyncBytes + 1
	errDisk := errors.New("disk failure")
	for _, results := range [][]error{{nil, nil, nil}, {errDisk}, {nil, nil, errDisk}} {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeFile{syncResults: make(chan error)}
			done := make(chan error)
			go func() { done <- Copy(f, bytes.NewReader(make([]byte, size))) }()
			for i, result := range results {
				synctest.Wait()
				if got, want := int(f.size.Load()), min((i+2)*SyncBytes, size); got != want {
					t.Errorf("wrote %d bytes during sync %d, want %d", got, i, want)
				}
				f.syncResults <- result
			}
			if err := <-done; !errors.Is(err, results[len(results)-1]) {
				t.Errorf("got error %v after the syncs returned %v", err, results)
			}
		})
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

//go:build unix

package scratch

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/internal/shared/atomicfs"
)

func TestDirRemovesOnlyAbandonedDirectories(t *testing.T) {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	live, remove, err := Dir()
	abandoned := filepath.Dir(live) + "0/files"
	if err := errors.Join(err, atomicfs.MkdirAll(live+"/db"), atomicfs.MkdirAll(abandoned+"/db")); err != nil {
		t.Fatal(err)
	}
	defer remove()
	_, removeNext, err := Dir()
	if err != nil {
		t.Fatal(err)
	}
	removeNext()
	if left, _ := filepath.Glob(tmp + "/*"); !slices.Equal(left, []string{filepath.Dir(live)}) {
		t.Errorf("left %v, want only %s", left, live)
	}
}

package fsm_test

import (
	"syscall"
	"testing"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
)

// TestBackupReleasesPreallocatedSpace checks that a backup does not occupy much more disk space
// than its file size.
func TestBackupReleasesPreallocatedSpace(t *testing.T) {
	t.Parallel()
	allocation := func(path string) (size, given int64) {
		t.Helper()
		var s syscall.Stat_t
		if err := syscall.Stat(path, &s); err != nil {
			t.Fatal(err)
		}
		return s.Size, s.Blocks * 512
	}

	h := machinetest.New(t, fsm.Config{})
	for range 100 {
		h.MustApply(machinetest.SubmitCommand(nil))
	}
	if size, given := allocation(h.WriteBackupFile()); given > size+1<<20 {
		t.Errorf("a backup of %d bytes occupies %d bytes on disk", size, given)
	}
}

package disk

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestBlocksAreCountedInFragments(t *testing.T) {
	virtiofs := unix.Statfs_t{Bsize: 1 << 20, Frsize: 4096}
	if got := blockBytes(&virtiofs); got != 4096 {
		t.Errorf("got blocks of %d bytes, want 4096", got)
	}
}

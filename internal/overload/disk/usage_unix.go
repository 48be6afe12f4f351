//go:build unix

package disk

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Usage returns the bytes available to this process, and the total size, of the file system that
// holds dir.
func Usage(dir string) (free, total int64, err error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, 0, fmt.Errorf("read the free space of %s: %w", dir, err)
	}
	return int64(s.Bavail) * int64(s.Bsize), int64(s.Blocks) * int64(s.Bsize), nil // the types differ between systems
}

// dirSize returns the disk space used by the files in dir, including preallocated space but not
// subdirectories. It returns zero if dir cannot be read.
func dirSize(dir string) (size int64) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		var s unix.Stat_t
		if unix.Stat(filepath.Join(dir, e.Name()), &s) == nil {
			size += max(s.Size, s.Blocks*512)
		}
	}
	return size
}

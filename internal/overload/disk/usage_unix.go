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
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return 0, 0, fmt.Errorf("read the free space of %s: %w", dir, err)
	}
	unit := blockBytes(&stat)
	return int64(stat.Bavail) * unit, int64(stat.Blocks) * unit, nil // the types differ between systems
}

// dirSize returns the disk space used by the files in dir, including preallocated space but not
// subdirectories. It returns zero if dir cannot be read.
func dirSize(dir string) (size int64) {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		var stat unix.Stat_t
		if unix.Stat(filepath.Join(dir, entry.Name()), &stat) == nil {
			size += max(stat.Size, stat.Blocks*512) // stat counts blocks of 512 bytes
		}
	}
	return size
}

package fsm

import (
	"path/filepath"

	"github.com/orrery-io/orrery/internal/disk"
)

// leastFree is what SQLite needs to open a database, in bytes.
const leastFree = 256 << 10

// diskFull reports whether the file system that holds path has hardly any room.
func diskFull(path string) bool {
	free, err := disk.Free(filepath.Dir(path))
	return err == nil && free < leastFree
}

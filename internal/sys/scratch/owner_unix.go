//go:build unix

package scratch

import (
	"os"
	"syscall"
)

func ownedByUser(path string) bool {
	var stat syscall.Stat_t
	return syscall.Lstat(path, &stat) == nil && int(stat.Uid) == os.Geteuid()
}

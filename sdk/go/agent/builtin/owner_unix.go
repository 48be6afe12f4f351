//go:build unix

package builtin

import (
	"io/fs"
	"syscall"
)

// openNonblockFlag is for opening what may be a pipe.
const openNonblockFlag = syscall.O_NONBLOCK

// isOwnedBy reports whether a file belongs to a user.
func isOwnedBy(info fs.FileInfo, uid uint32) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Uid == uid
}

//go:build unix

package builtin

import (
	"io/fs"
	"syscall"
)

// nonblock is for opening what may be a pipe.
const nonblock = syscall.O_NONBLOCK

// belongs reports whether a file belongs to a user.
func belongs(info fs.FileInfo, uid uint32) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Uid == uid
}

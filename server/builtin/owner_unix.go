//go:build unix

package builtin

import (
	"io/fs"
	"syscall"
)

// openNonblockFlag makes OpenFile return immediately if the file is a named pipe, instead of
// waiting for a writer.
const openNonblockFlag = syscall.O_NONBLOCK

func isOwnedBy(info fs.FileInfo, uid uint32) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Uid == uid
}

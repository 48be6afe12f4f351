package testenv

import "golang.org/x/sys/unix"

// isMemoryDirUsable reports whether memoryDir has 4 GiB free, is writable and allows executables.
func isMemoryDirUsable() bool {
	var fs unix.Statfs_t
	if unix.Statfs(memoryDir, &fs) != nil || unix.Access(memoryDir, unix.W_OK) != nil {
		return false
	}
	return fs.Bavail*uint64(fs.Bsize) >= 4<<30 && fs.Flags&unix.ST_NOEXEC == 0
}

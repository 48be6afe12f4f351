package testenv

import "syscall"

// isMemoryDirUsable reports whether memoryDir has 4 GiB free, is writable and allows executables.
func isMemoryDirUsable() bool {
	const writable = 2 // W_OK in access(2)
	var fs syscall.Statfs_t
	if syscall.Statfs(memoryDir, &fs) != nil || syscall.Access(memoryDir, writable) != nil {
		return false
	}
	return fs.Bavail*uint64(fs.Frsize) >= 4<<30 && fs.Flags&syscall.MS_NOEXEC == 0
}

package disk

import "golang.org/x/sys/unix"

// blockBytes returns the unit of stat's block counts. On Linux, Bsize is only the preferred size of a
// transfer, which is 256 times that unit on virtiofs. See statfs(2).
func blockBytes(stat *unix.Statfs_t) int64 { return int64(stat.Frsize) }

//go:build unix && !linux

package disk

import "golang.org/x/sys/unix"

// blockBytes returns the unit of stat's block counts.
func blockBytes(stat *unix.Statfs_t) int64 { return int64(stat.Bsize) }

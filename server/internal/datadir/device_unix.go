//go:build unix

package datadir

import "golang.org/x/sys/unix"

// SameFileSystem reports whether two directories exist and are on the same device.
func SameFileSystem(a, b string) bool {
	var x, y unix.Stat_t
	return unix.Stat(a, &x) == nil && unix.Stat(b, &y) == nil && x.Dev == y.Dev
}

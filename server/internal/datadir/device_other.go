//go:build !unix

package datadir

// SameFileSystem returns false, because this platform has no device numbers.
func SameFileSystem(_, _ string) bool { return false }

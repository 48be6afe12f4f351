//go:build !linux

package database

// preallocate does nothing on this platform. The caller has checked the free space.
func preallocate(string, int64) error { return nil }

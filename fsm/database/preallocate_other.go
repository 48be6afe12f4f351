//go:build !linux

package database

// reserve does nothing: the room for a copy was looked at before.
func preallocate(string, int64) error { return nil }

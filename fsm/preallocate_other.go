//go:build !linux

package fsm

// reserve does nothing: the room for a copy was looked at before.
func preallocate(string, int64) error { return nil }

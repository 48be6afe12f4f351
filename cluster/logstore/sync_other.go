//go:build !linux

package logstore

import "os"

// datasync flushes f to disk.
func datasync(f *os.File) error { return f.Sync() }

// setDirectIO does nothing, because only Linux uses direct I/O.
func setDirectIO(*os.File, bool) {}

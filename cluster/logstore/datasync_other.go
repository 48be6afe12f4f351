//go:build !linux

package logstore

import "os"

// datasync brings what was written to f to the disk.
func datasync(f *os.File) error { return f.Sync() }

//go:build !unix

package atomicfs

import "os"

// lock does nothing: the standard library has no locks of files here.
func lock(*os.File) error { return nil }

// SyncDir does nothing, because this platform cannot sync directories.
func SyncDir(string) error { return nil }

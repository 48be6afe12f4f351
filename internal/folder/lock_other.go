//go:build !unix

package folder

import "os"

// lock does nothing: the standard library has no locks of files here.
func lock(*os.File) error { return nil }

// syncNames does nothing: folders can't be synced here.
func syncNames(string) error { return nil }

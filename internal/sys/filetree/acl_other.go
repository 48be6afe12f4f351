//go:build !linux

package filetree

import "os"

func copyACL(*os.File, *os.Root, string, os.FileMode) error { return nil }

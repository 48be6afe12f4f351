//go:build !linux

package filetree

import "os"

func copyACL(*os.File, *os.Root, string) error { return nil }

//go:build !unix

package builtin

import "io/fs"

const nonblock = 0

func belongs(fs.FileInfo, uint32) bool { return true }

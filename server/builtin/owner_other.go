//go:build !unix

package builtin

import "io/fs"

const openNonblockFlag = 0

func isOwnedBy(fs.FileInfo, uint32) bool { return true }

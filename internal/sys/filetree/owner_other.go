//go:build !unix

package filetree

import (
	"io/fs"
	"os"
)

const nonblockFlag = 0

func isTrusted(_, _ fs.FileInfo) bool { return true }

func copyOwner(*os.File, fs.FileInfo) error { return nil }

//go:build !unix

package datadir

import (
	"errors"
	"io/fs"
	"os"
)

const (
	lockShared = iota
	lockExclusive
)

func tryLock(*os.File, int) error {
	return errors.New("a data directory can be opened only on Linux and macOS")
}

func ownerID(fs.FileInfo) int { return 0 }

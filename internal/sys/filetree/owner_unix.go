//go:build unix

package filetree

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// nonblockFlag makes OpenFile return immediately if the file is a named pipe, instead of waiting
// for a writer.
const nonblockFlag = syscall.O_NONBLOCK

func sysStat(info fs.FileInfo) *syscall.Stat_t {
	stat, _ := info.Sys().(*syscall.Stat_t)
	return stat
}

// isTrusted reports whether file has no other hard links and belongs to this process's user or to
// the owner of dir. Some file systems assign every file to the same user.
func isTrusted(file, dir fs.FileInfo) bool {
	stat := sysStat(file)
	return stat.Nlink == 1 && (int(stat.Uid) == os.Geteuid() || stat.Uid == sysStat(dir).Uid)
}

// copyOwner gives f the owner and group of old.
func copyOwner(f *os.File, old fs.FileInfo) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}

	have, want := sysStat(info), sysStat(old)
	if have.Uid == want.Uid && have.Gid == want.Gid {
		return nil
	}
	if err := f.Chown(int(want.Uid), int(want.Gid)); err != nil {
		return fmt.Errorf("cannot keep the owner %d:%d of the existing file (%w); change its owner or delete it first",
			want.Uid, want.Gid, errors.Unwrap(err))
	}
	return nil
}

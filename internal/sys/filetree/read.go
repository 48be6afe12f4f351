package filetree

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"runtime"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// ErrNotRegular is returned for a file that must be a regular file and is not.
var ErrNotRegular = errors.New("not a regular file")

// Walk calls visit for each entry under top, like [fs.WalkDir]. Unlike a walk of [os.Root.FS], it
// also enters directories whose names are not valid UTF-8. It omits part files.
func Walk(root *os.Root, top string, visit fs.WalkDirFunc) error {
	return fs.WalkDir(rootFS{root}, top, func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && IsPart(name) {
			return nil
		}
		return visit(name, d, err)
	})
}

type rootFS struct{ *os.Root }

func (r rootFS) Open(name string) (fs.File, error) {
	return r.OpenFile(name, os.O_RDONLY|nonblockFlag, 0)
}

// OpenRegular opens a regular file for reading. The open argument is [os.OpenFile] or
// [os.Root.OpenFile]. For any other type of file, the error wraps [ErrNotRegular]. OpenRegular does
// not block on a named pipe.
func OpenRegular(open func(string, int, fs.FileMode) (*os.File, error), name string) (*os.File, error) {
	f, err := open(name, os.O_RDONLY|nonblockFlag, 0)
	if err != nil {
		return nil, err
	}

	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = &fs.PathError{Op: "open", Path: name, Err: ErrNotRegular}
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
}

// Checksum reads r to its end. It returns the hex-encoded SHA-256 hash and the number of bytes
// read. The two always match each other, even if r is a file that is growing.
func Checksum(ctx context.Context, r io.Reader) (sum string, size int64, err error) {
	h := sha256.New()
	size, err = io.Copy(h, ctxutil.NewReader(ctx, r))
	if err != nil {
		return "", 0, err
	}
	return hex.EncodeToString(h.Sum(nil)), size, nil
}

// Type returns "file", "directory", "link" or "other".
func Type(info fs.FileInfo) string {
	switch {
	case info.Mode().IsRegular():
		return "file"
	case info.IsDir():
		return "directory"
	case info.Mode()&fs.ModeSymlink != 0:
		return "link"
	}
	return "other"
}

// Mode returns the mode bits that a transfer preserves: the permissions and the sticky bit.
func Mode(info fs.FileInfo) fs.FileMode {
	if runtime.GOOS == "windows" {
		return info.Mode().Perm() &^ 0o022 // Windows reports every writable file as writable by all users
	}
	return info.Mode() & (fs.ModePerm | fs.ModeSticky)
}

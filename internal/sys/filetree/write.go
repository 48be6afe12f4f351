package filetree

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"regexp"
	"time"
)

// ErrChecksum is returned by [Part.Commit] if the data does not have the expected checksum.
var ErrChecksum = errors.New("checksum mismatch")

// partTTL is how long a part file can go unmodified before it counts as abandoned.
const partTTL = 24 * time.Hour

var partPattern = regexp.MustCompile(`^\.orrery-[0-9a-f]{16}-[0-9a-f]{32}\.part$`)

// IsPart reports whether name is the path of a part file.
func IsPart(name string) bool { return partPattern.MatchString(path.Base(name)) }

// A Part is a hidden file that holds an incomplete transfer. Only its owner can read it. It is in
// the destination's directory, so that it can be renamed atomically. A Part is not safe for
// concurrent use.
type Part struct {
	*os.File
	// Received is the number of bytes that earlier transfers had stored when the part was opened.
	Received int64

	root              *os.Root
	name, target, sum string
	size              int64
}

// OpenPart opens or creates the part file for a transfer to target. The complete file has the given
// size and lowercase hex-encoded SHA-256 hash. If target exists and is not a regular file, the
// error wraps [ErrNotRegular]. The caller must close the part.
func OpenPart(root *os.Root, target, sum string, size int64) (*Part, error) {
	// Use a hash of the target's name, because the name itself could make the part's name too long.
	nameSum := sha256.Sum256([]byte(path.Base(target)))
	base := fmt.Sprintf(".orrery-%x-%.32s.part", nameSum[:8], sum)
	if !partPattern.MatchString(base) {
		return nil, fmt.Errorf("invalid checksum %q for %q", sum, target)
	}

	p := &Part{root: root, name: path.Join(path.Dir(target), base), target: target, sum: sum, size: size}
	if _, err := p.statTarget(); err != nil {
		return nil, err
	}
	if p.reopen() {
		return p, nil
	}

	_ = root.Remove(p.name) // if this fails, so does the exclusive open
	var err error
	p.File, err = root.OpenFile(p.name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	return p, nil
}

// reopen opens the part file of an earlier transfer and reports whether it succeeded. The name is
// predictable, so reopen rejects links and files that another user may have planted.
func (p *Part) reopen() bool {
	named, err := p.root.Lstat(p.name)
	if err != nil || !named.Mode().IsRegular() {
		return false
	}
	dir, err := p.root.Stat(path.Dir(p.name))
	if err != nil || !isTrusted(named, dir) {
		return false
	}

	f, err := p.root.OpenFile(p.name, os.O_RDWR|nonblockFlag, 0)
	if err != nil {
		return false
	}
	// The file may have been replaced between the checks and the open.
	if opened, err := f.Stat(); err != nil || !os.SameFile(opened, named) {
		_ = f.Close()
		return false
	}

	p.File = f
	p.Received = min(named.Size(), p.size)
	return true
}

// statTarget describes the file that the part will replace. It returns nil if there is none.
func (p *Part) statTarget() (fs.FileInfo, error) {
	info, err := p.root.Lstat(p.target)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err == nil && !info.Mode().IsRegular():
		return nil, &fs.PathError{Op: "replace", Path: p.target, Err: ErrNotRegular}
	}
	return info, err
}

// Commit verifies the checksum, sets the mode, syncs the part and renames it to its target. If it
// replaces a file, it keeps that file's owner, group and Linux ACL, or fails. The caller syncs the
// directory.
//
// If Commit fails, the target is unchanged. The part is then deleted, unless ctx was cancelled.
func (p *Part) Commit(ctx context.Context, mode fs.FileMode) (err error) {
	defer func() {
		if err != nil && ctx.Err() == nil {
			_ = p.Discard()
		}
	}()

	if err := p.Truncate(p.size); err != nil {
		return err
	}
	sum, _, err := Checksum(ctx, io.NewSectionReader(p, 0, p.size))
	if err != nil {
		return err
	}
	if sum != p.sum {
		return fmt.Errorf("%w: got %s instead of %s", ErrChecksum, sum, p.sum)
	}

	old, err := p.statTarget()
	if err != nil {
		return err
	}
	if old != nil {
		if err := copyOwner(p.File, old); err != nil {
			return err
		}
		if err := copyACL(p.File, p.root, p.target, mode); err != nil {
			return err
		}
	}

	if err := errors.Join(p.Chmod(mode), p.Sync(), p.Close()); err != nil {
		return err
	}
	return p.root.Rename(p.name, p.target)
}

// Discard closes and deletes the part.
func (p *Part) Discard() error {
	_ = p.Close()
	return p.root.Remove(p.name)
}

// RemoveStaleParts deletes the part files in dir that have not changed for 24 hours. It ignores
// errors.
func RemoveStaleParts(root *os.Root, dir string) {
	entries, _ := fs.ReadDir(rootFS{root}, dir)
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		if !IsPart(name) {
			continue
		}
		if info, err := root.Lstat(name); err == nil && time.Since(info.ModTime()) > partTTL {
			_ = root.Remove(name)
		}
	}
}

// EnsureDir creates the directory if necessary and sets its mode. A new directory never has more
// permissions than mode, even briefly. The setgid bit is unchanged. EnsureDir fails if name is a
// symbolic link.
func EnsureDir(root *os.Root, name string, mode fs.FileMode) error {
	if err := root.Mkdir(name, mode.Perm()); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}

	info, err := root.Lstat(name)
	switch {
	case err != nil:
		return err
	case !info.IsDir():
		return &fs.PathError{Op: "mkdir", Path: name, Err: fs.ErrExist}
	case Mode(info) != mode:
		return root.Chmod(name, mode|info.Mode()&fs.ModeSetgid)
	}
	return nil
}

// SyncDir flushes a directory's entries to disk. It ignores errors, because some systems cannot
// sync directories.
func SyncDir(root *os.Root, name string) {
	if dir, err := root.OpenFile(name, os.O_RDONLY|nonblockFlag, 0); err == nil {
		_ = dir.Sync()
		_ = dir.Close()
	}
}

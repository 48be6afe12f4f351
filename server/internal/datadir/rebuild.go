package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/text/remedy"
)

// checkEmptyForRebuild returns an error unless the directory is missing, empty, or contains only
// the temporary files of an interrupted rebuild. It changes no files.
func checkEmptyForRebuild(path string) error {
	if path == "" {
		return errors.New("no data directory was specified; set the node's data directory with --data DIR")
	}

	entries, err := os.ReadDir(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return explainPathError(path, err)
	}
	if i := slices.IndexFunc(entries, isDataEntry); i >= 0 {
		return fmt.Errorf("a rebuild from a backup needs an empty data directory, but %s contains %s; "+
			"stop the node, move the directory aside (or its contents, if it is a mount point) and run the command again",
			path, entries[i].Name())
	}
	return nil
}

// checkBackupOutsideRebuildDir rejects a backup in RebuildDir, because a rebuild empties that
// directory before it reads the backup.
func checkBackupOutsideRebuildDir(path, backup string) error {
	rebuildDir, err := os.Stat(filepath.Join(path, RebuildDir))
	if err != nil {
		return nil //nolint:nilerr // there is no directory to empty
	}
	file, err := filepath.EvalSymlinks(backup)
	if err != nil {
		return nil //nolint:nilerr // the caller reports an unreadable backup
	}

	// Walk up from the backup to the root, which is its own parent. Append ".." instead of shortening the
	// path, so that the kernel resolves it, because the working directory may be reached through a symlink.
	var child fs.FileInfo
	for dir := filepath.Dir(file); ; dir += "/.." {
		info, err := os.Stat(dir)
		if err != nil || os.SameFile(info, child) {
			return nil //nolint:nilerr // there are no more parent directories to check
		}
		if os.SameFile(info, rebuildDir) {
			return fmt.Errorf("the backup %s is inside %s, which a rebuild empties first; move the file out of the data directory and run the command again",
				backup, filepath.Join(path, RebuildDir))
		}
		child = info
	}
}

// OpenForRebuild creates and locks a directory for a rebuild from the given backup. The directory
// must be missing, empty, or contain only the temporary files of an interrupted rebuild.
// OpenForRebuild generates a node identity but does not save it.
//
// It also creates an empty RebuildDir. A node refuses to start while that directory exists, so an
// interrupted rebuild cannot turn into an empty cluster.
func OpenForRebuild(path, backup, version string) (*Dir, error) {
	if err := CheckForRebuild(path); err != nil {
		return nil, err
	}
	if err := checkBackupOutsideRebuildDir(path, backup); err != nil {
		return nil, err
	}

	// Note which paths do not exist yet, so that CancelRebuild removes only what this call creates.
	needed := []string{filepath.Join(path, RebuildDir), filepath.Join(path, "LOCK"), filepath.Join(path, atomicfs.GitignoreFile), path}
	missing := slices.DeleteFunc(needed, func(p string) bool {
		_, err := os.Lstat(p)
		return !errors.Is(err, fs.ErrNotExist)
	})

	d, err := lockDir(path, version, "stop that process, then run the command again")
	if err != nil {
		return nil, err
	}

	// Check again under the lock, because another process may have used the directory since.
	if err := checkEmptyForRebuild(d.path); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	if err := errors.Join(atomicfs.MkdirAll(d.EntryPath(RebuildDir)), d.EmptyRebuildDir(), atomicfs.IgnoreInGit(d.path)); err != nil {
		return nil, errors.Join(explainPathError(d.path, err), d.Close())
	}

	d.identity = nodeIdentity{LayoutVersion: layoutVersion, NodeID: newNodeID(), WriterVersion: version}
	d.createdForRebuild = missing
	return d, nil
}

// CancelRebuild removes the files and directories that OpenForRebuild created. If an earlier
// rebuild was interrupted, RebuildDir remains, and a node still refuses to start.
func (d *Dir) CancelRebuild() error {
	err := d.EmptyRebuildDir()
	for _, path := range d.createdForRebuild {
		err = errors.Join(err, os.Remove(path))
	}
	d.createdForRebuild = nil
	return err
}

// EmptyRebuildDir deletes the contents of RebuildDir, if it exists. It keeps the directory itself,
// so that a node still refuses to start.
func (d *Dir) EmptyRebuildDir() error {
	dir := d.EntryPath(RebuildDir)
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
}

func (d *Dir) checkNoUnfinishedRebuild() error {
	if _, err := os.Lstat(d.EntryPath(RebuildDir)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return fmt.Errorf("the rebuild of %s from a backup did not finish; run %s again, or move the directory aside if the node should join a running cluster instead",
		d.path, remedy.RebuildCommand(d.path, "FILE"))
}

// CheckForRebuild returns an error if this user cannot rebuild a cluster in path. It changes nothing.
func CheckForRebuild(path string) error {
	return cmp.Or(checkEmptyForRebuild(path), checkRebuildUser(path))
}

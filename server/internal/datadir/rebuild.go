package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/orrery-io/orrery/internal/atomicfs"
	"github.com/orrery-io/orrery/internal/remedy"
)

// CheckEmptyForRebuild returns an error unless the directory is missing, empty, or contains only
// the temporary files of an interrupted rebuild. It changes no files.
func CheckEmptyForRebuild(path string) error {
	if path == "" {
		return errors.New("no data directory was specified; set the node's data directory with --data DIR")
	}
	entries, err := os.ReadDir(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return explainPathError(path, err)
	}
	if i := slices.IndexFunc(entries, holdsData); i >= 0 {
		return fmt.Errorf("a rebuild from a backup needs an empty data directory, but %s contains %s; "+
			"stop the node, move the directory aside (or its contents, if it is a mount point) and run the command again", path, entries[i].Name())
	}
	return nil
}

// OpenForRebuild creates and locks a directory that passes CheckEmptyForRebuild. It generates a
// node identity but does not save it.
//
// It also creates an empty RebuildDir. A node refuses to start while that directory exists, so an
// interrupted rebuild cannot turn into an empty cluster.
func OpenForRebuild(path, version string) (*Dir, error) {
	if err := CheckEmptyForRebuild(path); err != nil {
		return nil, err
	}
	d, err := lockDir(path, version, "stop that process, then run the command again")
	if err != nil {
		return nil, err
	}
	// Check again under the lock, because another process may have used the directory since.
	if err := CheckEmptyForRebuild(d.path); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	if err := errors.Join(atomicfs.MkdirAll(d.EntryPath(RebuildDir)), d.EmptyRebuildDir()); err != nil {
		return nil, errors.Join(explainPathError(d.path, err), d.Close())
	}
	d.identity = nodeIdentity{LayoutVersion: layoutVersion, NodeID: newNodeID(), WriterVersion: version}
	return d, nil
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

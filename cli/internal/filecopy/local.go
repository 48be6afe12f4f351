package filecopy

import (
	"context"
	"io/fs"
	"os"
	"path"

	"github.com/orrery-io/orrery/internal/sys/filetree"
)

// localTree is a directory on this machine. No operation can leave it.
type localTree struct{ root *os.Root }

func localEntry(info fs.FileInfo) *entry {
	return &entry{kind: filetree.Type(info), mode: filetree.Mode(info)}
}

// lookupLocal describes a file by using stat. It returns nil if stat fails.
func lookupLocal(stat func(string) (fs.FileInfo, error), name string) *entry {
	info, err := stat(name)
	if err != nil {
		return nil
	}
	return localEntry(info)
}

func (t localTree) list() (listing, error) {
	entries := make(listing)
	return entries, filetree.Walk(t.root, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := t.root.Lstat(name)
		if err == nil {
			entries[name] = localEntry(info)
		}
		return err
	})
}

func (t localTree) lookup(_ context.Context, name string) (*entry, error) {
	return lookupLocal(t.root.Lstat, name), nil
}

func (t localTree) ensureDir(_ context.Context, name string, mode fs.FileMode) error {
	defer filetree.SyncDir(t.root, path.Dir(name))
	return filetree.EnsureDir(t.root, name, mode)
}

func (t localTree) remove(_ context.Context, name string) error { return t.root.RemoveAll(name) }

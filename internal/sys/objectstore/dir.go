package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sys/bulkio"
)

// partialDir is the subdirectory for objects that are being written.
const partialDir = ".partial"

// partialPrefix marks the files that cleanup may delete, in case partialDir links to another directory.
const partialPrefix = "orrery-upload-"

// dir is a Store that keeps each object in a file below a directory.
type dir string

func (d dir) path(name string) string {
	return filepath.Join(string(d), filepath.FromSlash(path.Clean("/"+name)))
}

func (d dir) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	// Creating the directory would hide a missing mount, and leave the objects on the local disk.
	if _, err := os.Stat(string(d)); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the directory %s does not exist; mount or create it", d)
	}
	parent := filepath.Dir(d.path(name))
	if top, _, isNested := strings.Cut(name, "/"); isNested { // the root is the user's own directory
		if err := atomicfs.MkdirUnversioned(d.path(top)); err != nil {
			return err
		}
	}
	if err := cmp.Or(atomicfs.MkdirAll(parent), atomicfs.MkdirUnversioned(d.path(partialDir))); err != nil {
		return err
	}
	d.removeAbandoned()

	f, err := os.CreateTemp(d.path(partialDir), partialPrefix)
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	w := bulkio.NewWriter(f)
	_, err = io.CopyN(w, ctxutil.NewReader(ctx, r), size)
	err = cmp.Or(err, w.Wait())
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}

	if err := os.Rename(f.Name(), d.path(name)); err != nil {
		return err
	}
	return atomicfs.SyncDir(parent)
}

// removeAbandoned deletes the partial objects that killed processes left behind.
func (d dir) removeAbandoned() {
	entries, _ := os.ReadDir(d.path(partialDir))
	for _, entry := range entries {
		info, err := entry.Info()
		isAbandoned := err == nil && strings.HasPrefix(entry.Name(), partialPrefix) && time.Since(info.ModTime()) > time.Hour
		if isAbandoned {
			_ = os.Remove(d.path(partialDir + "/" + entry.Name()))
		}
	}
}

func (d dir) Get(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(d.path(name))
}

func (d dir) List(ctx context.Context, prefix string) ([]Object, error) {
	var objects []Object
	err := fs.WalkDir(os.DirFS(string(d)), path.Dir(prefix), func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return ignoreMissing(err)
		}
		if name == partialDir || name == "lost+found" {
			return fs.SkipDir
		}
		if entry.IsDir() || entry.Name() == atomicfs.GitignoreFile || !strings.HasPrefix(name, prefix) {
			return nil
		}

		info, err := entry.Info()
		if err != nil {
			return ignoreMissing(err)
		}
		objects = append(objects, Object{name, info.Size()})
		return ctx.Err()
	})
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", d, err)
	}
	slices.SortFunc(objects, compareNames)
	return objects, nil
}

func (d dir) Dirs(_ context.Context, parent string) (names []string, _ error) {
	entries, err := os.ReadDir(d.path(parent))
	for _, entry := range entries {
		info, err := os.Stat(d.path(parent + entry.Name())) // follows links
		isHidden := strings.HasPrefix(entry.Name(), ".") || entry.Name() == "lost+found"
		if err == nil && info.IsDir() && !isHidden {
			names = append(names, entry.Name())
		}
	}
	return names, ignoreMissing(err)
}

func (d dir) Delete(_ context.Context, name string) error {
	return ignoreMissing(os.Remove(d.path(name)))
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

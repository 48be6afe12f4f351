package filecopy

import (
	"cmp"
	"context"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/pipeline"
)

// An entry describes a file on either machine.
type entry struct {
	kind string // "file", "directory", "link" or "other"
	mode fs.FileMode
	// size and sha256 are set only for a regular file on the agent.
	size   int64
	sha256 string
	// readError is set if the file or the directory's entries cannot be read.
	readError string
}

func (e *entry) isDir() bool { return e != nil && e.kind == "directory" }

func (e *entry) isCopyable() bool { return e.kind == "file" || e.kind == "directory" }

// A listing holds the entries of a directory tree by their slash-separated relative paths. The top
// directory has the path ".".
type listing map[string]*entry

// names returns the paths below the top directory. A directory comes before its contents.
func (l listing) names() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l)), func(name string) bool { return name == "." })
}

// byFoldedName returns the paths by their uppercase form. Paths that differ only in case share an element.
func (l listing) byFoldedName() map[string]string {
	names := make(map[string]string, len(l))
	for name := range l {
		names[strings.ToUpper(name)] = name
	}
	return names
}

func (l listing) hasCaseVariants() bool { return len(l.byFoldedName()) < len(l) }

// A destination is a directory tree that a copy writes to. Names are relative to its top directory.
type destination interface {
	// lookup describes a file, or returns nil if it does not exist.
	lookup(ctx context.Context, name string) (*entry, error)
	// ensureDir creates a directory if necessary and sets its mode.
	ensureDir(ctx context.Context, name string, mode fs.FileMode) error
	// remove deletes a file, or a directory and its contents.
	remove(ctx context.Context, name string) error
}

// ownerAccess is the permissions that the owner needs to change a directory's contents.
const ownerAccess fs.FileMode = 0o700

// destinationMode returns the mode for a copy of source that replaces old, which may be nil. The
// group and other users get no access that either entry denies them. Execute permission is an exception:
// a file keeps the execute bits that it has, and users who can read it may get those of the source.
func destinationMode(source, old *entry) fs.FileMode {
	if old == nil {
		return source.mode
	}
	allowed := old.mode | ownerAccess | fs.ModeSticky
	kept := old.mode & fs.ModeSticky // an existing sticky bit is a restriction, so it stays
	if !old.isDir() {
		allowed |= (old.mode & 0o044) >> 2 // turns read bits into execute bits
		kept |= old.mode & 0o111
	}
	return source.mode&allowed | kept
}

// checkReplaceable returns an error if old exists and has a different type than source.
func checkReplaceable(name string, source, old *entry) error {
	if old == nil || old.kind == source.kind {
		return nil
	}
	kind := map[string]string{"file": "file", "directory": "directory", "link": "symbolic link", "other": "special file"}
	return exit.Failuref("remove it first; inside a directory that you copy, --delete replaces it",
		"cannot copy a %s to %q, which is a %s at the destination", kind[source.kind], name, kind[old.kind])
}

// copyTree copies the entries of source to dest, which currently has the entries in existing. It
// calls copyFile concurrently for each regular file, with the entry that the file replaces or nil.
func (c *copier) copyTree(
	ctx context.Context, source, existing listing, dest destination, copyFile func(name string, old *entry) error,
) error {
	names := source.names()
	if err := c.checkTree(names, source, existing); err != nil {
		return err
	}

	// An existing top directory keeps its mode, because it may be a shared directory such as /tmp.
	const othersReadOrEnter = 0o055
	if top := existing["."]; top == nil {
		names = slices.Insert(names, 0, ".")
	} else if extraAccess := top.mode &^ source["."].mode; extraAccess&othersReadOrEnter != 0 {
		c.out.StderrPrintf("warning: the destination directory keeps its mode %03o, but the source has the mode %03o\n",
			top.mode.Perm(), source["."].mode.Perm())
	}

	var readOnlyDirs []string
	writes := &treeWriter{dirs: map[string]func() error{}}
	aliases := aliasFinder{dest: dest, writes: writes, existing: existing, spellings: existing.byFoldedName()}
	for _, name := range names {
		sourceEntry := source[name]
		if !sourceEntry.isCopyable() {
			c.filesSkipped++
			c.out.StderrPrintf("skipping %q: not a regular file or directory\n", name)
			continue
		}

		if err := c.removeConflict(ctx, aliases, source, name); err != nil {
			return cmp.Or(writes.Wait(), err)
		}

		old := existing[name]
		write := func() error { return copyFile(name, old) }
		if sourceEntry.isDir() {
			// A read-only directory gets its mode only after its contents have been copied.
			mode := destinationMode(sourceEntry, old)
			if mode&ownerAccess != ownerAccess {
				readOnlyDirs = append(readOnlyDirs, name)
			}
			if old != nil && old.mode == mode|ownerAccess {
				writes.dirs[name] = writes.dirs[path.Dir(name)]
				continue
			}
			write = func() error { return dest.ensureDir(ctx, name, mode|ownerAccess) }
		}
		if writes.start(name, sourceEntry, write) != nil {
			break
		}
	}
	if err := writes.Wait(); err != nil {
		return err
	}

	// Delete last, so that an interrupted copy of a renamed file leaves the old file in place.
	if c.opts.DeleteExtraneous {
		if err := c.removeExtraneous(ctx, dest, source, existing); err != nil {
			return err
		}
	}

	for _, name := range slices.Backward(readOnlyDirs) {
		if err := dest.ensureDir(ctx, name, destinationMode(source[name], existing[name])); err != nil {
			return err
		}
	}
	return nil
}

// treeWriter writes the entries of a tree concurrently.
type treeWriter struct {
	pipeline.Pipeline
	// dirs holds the functions that wait until a directory and its ancestors exist with their modes.
	dirs map[string]func() error
}

// start calls write in the background, once the parent of name is ready. It returns the error of an earlier write.
func (w *treeWriter) start(name string, e *entry, write func() error) error {
	awaitParent := w.dirs[path.Dir(name)]
	var err error
	done := make(chan struct{})
	await := func() error {
		<-done
		return err
	}
	if e.isDir() {
		w.dirs[name] = await
	}

	return w.Go(func() func() error {
		defer close(done)
		if awaitParent != nil {
			err = awaitParent()
		}
		if err == nil {
			err = write()
		}
		return await
	})
}

// removeExtraneous deletes the existing entries that source lacks. It deletes only those whose parent is a
// directory in source, because deeper entries are deleted together with their parent.
func (c *copier) removeExtraneous(ctx context.Context, dest destination, source, existing listing) error {
	for _, name := range existing.names() {
		if source[name] == nil && source[path.Dir(name)].isDir() {
			if err := c.removeTree(ctx, dest, existing, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// aliasFinder detects names that refer to the same file because the destination ignores case, as Windows and
// macOS usually do.
type aliasFinder struct {
	dest     destination
	writes   *treeWriter
	existing listing
	// spellings holds the existing and copied paths by their uppercase form.
	spellings map[string]string
}

// add records that name is being copied. It returns the other spelling under which the destination has the
// file, or "".
func (f aliasFinder) add(ctx context.Context, name string) (string, error) {
	folded := strings.ToUpper(name)
	other := f.spellings[folded]
	f.spellings[folded] = name

	if other == "" || other == name || f.existing[name] != nil {
		return "", nil
	}
	if err := f.writes.Wait(); err != nil { // the other spelling may still be in flight
		return "", err
	}
	// The listing has only the other spelling. If the destination finds this one anyway, it ignores case.
	if e, err := f.dest.lookup(ctx, name); e == nil {
		return "", err
	}
	return other, nil
}

// removeConflict removes the destination's entry for name if it has another type or, with --delete, another
// spelling. The old spelling must go before the copy is made. Afterward, both spellings would name the same
// file, and deleting the old one would delete the copy.
func (c *copier) removeConflict(ctx context.Context, aliases aliasFinder, source listing, name string) error {
	alias, err := aliases.add(ctx, name)
	if err != nil {
		return err
	}

	old := aliases.existing[name]
	switch {
	case source[alias] != nil:
		return exit.Failuref("rename one of them",
			"cannot copy both %q and %q, because the destination ignores case", alias, name)
	case alias != "" && c.opts.DeleteExtraneous:
		return c.removeTree(ctx, aliases.dest, aliases.existing, alias)
	case old != nil && old.kind != source[name].kind:
		if err := aliases.writes.Wait(); err != nil { // the parent directory may not be writable yet
			return err
		}
		return c.removeTree(ctx, aliases.dest, aliases.existing, name)
	}
	return nil
}

// checkTree returns an error if part of the source is unreadable, or if an entry of another type is
// in the way and --delete is not set.
func (c *copier) checkTree(names []string, source, existing listing) error {
	for _, name := range names {
		e := source[name]
		if e.readError != "" {
			return exit.Failuref("fix its permissions, or move it out of the source directory",
				"cannot read %q in the source: %q", name, e.readError)
		}
		if e.isCopyable() && !c.opts.DeleteExtraneous {
			if err := checkReplaceable(name, e, existing[name]); err != nil {
				return err
			}
		}
	}
	return nil
}

// removeTree deletes name and its contents from dest. It first makes any read-only directories
// among them writable.
func (c *copier) removeTree(ctx context.Context, dest destination, existing listing, name string) error {
	if existing[name].isDir() {
		for dir, e := range existing {
			isReadOnlyDir := e.isDir() && e.mode&ownerAccess != ownerAccess
			if isReadOnlyDir && strings.HasPrefix(dir+"/", name+"/") {
				_ = dest.ensureDir(ctx, dir, e.mode|ownerAccess) // if the mode matters, remove reports the error
			}
		}
	}

	delete(existing, name)
	c.filesRemoved++
	return dest.remove(ctx, name)
}

package filecopy

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/orrery-io/orrery/internal/sys/filetree"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
	"github.com/orrery-io/orrery/server/builtin"
)

// maxListingBytes limits the memory for the listing of a directory on the agent. Each entry counts
// as the length of its strings plus entryOverheadBytes. A larger listing fails the copy.
const (
	maxListingBytes    = 512 << 20
	entryOverheadBytes = 200
)

var (
	modePattern     = lazyregexp.New(`^[-t]([-r][-w][-x]){3}$`)
	checksumPattern = lazyregexp.New(`^([0-9a-f]{64})?$`)
	kindPattern     = lazyregexp.New(`^(file|directory|link|other)$`)
)

// remoteEntry validates and converts a description from the agent, which is not trusted.
func remoteEntry(info *builtin.FileInfo) (*entry, error) {
	wellFormed := kindPattern().MatchString(info.Type) && modePattern().MatchString(info.Mode) &&
		checksumPattern().MatchString(info.SHA256)
	if !wellFormed || info.Size < 0 {
		return nil, fmt.Errorf("the agent returned an invalid type, mode, size or checksum for %q", info.Path)
	}

	e := &entry{kind: info.Type, size: info.Size, sha256: info.SHA256, readError: info.Error}
	// The mode has the form "-rwxr-xr-x". After the first character, each one stands for a bit, from 0o400 down.
	for i, c := range info.Mode[1:] {
		if c != '-' {
			e.mode |= 0o400 >> i
		}
	}
	if info.Mode[0] == 't' {
		e.mode |= fs.ModeSticky
	}
	return e, nil
}

// formatMode returns mode in the octal form that file.put accepts.
func formatMode(mode fs.FileMode) string {
	if mode&fs.ModeSticky != 0 {
		return fmt.Sprintf("1%03o", mode.Perm())
	}
	return fmt.Sprintf("%03o", mode.Perm())
}

// statOptions holds the optional fields of a file.info payload.
type statOptions struct{ checksum, follow bool }

// statRemote describes a file on the agent.
func (c *copier) statRemote(ctx context.Context, name string, opts statOptions) (*entry, error) {
	args := map[string]any{"path": filetree.EncodeName(name), "checksum": opts.checksum, "follow": opts.follow}
	f, err := callWithRetry[builtin.FileInfo](ctx, c, "file.info", args, wholeFileCallTimeout)
	if err != nil {
		return nil, err
	}
	return remoteEntry(&f)
}

// lookupRemote is like statRemote, but returns nil if the file does not exist.
func (c *copier) lookupRemote(ctx context.Context, name string, opts statOptions) (*entry, error) {
	e, err := c.statRemote(ctx, name, opts)
	if hasKind(err, "not_found") {
		return nil, nil
	}
	return e, err
}

// remoteTree is a directory on the agent.
type remoteTree struct {
	copier *copier
	dir    string
}

// list returns the tree's entries with their checksums. The top argument describes the directory
// itself. Every returned name is clean and local, and its parent is a directory in the listing.
func (t remoteTree) list(ctx context.Context, top *entry) (listing, error) {
	entries, listingBytes := listing{".": top}, 0
	prefix := strings.TrimPrefix(path.Clean(t.dir)+"/", "./")
	for after := ""; ; {
		args := map[string]any{"path": filetree.EncodeName(t.dir), "recursive": true, "checksum": true, "after": after}
		page, err := callWithRetry[builtin.FileList](ctx, t.copier, "file.list", args, wholeFileCallTimeout)
		if err != nil {
			return nil, err
		}

		for _, info := range page.Files {
			if info == nil {
				return nil, fmt.Errorf("the agent returned an empty entry in the listing of %q", t.dir)
			}
			name, decoded := filetree.DecodeName(info.Path)
			name, inside := strings.CutPrefix(name, prefix)
			if !decoded || !inside || !entries.accepts(name) {
				return nil, fmt.Errorf("the agent returned the file name %q, which is repeated or is not a valid name inside %q",
					info.Path, t.dir)
			}
			entries[name], err = remoteEntry(info)
			if err != nil {
				return nil, err
			}
			listingBytes += len(info.Path) + len(info.Error) + entryOverheadBytes
		}

		after = page.Next
		switch {
		case after == "":
			return entries, nil
		case len(page.Files) == 0:
			return nil, fmt.Errorf("the agent returned an empty page in the listing of %q", t.dir)
		case listingBytes > maxListingBytes:
			return nil, fmt.Errorf("%q has more than %d entries on the agent; copy its subdirectories separately",
				t.dir, len(entries)-1)
		}
	}
}

func (t remoteTree) lookup(ctx context.Context, name string) (*entry, error) {
	return t.copier.lookupRemote(ctx, path.Join(t.dir, name), statOptions{})
}

func (t remoteTree) ensureDir(ctx context.Context, name string, mode fs.FileMode) error {
	args := map[string]any{"path": filetree.EncodeName(path.Join(t.dir, name)), "directory": true, "mode": formatMode(mode)}
	_, err := callWithRetry[any](ctx, t.copier, "file.put", args, 0)
	return err
}

func (t remoteTree) remove(ctx context.Context, name string) error {
	args := map[string]any{"path": filetree.EncodeName(path.Join(t.dir, name)), "recursive": true}
	_, err := callWithRetry[any](ctx, t.copier, "file.delete", args, 0)
	return err
}

// accepts reports whether name is safe to create, is new, and has a directory of l as its parent.
func (l listing) accepts(name string) bool {
	safe := filetree.IsLocal(name) && name == path.Clean(name) && !filetree.IsPart(name)
	return safe && l[name] == nil && l[path.Dir(name)].isDir()
}

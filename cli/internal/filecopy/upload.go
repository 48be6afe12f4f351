package filecopy

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/sys/filetree"
	"github.com/orrery-io/orrery/server/builtin"
)

// uploadChunkBytes is the amount of file data sent per call. A chunk must still fit within the
// payload size limit after Base64 encoding.
const uploadChunkBytes = 704 << 10

// maxUploadStalls is how many calls of one upload may fail to advance the offset.
const maxUploadStalls = 5

// upload copies a file or directory from this machine to the agent.
func (c *copier) upload(ctx context.Context, source, target string, multipleSources bool) error {
	info, err := os.Stat(source)
	if err != nil {
		return err
	}
	sourceEntry := localEntry(info)
	switch {
	case !sourceEntry.isCopyable():
		return fmt.Errorf("%q is not a regular file or directory", source)
	case sourceEntry.isDir() && !c.opts.Recursive:
		return exit.Usagef("%s is a directory; use --recursive to copy it", source)
	}

	old, err := c.lookupRemote(ctx, target, statOptions{follow: true})
	if err != nil {
		return err
	}
	if multipleSources || copiesInto(source, target, sourceEntry.isDir(), old.isDir()) {
		target = path.Join(target, baseName(source, true))
		old, err = c.lookupRemote(ctx, target, statOptions{})
		if err != nil {
			return err
		}
	}
	if err := checkReplaceable(target, sourceEntry, old); err != nil {
		return err
	}

	if sourceEntry.isDir() {
		return c.uploadDir(ctx, source, remoteTree{c, target}, old)
	}
	f, err := filetree.OpenRegular(os.OpenFile, source)
	if err != nil {
		return err
	}
	defer f.Close()
	return c.uploadFile(ctx, f, target, old)
}

// uploadDir uploads a directory tree to dest. The top argument describes dest's directory, and is
// nil if the directory does not exist.
func (c *copier) uploadDir(ctx context.Context, source string, dest remoteTree, top *entry) error {
	root, err := os.OpenRoot(source)
	if err != nil {
		return err
	}
	defer root.Close()

	entries, err := localTree{root}.list()
	if err != nil {
		return err
	}
	var existing listing
	if top != nil {
		existing, err = dest.list(ctx, top)
		if err != nil {
			return err
		}
	}

	return c.copyTree(ctx, entries, existing, dest, func(name string, old *entry) error {
		f, err := filetree.OpenRegular(root.OpenFile, name)
		if err != nil {
			return err
		}
		defer f.Close()
		return c.uploadFile(ctx, f, path.Join(dest.dir, name), old)
	})
}

// uploadFile uploads a file in chunks. The agent reports how much of the file it already has, and
// the upload resumes at that offset.
//
// The old argument describes the agent's existing copy of the file, or is nil. If that copy already
// has the right checksum and mode, the upload is skipped.
func (c *copier) uploadFile(ctx context.Context, file *os.File, target string, old *entry) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	sum, size, err := filetree.Checksum(ctx, file)
	if err != nil {
		return err
	}

	mode := destinationMode(localEntry(info), old)
	if old != nil && old.sha256 == sum && old.mode == mode {
		c.filesUnchanged++
		return nil
	}

	progress := c.out.NewTransferProgress("sent")
	defer progress.Clear()

	// The first call carries no data, because the offset is not known yet.
	args := map[string]any{"path": filetree.EncodeName(target), "size": size, "sha256": sum, "mode": formatMode(mode)}
	buf := make([]byte, min(size, uploadChunkBytes))
	offset, stalls := int64(-1), 0 // -1 keeps a first response of 0 bytes from counting as a stall
	retried := false
	for {
		result, err := callWithRetry[builtin.FilePutResult](ctx, c, "file.put", args, wholeFileCallTimeout)
		if hasKind(err, "checksum") && !retried {
			retried = true // start over once, in case an earlier upload left a corrupt partial file
			delete(args, "data")
			delete(args, "data_sha256")
			args["offset"] = 0
			continue
		}
		if err != nil {
			return err
		}

		if result.Done && result.SHA256 == sum {
			c.filesCopied++
			c.bytesCopied += size
			return nil
		}

		if result.Received <= offset {
			stalls++
		}
		offset = result.Received
		inFile := offset >= 0 && offset < size
		if result.Done || !inFile || stalls > maxUploadStalls {
			return fmt.Errorf("the agent did not store %q correctly: it reported %d of %d bytes", target, offset, size)
		}

		progress.Update(offset, size)
		n, err := file.ReadAt(buf[:min(int64(len(buf)), size-offset)], offset)
		if n == 0 {
			return fmt.Errorf("%q changed during the upload: %w", file.Name(), err)
		}
		chunkSum := sha256.Sum256(buf[:n])
		args["offset"] = offset
		args["data"] = map[string][]byte{"base64": buf[:n]}
		args["data_sha256"] = hex.EncodeToString(chunkSum[:])
	}
}

// copiesInto reports whether a single source is copied into the target directory under its own name.
// Otherwise, the target is the name of the copy. As in rsync, "dir/" stands for a directory's contents.
func copiesInto(source, target string, sourceIsDir, targetIsDir bool) bool {
	source, target = filepath.ToSlash(source), filepath.ToSlash(target)
	if !sourceIsDir {
		return targetIsDir || strings.HasSuffix(target, "/")
	}
	_, name := path.Split(source)
	return strings.HasSuffix(target, "/") && !slices.Contains([]string{"", ".", ".."}, name)
}

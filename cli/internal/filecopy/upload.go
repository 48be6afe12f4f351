package filecopy

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/pipeline"
	"github.com/orrery-io/orrery/internal/sys/filetree"
	"github.com/orrery-io/orrery/server/builtin"
)

// chunkBytes is the amount of file data uploaded per call. A chunk must still fit within the
// payload size limit after Base64 encoding.
const chunkBytes = 704 << 10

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

	var old *entry
	if !multipleSources {
		old, err = c.lookupRemote(ctx, target, statOptions{follow: true})
		if err != nil {
			return err
		}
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
	c.sourceBytes = info.Size()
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
		c.countUnchanged()
		return nil
	}

	args := map[string]any{"path": filetree.EncodeName(target), "size": size, "sha256": sum, "mode": formatMode(mode)}
	u := &fileUpload{copier: c, file: file, size: size, args: args}
	var offset int64
	stalls, retried := 0, false
	for {
		// Send the first chunk alone, to learn where to resume. Send the last one alone too, because it
		// completes the file. After a stall, send every chunk alone, because an agent waits only briefly for
		// earlier chunks. On a slow link, it would keep skipping those that arrive early.
		end := offset + 1
		if offset > 0 && stalls == 0 {
			end = max(end, size-chunkBytes)
		}

		result, err := u.sendChunks(ctx, offset, end)
		if hasKind(err, "checksum") && !retried {
			retried = true // start over once, in case an earlier upload left a corrupt partial file
			offset = 0
			continue
		}
		if err != nil {
			return err
		}

		if result.Done && result.SHA256 == sum {
			c.countCopied(size)
			return nil
		}

		if result.Received < end {
			stalls++
		}
		offset = result.Received
		if result.Done || offset >= size || stalls > maxUploadStalls {
			return fmt.Errorf("the agent did not store %q correctly: it reported %d of %d bytes", target, offset, size)
		}
	}
}

// fileUpload sends the chunks of one file.
type fileUpload struct {
	*copier
	file *os.File
	size int64
	// args holds the fields of file.put that all chunks share.
	args map[string]any
	// reportedBytes is this file's share of progressBytes.
	reportedBytes int64
}

// sendChunks concurrently sends the chunks that start in the range from offset to end, and returns the
// result with the most data. It stops early if the agent skips a chunk.
func (u *fileUpload) sendChunks(ctx context.Context, offset, end int64) (furthest builtin.FilePutResult, _ error) {
	var calls pipeline.Pipeline
	for wasSkipped := false; offset < end && !wasSkipped; offset += chunkBytes {
		start, length := offset, min(chunkBytes, u.size-offset)
		// Acquire in order. Otherwise a chunk could fill the window while the agent waits for an earlier one.
		release, err := u.window.acquire(ctx, length)
		if err != nil {
			return furthest, cmp.Or(calls.Wait(), err)
		}

		err = calls.Go(func() func() error {
			result, err := u.sendChunk(ctx, start, length)
			release(err)
			return func() error {
				wasSkipped = wasSkipped || result.Received < start
				if result.Done || result.Received > furthest.Received {
					furthest = result
					u.addProgress(result.Received - u.reportedBytes)
					u.reportedBytes = result.Received
				}
				return err
			}
		})
		if err != nil {
			release(err)
			break
		}
	}
	err := calls.Wait()
	return furthest, err
}

func (u *fileUpload) sendChunk(ctx context.Context, offset, length int64) (builtin.FilePutResult, error) {
	data := make([]byte, length)
	if _, err := u.file.ReadAt(data, offset); err != nil {
		return builtin.FilePutResult{}, fmt.Errorf("%q changed during the upload: %w", u.file.Name(), err)
	}

	sum := sha256.Sum256(data)
	args := maps.Clone(u.args)
	args["offset"] = offset
	args["data"] = map[string][]byte{"base64": data}
	args["data_sha256"] = hex.EncodeToString(sum[:])
	return callWithRetry[builtin.FilePutResult](ctx, u.copier, "file.put", args, wholeFileCallTimeout)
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

package filecopy

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/sdk/go/agent/builtin"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// uploadChunkBytes is the amount of file data sent per call. A chunk must still fit within the
// payload size limit after Base64 encoding.
const uploadChunkBytes = 704 << 10

// upload copies a file or directory from this machine to the agent.
func (c *copier) upload(ctx context.Context, source, target string, multipleSources bool) error {
	info, err := os.Stat(source)
	if err != nil {
		return err
	}
	if info.IsDir() {
		if !c.opts.Recursive {
			return exit.Usagef("%s is a directory; use --recursive to copy it", source)
		}
		return c.uploadDir(ctx, source, destinationPath(target, source, multipleSources))
	}
	into := multipleSources || target == "" || strings.HasSuffix(target, "/")
	if !into {
		remoteInfo, err := client.Invoke[builtin.FileInfo](ctx, c.client, "file.info", map[string]any{"path": target}, client.CallOptions{Agent: c.agentID})
		into = err == nil && remoteInfo.Type == "directory"
	}
	return c.uploadFile(ctx, source, destinationPath(target, source, into), nil)
}

// uploadDir uploads a directory tree to the agent. It transfers only the files whose copy on the
// agent is missing or different.
func (c *copier) uploadDir(ctx context.Context, source, target string) error {
	remoteFiles, err := c.listRemoteTree(ctx, target)
	if err != nil {
		return err
	}
	if source, err = filepath.EvalSymlinks(source); err != nil { // WalkDir does not follow a symlink at the root
		return err
	}
	err = filepath.WalkDir(source, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		relPath, err := filepath.Rel(source, name)
		if err != nil {
			return err
		}
		relPath = filepath.ToSlash(relPath)
		old := remoteFiles[relPath]
		delete(remoteFiles, relPath)
		if !d.IsDir() && !d.Type().IsRegular() {
			c.out.StderrPrintf("skipping %s: not a regular file or directory\n", name)
			return nil
		}
		if c.opts.DeleteExtraneous && old != nil && d.IsDir() != (old.Type == "directory") {
			if err := c.removeRemote(ctx, remoteFiles, relPath, old); err != nil {
				return err
			}
			old = nil
		}
		switch to := path.Join(target, relPath); {
		case !d.IsDir():
			return c.uploadFile(ctx, name, to, old)
		case old == nil && to != ".":
			_, err = callWithRetry[any](ctx, c, "file.put", map[string]any{"path": to, "directory": true}, 0)
		}
		return err
	})
	if err != nil || !c.opts.DeleteExtraneous {
		return err
	}
	for _, relPath := range slices.Sorted(maps.Keys(remoteFiles)) {
		if f := remoteFiles[relPath]; f != nil {
			if err := c.removeRemote(ctx, remoteFiles, relPath, f); err != nil {
				return err
			}
		}
	}
	return nil
}

// removeRemote deletes a file or directory on the agent. For a directory, it also removes the
// entries for the directory's contents from the remoteFiles map.
func (c *copier) removeRemote(ctx context.Context, remoteFiles map[string]*builtin.FileInfo, relPath string, f *builtin.FileInfo) error {
	if f.Type == "directory" {
		maps.DeleteFunc(remoteFiles, func(name string, _ *builtin.FileInfo) bool { return strings.HasPrefix(name, relPath+"/") })
	}
	c.filesRemoved++
	_, err := callWithRetry[any](ctx, c, "file.delete", map[string]any{"path": f.Path, "recursive": true}, 0)
	return err
}

// fileSHA256 returns the hex-encoded SHA-256 hash of f, reading it from the start.
func fileSHA256(f *os.File) (string, error) {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return "", err
	}
	h := sha256.New()
	_, err := io.Copy(h, f)
	return hex.EncodeToString(h.Sum(nil)), err
}

// uploadFile uploads a file in chunks. The agent reports how much of the file it already has, and
// the upload resumes at that offset.
//
// The old argument describes the agent's existing copy of the file, or is nil. If that copy has the
// same checksum and mode as the local file, the upload is skipped.
func (c *copier) uploadFile(ctx context.Context, source, target string, old *builtin.FileInfo) error {
	f, err := os.Open(source)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	sum, err := fileSHA256(f)
	if err != nil {
		return err
	}
	if old != nil && old.SHA256 == sum && old.Mode == info.Mode().Perm().String() {
		c.filesUnchanged++
		return nil
	}
	p := c.out.NewTransferProgress("sent")
	defer p.Clear()
	args := map[string]any{"path": target, "size": info.Size(), "sha256": sum, "mode": strconv.FormatUint(uint64(info.Mode().Perm()), 8)}
	buf := make([]byte, uploadChunkBytes)
	for retried := false; ; {
		r, err := callWithRetry[builtin.FilePutResult](ctx, c, "file.put", args, wholeFileCallTimeout)
		if e, ok := errors.AsType[*client.CallError](err); ok && !retried && e.Reply != nil && e.Reply.Error != nil && e.Reply.Error.Kind == "checksum" {
			retried = true // start over once, in case an earlier upload left a corrupt partial file
			delete(args, "data")
			args["offset"] = 0
			continue
		}
		if err != nil {
			return err
		}
		p.Update(r.Received, info.Size())
		if r.Done {
			c.filesCopied++
			c.bytesCopied += info.Size()
			return nil
		}
		n, err := f.ReadAt(buf[:min(int64(len(buf)), info.Size()-r.Received)], r.Received)
		if n == 0 {
			return fmt.Errorf("%s changed during the upload: %w", source, err)
		}
		part := sha256.Sum256(buf[:n])
		args["offset"], args["data"], args["data_sha256"] = r.Received, map[string][]byte{"base64": buf[:n]}, hex.EncodeToString(part[:])
	}
}

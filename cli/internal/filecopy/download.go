package filecopy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/atomicfs"
	"github.com/orrery-io/orrery/sdk/go/agent/builtin"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// download copies a file or directory from the agent's machine to the local machine.
func (c *copier) download(ctx context.Context, source, target string, multipleSources bool) error {
	info, err := callWithRetry[builtin.FileInfo](ctx, c, "file.info", map[string]any{"path": source, "checksum": true}, wholeFileCallTimeout)
	if err != nil {
		return err
	}
	if info.Type == "directory" {
		if !c.opts.Recursive {
			return exit.Usagef("%s is a directory; use --recursive to copy it", source)
		}
		return c.downloadDir(ctx, source, filepath.FromSlash(destinationPath(target, source, multipleSources)))
	}
	if multipleSources || isDir(target) || strings.HasSuffix(target, "/") {
		target = filepath.Join(target, path.Base(source))
	}
	return c.downloadFile(ctx, &info, target)
}

// downloadDir downloads a directory tree from the agent. It transfers only the files whose local
// copy is missing or different.
func (c *copier) downloadDir(ctx context.Context, source, target string) error {
	remoteFiles, err := c.listRemoteTree(ctx, source)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(target, 0o755); err != nil {
		return err
	}
	hasTypeConflict := func(relPath string, isDirectory bool) bool {
		f := remoteFiles[relPath]
		return f != nil && (isDirectory && f.Type == "file" || !isDirectory && f.Type == "directory")
	}
	if err := c.pruneLocal(target, hasTypeConflict); err != nil {
		return err
	}
	for relPath, info := range remoteFiles {
		// The file names come from the agent and cannot be trusted. Reject any name that would lead
		// outside the destination directory.
		if !filepath.IsLocal(filepath.FromSlash(relPath)) {
			return fmt.Errorf("the agent returned the file name %q, which is outside the destination directory", relPath)
		}
		switch info.Type {
		case "file":
			err = c.downloadFile(ctx, info, filepath.Join(target, filepath.FromSlash(relPath)))
		case "directory":
			err = os.MkdirAll(filepath.Join(target, filepath.FromSlash(relPath)), 0o755)
		default:
			c.out.StderrPrintf("skipping %s: not a regular file or directory\n", info.Path)
		}
		if err != nil {
			return err
		}
	}
	return c.pruneLocal(target, func(relPath string, _ bool) bool { return remoteFiles[relPath] == nil })
}

// pruneLocal deletes the files and directories under target for which shouldRemove returns true. It
// does nothing without --delete.
func (c *copier) pruneLocal(target string, shouldRemove func(relPath string, isDirectory bool) bool) error {
	if !c.opts.DeleteExtraneous {
		return nil
	}
	return fs.WalkDir(os.DirFS(target), ".", func(relPath string, d fs.DirEntry, err error) error {
		if err != nil || relPath == "." || !shouldRemove(relPath, d.IsDir()) {
			return err
		}
		c.filesRemoved++
		if err := os.RemoveAll(filepath.Join(target, filepath.FromSlash(relPath))); err != nil || !d.IsDir() {
			return err
		}
		return fs.SkipDir
	})
}

// downloadFile downloads a file, unless the local copy already has the same checksum.
//
// The data is first written to a temporary .part file, so that an interrupted download can resume.
// After verifying the checksum, downloadFile renames the .part file to target.
func (c *copier) downloadFile(ctx context.Context, info *builtin.FileInfo, target string) error {
	if info.Type != "file" || len(info.SHA256) < 32 {
		return fmt.Errorf("%s is not a regular file", info.Path)
	}
	if old, err := os.Open(target); err == nil {
		sum, err := fileSHA256(old)
		_ = old.Close()
		if err == nil && sum == info.SHA256 {
			c.filesUnchanged++
			return nil
		}
	}
	dir := filepath.Dir(target)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	part := filepath.Join(dir, ".orrery-"+filepath.Base(info.SHA256[:32])+".part")
	f, err := os.OpenFile(part, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := c.resumeDownload(ctx, info, f); err != nil {
		return err
	}
	sum, err := fileSHA256(f)
	if err != nil {
		return err
	}
	if sum != info.SHA256 {
		_ = os.Remove(part)
		return exit.Failuref("run the command again", "checksum mismatch for %s; the file may have changed during the download", info.Path)
	}
	mode := fs.FileMode(0o644)
	if len(info.Mode) == 10 && info.Mode[3] == 'x' {
		mode = 0o755
	}
	if err := errors.Join(f.Chmod(mode), f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(part, target); err != nil {
		return err
	}
	_ = atomicfs.SyncDir(dir) // ignore the error: not every file system can sync a directory
	c.filesCopied++
	c.bytesCopied += info.Size
	return nil
}

// resumeDownload appends the rest of the remote file to f, retrying transient failures.
func (c *copier) resumeDownload(ctx context.Context, info *builtin.FileInfo, f *os.File) error {
	p := c.out.NewTransferProgress("received")
	defer p.Clear()
	for attempt := 0; ; attempt++ {
		at, err := f.Seek(0, io.SeekEnd)
		if err != nil || at >= info.Size {
			return err
		}
		for part, err := range c.client.Call(ctx, "file.get", map[string]any{"path": info.Path, "offset": at}, client.CallOptions{Agent: c.agentID, Timeout: wholeFileCallTimeout}) {
			if err == nil && part.Reply != nil && part.Reply.Outcome != "completed" {
				err = &client.CallError{Reply: part.Reply}
			}
			if err != nil {
				if !isTransient(err) || attempt == 5 {
					return err
				}
				break
			}
			if part.Reply != nil {
				return nil // end of the transfer; if the file is incomplete, the caller's checksum comparison detects it
			}
			if len(part.DataBytes) == 0 {
				continue
			}
			if _, err := f.Write(part.DataBytes); err != nil {
				return err
			}
			at += int64(len(part.DataBytes))
			attempt = 0
			p.Update(at, info.Size)
		}
		if at < info.Size {
			if err := sleepBackoff(ctx, attempt); err != nil {
				return err
			}
		}
	}
}

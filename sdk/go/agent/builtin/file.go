package builtin

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// FileConfig configures [RegisterFile].
type FileConfig struct {
	// Dir is the directory that jobs may access. The directory must exist. Jobs cannot reach files
	// outside it, even through symbolic links.
	Dir string
	// ReadOnly prevents RegisterFile from adding the file.put and file.delete handlers.
	ReadOnly bool
}

// fileHandler implements the file.* job types, confined to rootDir.
type fileHandler struct {
	rootDir *os.Root
	syncDir func(root *os.Root, name string) // replaced in tests
	// putMu serializes file.put jobs.
	putMu sync.Mutex
}

// RegisterFile adds the handlers file.info, file.list, file.get, file.put and file.delete to the
// agent. The handlers operate on the files in cfg.Dir. See docs/reference/builtin-handlers.md for
// their payloads. RegisterFile returns an error if the directory cannot be opened.
func RegisterFile(a *agent.Agent, cfg FileConfig) error {
	root, err := os.OpenRoot(cfg.Dir)
	if err != nil {
		return err
	}
	f := &fileHandler{rootDir: root, syncDir: syncDir}
	agent.Handle(a, "file.info", f.handleInfo)
	agent.Handle(a, "file.list", f.handleList)
	agent.Handle(a, "file.get", f.handleGet)
	if !cfg.ReadOnly {
		agent.Handle(a, "file.put", f.handlePut)
		agent.Handle(a, "file.delete", f.handleDelete)
	}
	return nil
}

// FileInfo describes a file. It is the result of file.info.
type FileInfo struct {
	// Path is the slash-separated path relative to FileConfig.Dir.
	Path string `json:"path"`
	// Type is "file", "directory", "link" or "other".
	Type     string    `json:"type"`
	Size     int64     `json:"size"`
	Mode     string    `json:"mode"`
	Modified time.Time `json:"modified"`
	// SHA256 is the hex-encoded checksum of a regular file. It is set only if the payload requests
	// it.
	SHA256 string `json:"sha256,omitempty"`
	// Target is the destination of a symbolic link.
	Target string `json:"target,omitempty"`
}

// cleanRelativePath cleans a path from a payload. It returns an error if the path leads outside the
// root directory. Both "" and "." refer to the root directory.
func cleanRelativePath(name string) (string, error) {
	if name = path.Clean(name); name == "." {
		return name, nil
	}
	if escapesDir(name) {
		return "", badPayloadError("has the path %q, which is outside the agent's file directory; "+
			"use a relative path such as \"logs/today.txt\"", name)
	}
	return name, nil
}

// handlerErrorFromFSError converts a file system error to a job error. If the file is missing or
// access is denied, the job error is permanent, because a retry would not help.
func handlerErrorFromFSError(name string, err error) error {
	if _, ok := errors.AsType[*agent.Error](err); ok {
		return err
	}
	f := newHandlerError("file", "%s: %s", name, unwrapPathError(err))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return agent.Permanent(newHandlerError("not_found", "%s does not exist in the agent's file directory", name))
	case errors.Is(err, fs.ErrPermission):
		return agent.Permanent(f)
	}
	return f
}

// stat describes a file without following symbolic links. If sum is set, it includes the checksum.
func (f *fileHandler) stat(ctx context.Context, name string, sum bool) (*FileInfo, error) {
	info, err := f.rootDir.Lstat(name)
	if err != nil {
		return nil, err
	}
	i := &FileInfo{Path: name, Type: "other", Mode: info.Mode().Perm().String(), Modified: info.ModTime().UTC()}
	switch {
	case info.IsDir():
		i.Type = "directory"
	case info.Mode()&fs.ModeSymlink != 0:
		i.Type = "link"
		i.Target, err = f.rootDir.Readlink(name)
	case info.Mode().IsRegular():
		i.Type, i.Size = "file", info.Size()
		if sum {
			i.SHA256, err = f.fileChecksum(ctx, name)
		}
	}
	return i, err
}

// openRegular opens a file for reading, and returns an error if it is not a regular file. It uses
// O_NONBLOCK, because opening a named pipe would otherwise block the handler.
func (f *fileHandler) openRegular(name string) (*os.File, error) {
	file, err := f.rootDir.OpenFile(name, os.O_RDONLY|openNonblockFlag, 0)
	if err != nil {
		return nil, err
	}
	if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() {
		_ = file.Close()
		return nil, errors.Join(err, agent.Permanent(newHandlerError("not_a_file", "%s is not a regular file", name)))
	}
	return file, nil
}

func (f *fileHandler) fileChecksum(ctx context.Context, name string) (string, error) {
	file, err := f.openRegular(name)
	if err != nil {
		return "", err
	}
	defer file.Close()
	return sha256Hex(ctx, file)
}

func sha256Hex(ctx context.Context, r io.Reader) (string, error) {
	h := sha256.New()
	for {
		switch _, err := io.CopyN(h, r, 4<<20); {
		case errors.Is(err, io.EOF):
			return hex.EncodeToString(h.Sum(nil)), nil
		case err != nil:
			return "", err
		case ctx.Err() != nil:
			return "", context.Cause(ctx)
		}
	}
}

func (f *fileHandler) handleInfo(ctx context.Context, j *agent.Job[job.JSON]) (*FileInfo, error) {
	var p struct {
		Path     string `json:"path"`
		Checksum bool   `json:"checksum"`
	}
	if err := decodePayload(j, &p, `{"path":"logs/today.txt"}`); err != nil {
		return nil, err
	}
	name, err := cleanRelativePath(p.Path)
	if err != nil {
		return nil, err
	}
	i, err := f.stat(ctx, name, p.Checksum)
	if err != nil {
		return nil, handlerErrorFromFSError(name, err)
	}
	return i, nil
}

// FileList is the result of file.list. It holds one page of directory entries, sorted by name.
type FileList struct {
	Files []*FileInfo `json:"files"`
	// Next is the value to pass as "after" to get the next page. It is empty on the last page.
	Next string `json:"next,omitempty"`
}

const (
	// maxListEntries and maxListBytes limit the size of one page. A limit on the number of entries
	// is not enough, because an entry's path and link target can each be 4 KiB long. maxListBytes
	// keeps a page of such long entries below the maximum result size.
	maxListEntries = 1000
	maxListBytes   = job.MaxPayloadBytes / 4
)

func (f *fileHandler) handleList(ctx context.Context, j *agent.Job[job.JSON]) (*FileList, error) {
	var p struct {
		Path      string `json:"path"`
		Recursive bool   `json:"recursive"`
		Checksum  bool   `json:"checksum"`
		After     string `json:"after"`
	}
	if err := decodePayload(j, &p, `{"path":"logs"}`); err != nil {
		return nil, err
	}
	top, err := cleanRelativePath(p.Path)
	if err != nil {
		return nil, err
	}
	l, bytes := &FileList{Files: []*FileInfo{}}, 0
	err = fs.WalkDir(f.rootDir.FS(), top, func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil && name == top:
			return err
		case name == top && d.IsDir(), isPartFile(path.Base(name)):
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		}
		skip := error(nil)
		if d.IsDir() && (!p.Recursive || err != nil) {
			skip = fs.SkipDir
		}
		if !sortsAfterInWalk(name, p.After) {
			if d.IsDir() && name != p.After && !isInsideDir(p.After, name) {
				return fs.SkipDir
			}
			return skip
		}
		if len(l.Files) == maxListEntries || bytes > maxListBytes {
			l.Next = l.Files[len(l.Files)-1].Path
			return fs.SkipAll
		}
		i, err := f.stat(ctx, name, p.Checksum)
		if err != nil {
			return skip // the file was just deleted or is unreadable
		}
		l.Files = append(l.Files, i)
		bytes += len(i.Path) + len(i.Target)
		return skip
	})
	if err != nil {
		return nil, handlerErrorFromFSError(top, err)
	}
	return l, nil
}

// sortsAfterInWalk reports whether fs.WalkDir visits the first path later than the second. It
// returns true if the second path is empty.
func sortsAfterInWalk(name, after string) bool {
	return after == "" || slices.Compare(splitPath(name), splitPath(after)) > 0
}

func isInsideDir(name, dir string) bool {
	a, b := splitPath(name), splitPath(dir)
	return len(a) > len(b) && slices.Equal(a[:len(b)], b)
}

// downloadChunkSize is the number of bytes in each part that file.get streams to a caller.
const downloadChunkSize = 256 << 10

// handleGet reads a file, starting at the payload's offset. For a job, the data is returned as the
// result and must fit the result size limit. For a call, the data is streamed to the caller and can
// be any size.
func (f *fileHandler) handleGet(ctx context.Context, j *agent.Job[job.JSON]) ([]byte, error) {
	var p struct {
		Path   string `json:"path"`
		Offset int64  `json:"offset"`
		Size   Size   `json:"size"`
	}
	if err := decodePayload(j, &p, `{"path":"logs/today.txt"}`); err != nil {
		return nil, err
	}
	name, err := cleanRelativePath(p.Path)
	if err != nil {
		return nil, err
	}
	if p.Offset < 0 {
		return nil, badPayloadError("has a negative offset")
	}
	file, err := f.openRegular(name)
	if err != nil {
		return nil, handlerErrorFromFSError(name, err)
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, handlerErrorFromFSError(name, err)
	}
	left := max(info.Size()-p.Offset, 0)
	if p.Size > 0 {
		left = min(left, int64(p.Size))
	}
	if !j.IsCall() && left > job.MaxPayloadBytes {
		return nil, agent.Permanent(newHandlerError("too_large", "the requested data in %s is %s, but a job result is limited to %s; "+
			"read part of the file with offset and size, or use a call",
			name, Size(left), Size(job.MaxPayloadBytes)))
	}
	from := io.NewSectionReader(file, p.Offset, left)
	if !j.IsCall() {
		data, err := io.ReadAll(from)
		return data, err
	}
	for buf := make([]byte, downloadChunkSize); ; {
		n, err := io.ReadFull(from, buf)
		if n > 0 {
			if err := j.Send(slices.Clone(buf[:n])); err != nil {
				return nil, err
			}
		}
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return nil, nil
		case err != nil:
			return nil, handlerErrorFromFSError(name, err)
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		}
	}
}

func (f *fileHandler) handleDelete(_ context.Context, j *agent.Job[job.JSON]) (any, error) {
	var p struct {
		Path      string `json:"path"`
		Recursive bool   `json:"recursive"`
	}
	if err := decodePayload(j, &p, `{"path":"logs/today.txt"}`); err != nil {
		return nil, err
	}
	name, err := cleanRelativePath(p.Path)
	if err != nil {
		return nil, err
	}
	if name == "." {
		return nil, badPayloadError("must specify a file in \"path\"")
	}
	if p.Recursive {
		err = f.rootDir.RemoveAll(name)
	} else if err = f.rootDir.Remove(name); errors.Is(err, fs.ErrNotExist) {
		err = nil // not an error: an earlier attempt of this job may have deleted the file
	}
	if err != nil {
		return nil, handlerErrorFromFSError(name, err)
	}
	return map[string]string{"deleted": name}, nil
}

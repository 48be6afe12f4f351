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

// FileConfig says which files RegisterFile opens to jobs.
type FileConfig struct {
	// Dir is the folder. No name and no link leads out of it.
	Dir string
	// ReadOnly leaves out file.put and file.delete.
	ReadOnly bool
}

// fileHandler is a folder that nothing leads out of.
type fileHandler struct {
	rootDir *os.Root
	syncDir func(root *os.Root, name string) // replaced in tests
	// putMu is held while something is added to a file that is being put.
	putMu sync.Mutex
}

// RegisterFile gives a the handlers file.info, file.list, file.get, file.put and file.delete, which work
// on the files of one folder. Their payloads are in docs/handlers.md.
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

// FileInfo is what is known of a file.
type FileInfo struct {
	// Path is below the agent's folder, with slashes.
	Path string `json:"path"`
	// Type is file, folder, link or other.
	Type     string    `json:"type"`
	Size     int64     `json:"size"`
	Mode     string    `json:"mode"`
	Modified time.Time `json:"modified"`
	// SHA256 is the checksum of a file, if it was asked for.
	SHA256 string `json:"sha256,omitempty"`
	// Target is where a link leads.
	Target string `json:"target,omitempty"`
}

// cleanRelativePath cleans a path of a payload. "" and "." are the folder itself.
func cleanRelativePath(name string) (string, error) {
	if name = path.Clean(name); name == "." {
		return name, nil
	}
	if escapesDir(name) {
		return "", badPayloadError("has the path %q, which is not below the agent's folder; paths are as in \"logs/today.txt\"", name)
	}
	return name, nil
}

// handlerErrorFromFSError is the failure for an error of the file system. What is not there, or not allowed, will not
// be another time.
func handlerErrorFromFSError(name string, err error) error {
	if _, ok := errors.AsType[*agent.Error](err); ok {
		return err
	}
	f := newHandlerError("file", "%s: %s", name, unwrapPathError(err))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return agent.Permanent(newHandlerError("not_found", "there is no file %s in the agent's folder", name))
	case errors.Is(err, fs.ErrPermission):
		return agent.Permanent(f)
	}
	return f
}

// stat makes the answer for one file.
func (f *fileHandler) stat(ctx context.Context, name string, sum bool) (*FileInfo, error) {
	info, err := f.rootDir.Lstat(name)
	if err != nil {
		return nil, err
	}
	i := &FileInfo{Path: name, Type: "other", Mode: info.Mode().Perm().String(), Modified: info.ModTime().UTC()}
	switch {
	case info.IsDir():
		i.Type = "folder"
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

// openRegular opens a regular file; a pipe has nobody at its other end.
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

// fileChecksum is the checksum of a file.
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
		Path string `json:"path"`
		Sum  bool   `json:"sum"`
	}
	if err := decodePayload(j, &p, `{"path":"logs/today.txt"}`); err != nil {
		return nil, err
	}
	name, err := cleanRelativePath(p.Path)
	if err != nil {
		return nil, err
	}
	i, err := f.stat(ctx, name, p.Sum)
	if err != nil {
		return nil, handlerErrorFromFSError(name, err)
	}
	return i, nil
}

// FileList is a part of what is in a folder, by name.
type FileList struct {
	Files []*FileInfo `json:"files"`
	// Next is what to ask for as after to get the rest; "" when there is none.
	Next string `json:"next,omitempty"`
}

const (
	// maxListEntries bounds one list. A name and a link have up to 4 KiB each, but a megabyte of
	// results is the bound that counts.
	maxListEntries = 1000
	maxListBytes   = job.MaxPayloadBytes / 4
)

func (f *fileHandler) handleList(ctx context.Context, j *agent.Job[job.JSON]) (*FileList, error) {
	var p struct {
		Path      string `json:"path"`
		Recursive bool   `json:"recursive"`
		Sum       bool   `json:"sum"`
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
		i, err := f.stat(ctx, name, p.Sum)
		if err != nil {
			return skip // it has just gone, or nobody may read it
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

// sortsAfterInWalk reports whether a path comes after another in the order of a walk, folder by folder.
func sortsAfterInWalk(name, after string) bool {
	return after == "" || slices.Compare(splitPath(name), splitPath(after)) > 0
}

// isInsideDir reports whether a path is in a folder.
func isInsideDir(name, dir string) bool {
	a, b := splitPath(name), splitPath(dir)
	return len(a) > len(b) && slices.Equal(a[:len(b)], b)
}

// downloadChunkSize is how much of a file goes in one part of an answer.
const downloadChunkSize = 256 << 10

// handleGet returns a file from a place on: to a caller in parts, as long as it is.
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
		return nil, agent.Permanent(newHandlerError("too_large", "%s has %s, and the result of a job has room for %s: ask for a part with offset and size, or make a call",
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
		return nil, badPayloadError("must name a file in \"path\"")
	}
	if p.Recursive {
		err = f.rootDir.RemoveAll(name)
	} else if err = f.rootDir.Remove(name); errors.Is(err, fs.ErrNotExist) {
		err = nil // an attempt before this one may have done it
	}
	if err != nil {
		return nil, handlerErrorFromFSError(name, err)
	}
	return map[string]string{"deleted": name}, nil
}

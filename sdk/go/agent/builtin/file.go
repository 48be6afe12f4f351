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

// jail is a folder that nothing leads out of.
type jail struct {
	root    *os.Root
	syncDir func(root *os.Root, name string) // replaced in tests
	// putting is held while something is added to a file that is being put.
	putting sync.Mutex
}

// RegisterFile gives a the handlers file.info, file.list, file.get, file.put and file.delete, which work
// on the files of one folder. Their payloads are in docs/handlers.md.
func RegisterFile(a *agent.Agent, cfg FileConfig) error {
	root, err := os.OpenRoot(cfg.Dir)
	if err != nil {
		return err
	}
	f := &jail{root: root, syncDir: syncDir}
	agent.Handle(a, "file.info", f.info)
	agent.Handle(a, "file.list", f.list)
	agent.Handle(a, "file.get", f.get)
	if !cfg.ReadOnly {
		agent.Handle(a, "file.put", f.put)
		agent.Handle(a, "file.delete", f.remove)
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

// checkPath cleans a path of a payload. "" and "." are the folder itself.
func checkPath(name string) (string, error) {
	if name = path.Clean(name); name == "." {
		return name, nil
	}
	if outside(name) {
		return "", badPayload("has the path %q, which is not below the agent's folder; paths are as in \"logs/today.txt\"", name)
	}
	return name, nil
}

// fileFault is the failure for an error of the file system. What is not there, or not allowed, will not
// be another time.
func fileFault(name string, err error) error {
	if _, ok := errors.AsType[*agent.Error](err); ok {
		return err
	}
	f := failure("file", "%s: %s", name, plain(err))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return agent.Permanent(failure("not_found", "there is no file %s in the agent's folder", name))
	case errors.Is(err, fs.ErrPermission):
		return agent.Permanent(f)
	}
	return f
}

// describe makes the answer for one file.
func (f *jail) describe(ctx context.Context, name string, sum bool) (*FileInfo, error) {
	info, err := f.root.Lstat(name)
	if err != nil {
		return nil, err
	}
	i := &FileInfo{Path: name, Type: "other", Mode: info.Mode().Perm().String(), Modified: info.ModTime().UTC()}
	switch {
	case info.IsDir():
		i.Type = "folder"
	case info.Mode()&fs.ModeSymlink != 0:
		i.Type = "link"
		i.Target, err = f.root.Readlink(name)
	case info.Mode().IsRegular():
		i.Type, i.Size = "file", info.Size()
		if sum {
			i.SHA256, err = f.sum(ctx, name)
		}
	}
	return i, err
}

// open opens a regular file; a pipe has nobody at its other end.
func (f *jail) open(name string) (*os.File, error) {
	file, err := f.root.OpenFile(name, os.O_RDONLY|nonblock, 0)
	if err != nil {
		return nil, err
	}
	if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() {
		_ = file.Close()
		return nil, errors.Join(err, agent.Permanent(failure("not_a_file", "%s is not a regular file", name)))
	}
	return file, nil
}

// sum is the checksum of a file.
func (f *jail) sum(ctx context.Context, name string) (string, error) {
	file, err := f.open(name)
	if err != nil {
		return "", err
	}
	defer file.Close()
	return checksum(ctx, file)
}

func checksum(ctx context.Context, r io.Reader) (string, error) {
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

func (f *jail) info(ctx context.Context, j *agent.Job[job.JSON]) (*FileInfo, error) {
	var p struct {
		Path string `json:"path"`
		Sum  bool   `json:"sum"`
	}
	if err := object(j, &p, `{"path":"logs/today.txt"}`); err != nil {
		return nil, err
	}
	name, err := checkPath(p.Path)
	if err != nil {
		return nil, err
	}
	i, err := f.describe(ctx, name, p.Sum)
	if err != nil {
		return nil, fileFault(name, err)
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
	// maxListed bounds one list. A name and a link have up to 4 KiB each, but a megabyte of
	// results is the bound that counts.
	maxListed      = 1000
	maxListedBytes = job.MaxPayload / 4
)

func (f *jail) list(ctx context.Context, j *agent.Job[job.JSON]) (*FileList, error) {
	var p struct {
		Path      string `json:"path"`
		Recursive bool   `json:"recursive"`
		Sum       bool   `json:"sum"`
		After     string `json:"after"`
	}
	if err := object(j, &p, `{"path":"logs"}`); err != nil {
		return nil, err
	}
	top, err := checkPath(p.Path)
	if err != nil {
		return nil, err
	}
	l, bytes := &FileList{Files: []*FileInfo{}}, 0
	err = fs.WalkDir(f.root.FS(), top, func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil && name == top:
			return err
		case name == top && d.IsDir(), isPart(path.Base(name)):
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		}
		skip := error(nil)
		if d.IsDir() && (!p.Recursive || err != nil) {
			skip = fs.SkipDir
		}
		if !later(name, p.After) {
			if d.IsDir() && name != p.After && !within(p.After, name) {
				return fs.SkipDir
			}
			return skip
		}
		if len(l.Files) == maxListed || bytes > maxListedBytes {
			l.Next = l.Files[len(l.Files)-1].Path
			return fs.SkipAll
		}
		i, err := f.describe(ctx, name, p.Sum)
		if err != nil {
			return skip // it has just gone, or nobody may read it
		}
		l.Files = append(l.Files, i)
		bytes += len(i.Path) + len(i.Target)
		return skip
	})
	if err != nil {
		return nil, fileFault(top, err)
	}
	return l, nil
}

// later reports whether a path comes after another in the order of a walk, folder by folder.
func later(name, after string) bool {
	return after == "" || slices.Compare(parts(name), parts(after)) > 0
}

// within reports whether a path is in a folder.
func within(name, folder string) bool {
	a, b := parts(name), parts(folder)
	return len(a) > len(b) && slices.Equal(a[:len(b)], b)
}

// getPart is how much of a file goes in one part of an answer.
const getPart = 256 << 10

// get returns a file from a place on: to a caller in parts, as long as it is.
func (f *jail) get(ctx context.Context, j *agent.Job[job.JSON]) ([]byte, error) {
	var p struct {
		Path   string `json:"path"`
		Offset int64  `json:"offset"`
		Size   Size   `json:"size"`
	}
	if err := object(j, &p, `{"path":"logs/today.txt"}`); err != nil {
		return nil, err
	}
	name, err := checkPath(p.Path)
	if err != nil {
		return nil, err
	}
	if p.Offset < 0 {
		return nil, badPayload("has a negative offset")
	}
	file, err := f.open(name)
	if err != nil {
		return nil, fileFault(name, err)
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, fileFault(name, err)
	}
	left := max(info.Size()-p.Offset, 0)
	if p.Size > 0 {
		left = min(left, int64(p.Size))
	}
	if !j.Called() && left > job.MaxPayload {
		return nil, agent.Permanent(failure("too_large", "%s has %s, and the result of a job has room for %s: ask for a part with offset and size, or make a call",
			name, Size(left), Size(job.MaxPayload)))
	}
	from := io.NewSectionReader(file, p.Offset, left)
	if !j.Called() {
		data, err := io.ReadAll(from)
		return data, err
	}
	for buf := make([]byte, getPart); ; {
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
			return nil, fileFault(name, err)
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		}
	}
}

func (f *jail) remove(_ context.Context, j *agent.Job[job.JSON]) (any, error) {
	var p struct {
		Path      string `json:"path"`
		Recursive bool   `json:"recursive"`
	}
	if err := object(j, &p, `{"path":"logs/today.txt"}`); err != nil {
		return nil, err
	}
	name, err := checkPath(p.Path)
	if err != nil {
		return nil, err
	}
	if name == "." {
		return nil, badPayload("must name a file in \"path\"")
	}
	if p.Recursive {
		err = f.root.RemoveAll(name)
	} else if err = f.root.Remove(name); errors.Is(err, fs.ErrNotExist) {
		err = nil // an attempt before this one may have done it
	}
	if err != nil {
		return nil, fileFault(name, err)
	}
	return map[string]string{"deleted": name}, nil
}

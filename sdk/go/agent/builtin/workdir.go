package builtin

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
)

// textOrBase64 is that of a file or a body: a text, or {"base64":"…"} when it is none.
type textOrBase64 []byte

// MarshalJSON implements json.Marshaler.
func (c textOrBase64) MarshalJSON() ([]byte, error) {
	if utf8.Valid(c) {
		return json.Marshal(string(c))
	}
	return json.Marshal(map[string]string{"base64": base64.StdEncoding.EncodeToString(c)})
}

// UnmarshalJSON implements json.Unmarshaler.
func (c *textOrBase64) UnmarshalJSON(b []byte) error {
	if len(b) > 0 && b[0] == '"' {
		return json.Unmarshal(b, (*bytesAsJSONString)(c))
	}
	var raw struct {
		Base64 *[]byte `json:"base64"`
	}
	if err := decodeStrict(b, &raw); err != nil || raw.Base64 == nil {
		return errors.New(`what a file has in it is a text or {"base64":"…"}`)
	}
	*c = *raw.Base64
	return nil
}

// bytesAsJSONString are the bytes of a text.
type bytesAsJSONString []byte

// UnmarshalJSON implements json.Unmarshaler.
func (j *bytesAsJSONString) UnmarshalJSON(b []byte) error {
	var s string
	err := json.Unmarshal(b, &s)
	*j = bytesAsJSONString(s)
	return err
}

// workdir is a folder for one program, which is removed after it.
type workdir struct {
	path  string
	root  *os.Root
	owner *processUser // nil is the agent's user
}

// newWorkdir makes one with these files. They belong to who the program runs as.
func newWorkdir(files map[string]textOrBase64, owner *processUser) (w *workdir, err error) {
	dir, err := os.MkdirTemp("", "orrery-exec-")
	if err != nil {
		return nil, err
	}
	w = &workdir{path: dir, owner: owner}
	defer func() {
		if err != nil {
			w.remove()
		}
	}()
	if w.root, err = os.OpenRoot(dir); err != nil {
		return w, err
	}
	if err := w.chown("."); err != nil {
		return w, err
	}
	for name, data := range files {
		if err := w.writeFile(name, data); err != nil {
			return w, err
		}
	}
	return w, nil
}

// chown makes a file that of the program's user.
func (w *workdir) chown(name string) error {
	if w.owner == nil {
		return nil
	}
	return w.root.Lchown(name, int(w.owner.UID), int(w.owner.GID))
}

// writeFile writes a file, and makes the folders that it is in. It can be executed, as a script may be.
func (w *workdir) writeFile(name string, data []byte) error {
	name = path.Clean(name)
	for i, c := range name {
		if c != '/' {
			continue
		}
		if err := w.root.Mkdir(name[:i], 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		if err := w.chown(name[:i]); err != nil {
			return err
		}
	}
	if err := w.root.WriteFile(name, data, 0o700); err != nil {
		return err
	}
	return w.chown(name)
}

// escapesDir reports whether a name leads out of a folder, or to the folder itself.
func escapesDir(name string) bool {
	return !filepath.IsLocal(name) || path.Clean(name) == "." || strings.Contains(name, "\\") || strings.ContainsRune(name, 0)
}

// collectOutputs reads the files that fit the patterns. What the program has made is not trusted: no link
// leads out of the folder, and only what belongs to its user is read.
func (w *workdir) collectOutputs(patterns []string) (map[string]textOrBase64, error) {
	files := make(map[string]textOrBase64)
	left := int64(job.MaxPayloadBytes)
	for _, pattern := range patterns {
		names, err := fs.Glob(w.root.FS(), pattern)
		if err != nil {
			return nil, badPayloadError("has the pattern %q in outputs, which cannot be read", pattern)
		}
		if len(names) == 0 && !strings.ContainsAny(pattern, `*?[`) {
			return nil, newHandlerError("no_output", "the program has not made the file %s", pattern)
		}
		for _, name := range names {
			data, err := w.readFile(name, left)
			if err != nil {
				return nil, err
			}
			if data != nil {
				files[name] = data
				left -= int64(len(data))
			}
		}
	}
	return files, nil
}

// readFile returns what is in a file, nil when it is none.
func (w *workdir) readFile(name string, maxBytes int64) ([]byte, error) {
	// A pipe has nobody at its other end.
	f, err := w.root.OpenFile(name, os.O_RDONLY|openNonblockFlag, 0)
	if err != nil {
		return nil, newHandlerError("no_output", "the file %s cannot be read: %s", name, unwrapPathError(err))
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil, err
	}
	if w.owner != nil && !isOwnedBy(info, w.owner.UID) {
		return nil, newHandlerError("no_output", "the file %s doesn't belong to %s", name, w.owner.name)
	}
	data, err := io.ReadAll(io.LimitReader(f, maxBytes+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > maxBytes {
		return nil, newHandlerError("too_large", "the outputs have more than the %s that a result may have; %s is one of %s",
			Size(job.MaxPayloadBytes), name, Size(info.Size()))
	}
	if data == nil {
		data = []byte{}
	}
	return data, nil
}

func (w *workdir) remove() {
	if w.root != nil {
		_ = w.root.Close()
	}
	_ = os.RemoveAll(w.path)
}

// unwrapPathError is an error of the system without the path, which may be that of a folder in between.
func unwrapPathError(err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return e.Err
	}
	return err
}

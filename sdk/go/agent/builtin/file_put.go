package builtin

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// filePutPayload is the payload of file.put: a whole file, or a part of one.
type filePutPayload struct {
	Path string       `json:"path"`
	Data textOrBase64 `json:"data"`
	// Folder makes an empty folder instead.
	Folder bool `json:"folder"`
	// Mode is for a new file, as in "755".
	Mode stringOrNumber `json:"mode"`
	// The rest is for files in parts. SHA256 and Size are of the whole file, by which its parts
	// find together; DataSHA256 is of Data.
	SHA256     string `json:"sha256"`
	Size       *int64 `json:"size"`
	Offset     int64  `json:"offset"`
	DataSHA256 string `json:"data_sha256"`
}

// FilePutResult is the result of file.put.
type FilePutResult struct {
	Path string `json:"path"`
	// Received is how much is there, from the beginning on. Done means all of it, and that the
	// file has its name.
	Received int64  `json:"received"`
	Done     bool   `json:"done"`
	SHA256   string `json:"sha256,omitempty"`
}

// The name of a file whose parts are not all there: next to where it will be, so that it can be renamed.
const (
	partFileNamePrefix = ".orrery-"
	partFileSuffix     = ".part"
	// partFileTTL is for how long parts wait for the next when others of the same file begin.
	partFileTTL = 24 * time.Hour
)

func isPartFile(base string) bool {
	return strings.HasPrefix(base, partFileNamePrefix) && strings.HasSuffix(base, partFileSuffix)
}

func splitPath(name string) []string { return strings.Split(name, "/") }

// partFilePrefixFor begins the names for the parts of all versions of a file; a name may be too long for more.
func partFilePrefixFor(name string) string {
	sum := sha256.Sum256([]byte(path.Base(name)))
	return partFileNamePrefix + hex.EncodeToString(sum[:8]) + "-"
}

func (f *fileHandler) handlePut(ctx context.Context, j *agent.Job[job.JSON]) (*FilePutResult, error) {
	var p filePutPayload
	if err := decodePayload(j, &p, `{"path":"hello.txt","data":"hello"}`); err != nil {
		return nil, err
	}
	mode, err := p.normalizeAndParseMode()
	if err != nil {
		return nil, err
	}
	f.putMu.Lock()
	defer f.putMu.Unlock()
	r, err := f.writePartAndMaybeCommit(ctx, &p, mode)
	if err != nil {
		return nil, handlerErrorFromFSError(p.Path, err)
	}
	return r, nil
}

// normalizeAndParseMode completes the payload. A file without size and checksum is whole.
func (p *filePutPayload) normalizeAndParseMode() (fs.FileMode, error) {
	name, err := cleanRelativePath(p.Path)
	if err != nil {
		return 0, err
	}
	if name == "." || isPartFile(path.Base(name)) {
		return 0, badPayloadError("must name a file in \"path\"")
	}
	if p.Folder && (len(p.Data) > 0 || p.Mode != "") {
		return 0, badPayloadError("has data or a mode for a folder")
	}
	p.Path = name
	sum := sha256.Sum256(p.Data)
	dataSum := hex.EncodeToString(sum[:])
	if p.DataSHA256 != "" && p.DataSHA256 != dataSum {
		return 0, newHandlerError("checksum", "the data has another checksum than data_sha256 says")
	}
	if p.Size == nil && p.Offset == 0 {
		size := int64(len(p.Data))
		p.Size = &size
		if p.SHA256 == "" {
			p.SHA256 = dataSum
		}
	}
	if _, err := hex.DecodeString(p.SHA256); err != nil || len(p.SHA256) != 2*sha256.Size || p.Size == nil {
		return 0, badPayloadError("has a part of a file; then \"sha256\" and \"size\" must be those of the whole")
	}
	p.SHA256 = strings.ToLower(p.SHA256)
	if p.Offset < 0 || p.Offset+int64(len(p.Data)) > *p.Size {
		return 0, badPayloadError("has data outside of the file's size")
	}
	mode := fs.FileMode(0)
	for _, c := range p.Mode {
		if c < '0' || c > '7' || len(p.Mode) > 4 {
			return 0, badPayloadError("has %q as mode; one is as in \"644\"", p.Mode)
		}
		mode = mode<<3 | fs.FileMode(c-'0')
	}
	return mode & fs.ModePerm, nil
}

// writePartAndMaybeCommit writes a part, and gives the file its name when nothing is missing.
func (f *fileHandler) writePartAndMaybeCommit(ctx context.Context, p *filePutPayload, mode fs.FileMode) (*FilePutResult, error) {
	if p.Folder {
		return &FilePutResult{Path: p.Path, Done: true}, f.mkdirAll(p.Path)
	}
	dir := path.Dir(p.Path)
	if err := f.mkdirAll(dir); err != nil {
		return nil, err
	}
	name := path.Join(dir, partFilePrefixFor(p.Path)+p.SHA256[:32]+partFileSuffix)
	if p.Offset == 0 {
		f.removeStaleParts(dir, partFilePrefixFor(p.Path), path.Base(name))
	}
	// It may be there, also as a link that others have made.
	file, err := f.rootDir.OpenFile(name, os.O_RDWR|os.O_CREATE|openNonblockFlag, 0o600)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if named, err := f.rootDir.Lstat(name); err != nil || !info.Mode().IsRegular() || !os.SameFile(info, named) {
		return nil, newHandlerError("file", "%s is in the way", name)
	}
	r := &FilePutResult{Path: p.Path, Received: min(info.Size(), *p.Size)}
	if p.Offset > r.Received {
		return r, nil // the caller goes on from there
	}
	if _, err := file.WriteAt(p.Data, p.Offset); err != nil {
		return nil, err
	}
	r.Received = max(r.Received, p.Offset+int64(len(p.Data)))
	if r.Received < *p.Size {
		return r, nil
	}
	return r, f.commitUpload(ctx, p, file, name, mode, r)
}

// mkdirAll creates dir and any missing parents. It syncs the parent of each directory it creates,
// so that the directories survive a power failure.
func (f *fileHandler) mkdirAll(dir string) error {
	var missing []string
	for d := dir; d != path.Dir(d); d = path.Dir(d) {
		if _, err := f.rootDir.Stat(d); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		missing = append(missing, d)
	}
	if err := f.rootDir.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, d := range missing {
		f.syncDir(f.rootDir, path.Dir(d))
	}
	return nil
}

// syncDir flushes a directory's entries to disk. It ignores errors, because some systems cannot
// sync directories.
func syncDir(root *os.Root, name string) {
	if dir, err := root.Open(name); err == nil {
		_ = dir.Sync()
		_ = dir.Close()
	}
}

// commitUpload checks a file whose parts are all there, and puts it in place of the one before.
func (f *fileHandler) commitUpload(ctx context.Context, p *filePutPayload, file *os.File, name string, mode fs.FileMode, r *FilePutResult) error {
	if err := file.Truncate(*p.Size); err != nil {
		return err
	}
	if _, err := file.Seek(0, 0); err != nil {
		return err
	}
	sum, err := sha256Hex(ctx, file)
	if err != nil {
		return err
	}
	if sum != p.SHA256 {
		_ = f.rootDir.Remove(name)
		return newHandlerError("checksum", "%s has arrived with the checksum %s instead of %s; all of it has to be sent again", p.Path, sum, p.SHA256)
	}
	if mode == 0 {
		mode = 0o644
		if old, err := f.rootDir.Stat(p.Path); err == nil && old.Mode().IsRegular() {
			mode = old.Mode().Perm()
		}
	}
	if err := errors.Join(file.Chmod(mode), file.Sync()); err != nil {
		return err
	}
	if err := f.rootDir.Rename(name, p.Path); err != nil {
		return err
	}
	f.syncDir(f.rootDir, path.Dir(p.Path))
	r.Done, r.SHA256 = true, sum
	return nil
}

// removeStaleParts removes parts of other versions of a file that nobody goes on with.
func (f *fileHandler) removeStaleParts(dir, prefix, except string) {
	d, err := f.rootDir.Open(dir)
	if err != nil {
		return
	}
	defer d.Close()
	names, _ := d.Readdirnames(-1)
	for _, name := range names {
		if !strings.HasPrefix(name, prefix) || name == except {
			continue
		}
		if info, err := f.rootDir.Lstat(path.Join(dir, name)); err == nil && time.Since(info.ModTime()) > partFileTTL {
			_ = f.rootDir.Remove(path.Join(dir, name))
		}
	}
}

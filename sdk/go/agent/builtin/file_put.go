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

// filePutPayload is the payload of file.put. It holds a whole file or one part of a file.
type filePutPayload struct {
	Path string       `json:"path"`
	Data textOrBase64 `json:"data"`
	// If Directory is true, file.put creates an empty directory instead of a file.
	Directory bool `json:"directory"`
	// Mode is the file's permissions in octal, such as "755".
	Mode stringOrNumber `json:"mode"`
	// The remaining fields are for multipart uploads. SHA256 is the checksum of the whole file, and
	// Size is the size of the whole file. They identify which upload this part belongs to.
	// DataSHA256 is the checksum of this part's Data.
	SHA256     string `json:"sha256"`
	Size       *int64 `json:"size"`
	Offset     int64  `json:"offset"`
	DataSHA256 string `json:"data_sha256"`
}

// FilePutResult is the result of file.put.
type FilePutResult struct {
	Path string `json:"path"`
	// Received is the number of bytes stored so far, which is the offset of the next part. Done
	// reports that the upload is complete and the file is at its final path.
	Received int64  `json:"received"`
	Done     bool   `json:"done"`
	SHA256   string `json:"sha256,omitempty"`
}

// An incomplete upload is stored in a hidden file, called a part file. The part file is in the
// destination directory, so that it can be renamed atomically when the upload is complete.
const (
	partFileNamePrefix = ".orrery-"
	partFileSuffix     = ".part"
	// partFileTTL is how long a part file can go unmodified before it counts as abandoned. A new
	// upload to the same path deletes abandoned part files.
	partFileTTL = 24 * time.Hour
)

func isPartFile(base string) bool {
	return strings.HasPrefix(base, partFileNamePrefix) && strings.HasSuffix(base, partFileSuffix)
}

func splitPath(name string) []string { return strings.Split(name, "/") }

// partFilePrefixFor returns the file name prefix that all incomplete uploads to a path share. The
// prefix contains a hash of the destination's name. Using the name itself could make the part
// file's name too long.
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

// normalizeAndParseMode validates the payload, fills in defaults and returns the file mode. If the
// payload has neither a size nor an offset, its data is the whole file.
func (p *filePutPayload) normalizeAndParseMode() (fs.FileMode, error) {
	name, err := cleanRelativePath(p.Path)
	if err != nil {
		return 0, err
	}
	if name == "." || isPartFile(path.Base(name)) {
		return 0, badPayloadError("must specify a file in \"path\"")
	}
	if p.Directory && (len(p.Data) > 0 || p.Mode != "") {
		return 0, badPayloadError("cannot have data or a mode when \"directory\" is true")
	}
	p.Path = name
	sum := sha256.Sum256(p.Data)
	dataSum := hex.EncodeToString(sum[:])
	if p.DataSHA256 != "" && p.DataSHA256 != dataSum {
		return 0, newHandlerError("checksum", "the data does not match the checksum in data_sha256")
	}
	if p.Size == nil && p.Offset == 0 {
		size := int64(len(p.Data))
		p.Size = &size
		if p.SHA256 == "" {
			p.SHA256 = dataSum
		}
	}
	if _, err := hex.DecodeString(p.SHA256); err != nil || len(p.SHA256) != 2*sha256.Size || p.Size == nil {
		return 0, badPayloadError("must include the \"sha256\" and \"size\" of the whole file when it uploads a part")
	}
	p.SHA256 = strings.ToLower(p.SHA256)
	if p.Offset < 0 || p.Offset+int64(len(p.Data)) > *p.Size {
		return 0, badPayloadError("has a negative offset, or data that extends past the file size given in \"size\"")
	}
	mode := fs.FileMode(0)
	for _, c := range p.Mode {
		if c < '0' || c > '7' || len(p.Mode) > 4 {
			return 0, badPayloadError("has the invalid mode %q; use octal digits such as \"644\"", p.Mode)
		}
		mode = mode<<3 | fs.FileMode(c-'0')
	}
	return mode & fs.ModePerm, nil
}

// writePartAndMaybeCommit writes one part. If the upload is then complete, it moves the file to its
// final path.
func (f *fileHandler) writePartAndMaybeCommit(ctx context.Context, p *filePutPayload, mode fs.FileMode) (*FilePutResult, error) {
	if p.Directory {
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
	// The part file may already exist, and someone may have replaced it with a symbolic link. So
	// after opening it, check that it is a regular file and was not reached through a link.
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
		return nil, newHandlerError("file", "cannot store the upload because %s exists and is not a regular file", name)
	}
	r := &FilePutResult{Path: p.Path, Received: min(info.Size(), *p.Size)}
	if p.Offset > r.Received {
		return r, nil // this part starts beyond the data received so far, so skip it; the client must resume from r.Received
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

// mkdirAll creates dir and any missing parents. For each new directory, it syncs the parent
// directory to disk. The new directories then survive a power failure.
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

// commitUpload verifies the checksum of a complete upload. It then renames the part file to the
// destination path, replacing any existing file.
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
		return newHandlerError("checksum", "%s was uploaded with checksum %s instead of %s; upload the whole file again", p.Path, sum, p.SHA256)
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

// removeStaleParts deletes the part files that abandoned uploads to the same path have left in dir.
// It keeps the file named by the "except" parameter, which belongs to the current upload.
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

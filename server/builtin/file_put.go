package builtin

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io/fs"
	"path"
	"strings"

	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/internal/sys/filetree"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// FilePutResult is the result of file.put.
type FilePutResult struct {
	Path string `json:"path"`
	// Received is the number of bytes stored so far, which is the offset of the next part. Done
	// reports that the upload is complete and the file is at its final path.
	Received int64  `json:"received"`
	Done     bool   `json:"done"`
	SHA256   string `json:"sha256,omitempty"`
}

func splitPath(name string) []string { return strings.Split(name, "/") }

func (f *fileHandler) handlePut(ctx context.Context, j *agent.RawJob, p *payloads.FilePut) (*FilePutResult, error) {
	mode, err := normalizeAndParseMode(p)
	if err != nil {
		return nil, err
	}
	f.putMu.Lock()
	defer f.putMu.Unlock()
	r, err := f.writePartAndMaybeCommit(ctx, p, mode)
	if err != nil {
		return nil, handlerErrorFromFSError(p.Path.Name(), err)
	}
	if len(p.Data) > 0 && p.Offset > r.Received && !j.IsCall() { // a caller resumes from r.Received instead
		return nil, newHandlerError("file", "the part of %s at offset %d was not written, because only %d bytes have arrived; send the parts in order", r.Path, p.Offset, r.Received)
	}
	return r, nil
}

// normalizeAndParseMode checks the part's data, fills in defaults and returns the file mode. If the
// payload has neither a size nor an offset, its data is the whole file.
func normalizeAndParseMode(p *payloads.FilePut) (fs.FileMode, error) {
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
		mode = mode<<3 | fs.FileMode(c-'0')
	}
	if mode&0o1000 != 0 {
		return mode.Perm() | fs.ModeSticky, nil
	}
	return mode.Perm(), nil
}

// writePartAndMaybeCommit writes one part. If the upload is then complete, it moves the file to its
// final path.
func (f *fileHandler) writePartAndMaybeCommit(ctx context.Context, p *payloads.FilePut, mode fs.FileMode) (*FilePutResult, error) {
	r := &FilePutResult{Path: filetree.EncodeName(p.Path.Name()), Done: p.Directory}
	if p.Directory && p.Mode == "" {
		return r, f.mkdirAll(p.Path.Name())
	}
	dir := path.Dir(p.Path.Name())
	if err := f.mkdirAll(dir); err != nil {
		return nil, err
	}
	if p.Directory {
		defer f.syncDir(f.rootDir, dir)
		return r, filetree.EnsureDir(f.rootDir, p.Path.Name(), mode)
	}
	if p.Offset == 0 {
		filetree.RemoveStaleParts(f.rootDir, dir)
	}
	part, err := filetree.OpenPart(f.rootDir, p.Path.Name(), p.SHA256, *p.Size)
	if err != nil {
		return nil, err
	}
	defer part.Close()
	r.Received = part.Received
	if p.Offset > r.Received {
		return r, nil // this part starts beyond the data received so far, so skip it; the client must resume from r.Received
	}
	if _, err := part.WriteAt(p.Data, p.Offset); err != nil {
		return nil, err
	}
	r.Received = max(r.Received, p.Offset+int64(len(p.Data)))
	if r.Received < *p.Size {
		return r, nil
	}
	if p.Mode == "" {
		mode = 0o644
		if old, err := f.rootDir.Lstat(p.Path.Name()); err == nil {
			mode = filetree.Mode(old)
		}
	}
	if err := part.Commit(ctx, mode); err != nil {
		return nil, err
	}
	f.syncDir(f.rootDir, dir)
	r.Done = true
	r.SHA256 = p.SHA256
	return r, nil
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

package demo

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"
	"unicode/utf8"

	"github.com/orrery-io/orrery/cli/internal/exit"
)

// maxHashedFileBytes is the size of the largest file to hash. Huge files would make the demo slow,
// because each file is read twice: once by its job, and once to verify the result.
const maxHashedFileBytes = 256 << 20

// inputFile is a file to hash.
type inputFile struct {
	path    string // absolute
	relPath string // relative to the input directory
	size    int64
	modTime time.Time
}

// fileScanResult is the result of listRegularFiles.
type fileScanResult struct {
	root  string
	files []inputFile
	// hitFileLimit is true if the scan stopped early because it reached the limit.
	hitFileLimit  bool
	tooLargeCount int
	// unreadableMessages holds the name of each unreadable file or directory, with the reason.
	unreadableMessages []string
}

func (f *fileScanResult) skippedCount() int { return f.tooLargeCount + len(f.unreadableMessages) }

// listRegularFiles walks dir in lexical order and returns the regular files in it, stopping at the given
// limit. It skips subdirectories named .git or excludeDir.
func listRegularFiles(dir, excludeDir string, limit int) (*fileScanResult, error) {
	if limit < 1 {
		return nil, exit.Usagef("--max-files is %d; it must be at least 1", limit)
	}
	root, err := filepath.Abs(dir)
	if err != nil {
		return nil, exit.Failuref("", "%s", err)
	}
	if info, err := os.Stat(root); err != nil {
		return nil, exit.Failuref("", "%s", err)
	} else if !info.IsDir() {
		return nil, exit.Failuref("", "%s is not a directory", root)
	}
	found := &fileScanResult{root: root}
	err = filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		name, _ := filepath.Rel(root, path)
		switch {
		case err != nil:
			found.unreadableMessages = append(found.unreadableMessages, name+": "+pathErrorText(err))
			return nil
		case e.IsDir() && path != root && (e.Name() == ".git" || e.Name() == excludeDir):
			return fs.SkipDir
		case !e.Type().IsRegular():
			return nil
		case len(found.files) == limit:
			found.hitFileLimit = true
			return fs.SkipAll
		}
		info, err := e.Info()
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil // deleted during the scan
		case err != nil:
			found.unreadableMessages = append(found.unreadableMessages, name+": "+pathErrorText(err))
			return nil
		case info.Size() > maxHashedFileBytes:
			found.tooLargeCount++
			return nil
		case !utf8.ValidString(path):
			found.unreadableMessages = append(found.unreadableMessages, name+": the file name is not valid UTF-8")
			return nil
		}
		f, err := os.Open(path)
		if err != nil {
			found.unreadableMessages = append(found.unreadableMessages, name+": "+pathErrorText(err))
			return nil
		}
		_ = f.Close()
		found.files = append(found.files, inputFile{path, name, info.Size(), info.ModTime()})
		return nil
	})
	if err != nil {
		return nil, exit.Failuref("", "%s", err)
	}
	if len(found.files) == 0 {
		return nil, exit.Failuref("use --dir DIR to choose a directory that contains files", "found no files to hash in %s", root)
	}
	return found, nil
}

// pathErrorText returns the message of err without the operation and path that a *fs.PathError
// adds.
func pathErrorText(err error) string {
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return p.Err.Error()
	}
	return err.Error()
}

// changedSinceScan reports whether the file has been modified or deleted since listRegularFiles found it.
func (f inputFile) changedSinceScan() bool {
	info, err := os.Stat(f.path)
	return err != nil || info.Size() != f.size || !info.ModTime().Equal(f.modTime)
}

// hashFile returns the hex-encoded SHA-256 hash and the size of a file.
func hashFile(ctx context.Context, path string) (sum string, size int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return "", 0, err
	}
	defer f.Close()
	h := sha256.New()
	buf := make([]byte, 256<<10)
	for {
		n, err := f.Read(buf)
		_, _ = h.Write(buf[:n])
		size += int64(n)
		switch {
		case errors.Is(err, io.EOF):
			return hex.EncodeToString(h.Sum(nil)), size, nil
		case err != nil:
			return "", size, err
		case ctx.Err() != nil:
			return "", size, context.Cause(ctx)
		}
	}
}

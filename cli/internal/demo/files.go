package demo

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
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
	hitFileLimit bool
	// skipped counts the files that are too large or unreadable.
	skipped int
}

// listRegularFiles walks dir in lexical order and returns the regular files in it, stopping at the given
// limit. It skips subdirectories with an excluded name.
func listRegularFiles(dir string, excludedDirs []string, limit int) (*fileScanResult, error) {
	if limit < 1 {
		return nil, exit.Usagef("--max-files is %d; it must be at least 1", limit)
	}
	root, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	info, err := os.Stat(root)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return nil, exit.Failuref("", "%s is not a directory", root)
	}

	found := &fileScanResult{root: root}
	err = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		name, _ := filepath.Rel(root, path)
		switch {
		case err != nil:
			found.skipped++
			return nil //nolint:nilerr // an unreadable file is skipped
		case entry.IsDir() && path != root && slices.Contains(excludedDirs, entry.Name()):
			return fs.SkipDir
		case !entry.Type().IsRegular():
			return nil
		case len(found.files) == limit:
			found.hitFileLimit = true
			return fs.SkipAll
		}

		if info, err := entry.Info(); err == nil && canHash(path, info) {
			found.files = append(found.files, inputFile{
				path:    path,
				relPath: name,
				size:    info.Size(),
				modTime: info.ModTime(),
			})
		} else {
			found.skipped++
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}

// createSampleFiles creates dir and writes up to limit small files to it.
func createSampleFiles(dir string, limit int) (*fileScanResult, error) {
	const count = 100
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	for i := range min(count, limit) {
		name := fmt.Sprintf("sample-%03d.txt", i+1)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(name+"\n"), 0o600); err != nil {
			return nil, err
		}
	}
	return listRegularFiles(dir, nil, limit)
}

// changedSinceScan reports whether the file has been modified or deleted since listRegularFiles found it.
func (f inputFile) changedSinceScan() bool {
	info, err := os.Stat(f.path)
	return err != nil || info.Size() != f.size || !info.ModTime().Equal(f.modTime)
}

// hashFile returns the hex-encoded SHA-256 hash and the size of a file.
func hashFile(path string) (sum string, size int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return "", 0, err
	}
	defer f.Close()

	h := sha256.New()
	size, err = io.Copy(h, f)
	return hex.EncodeToString(h.Sum(nil)), size, err
}

// canHash reports whether a file is readable and small enough, and has a name that JSON can hold.
func canHash(path string, info fs.FileInfo) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	_ = f.Close()
	return info.Size() <= maxHashedFileBytes && utf8.ValidString(path)
}

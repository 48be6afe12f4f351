package atomicfs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// FileIdentityChecker detects that a path no longer refers to the file that a process is using. An
// open file can be deleted, moved or hidden by a mount. Writes and syncs still succeed in that
// case, but the process would not find the data after a restart.
//
// The zero value is ready to use, and a nil *FileIdentityChecker checks nothing. A
// FileIdentityChecker is safe for concurrent use and holds no file descriptors.
type FileIdentityChecker struct {
	mu               sync.Mutex
	filesByGroup     map[string][]trackedFile
	firstMismatchErr error
	checkedDir       fs.FileInfo // as of the last call to CheckIfChanged
}

type trackedFile struct {
	path         string
	originalInfo fs.FileInfo
}

// SetGroup starts tracking the files that are currently at the given paths. A group is a named set
// of tracked files, and each call replaces the group's previous files. Before you deliberately
// replace a file, stop tracking it by calling SetGroup with no paths.
func (c *FileIdentityChecker) SetGroup(group string, paths ...string) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.filesByGroup == nil {
		c.filesByGroup = map[string][]trackedFile{}
	}
	c.filesByGroup[group] = nil
	for _, path := range paths {
		info, _ := os.Stat(path) // ignore the error; Check reports a missing file later
		c.filesByGroup[group] = append(c.filesByGroup[group], trackedFile{path: path, originalInfo: info})
	}
}

// Check returns an error if a path no longer refers to the recorded file. All later calls return
// the same error. Call Check after syncing a write and before acknowledging it.
func (c *FileIdentityChecker) Check() error {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()

	for _, group := range c.filesByGroup {
		for _, file := range group {
			if c.firstMismatchErr == nil {
				c.firstMismatchErr = file.check()
			}
		}
	}
	return c.firstMismatchErr
}

// CheckIfChanged is a cheaper Check for a write to a file in dir. It examines the files only if dir
// was moved, replaced or modified since the previous call. Deleting or renaming a file modifies its
// directory.
func (c *FileIdentityChecker) CheckIfChanged(dir string) error {
	if c == nil {
		return nil
	}
	info, _ := os.Stat(dir) // after an error, Check reports the files

	c.mu.Lock()
	unchanged := os.SameFile(info, c.checkedDir) && info.ModTime().Equal(c.checkedDir.ModTime())
	err := c.firstMismatchErr
	c.checkedDir = info
	c.mu.Unlock()

	if unchanged && time.Since(info.ModTime()) > modTimeResolution {
		return err
	}
	return c.Check()
}

// modTimeResolution is how long after a change a further change may leave the same timestamp.
const modTimeResolution = time.Second

func (f trackedFile) check() error {
	info, err := os.Stat(f.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s was deleted or moved, or its volume was unmounted or hidden by another mount", f.path)
	case err != nil:
		return fmt.Errorf("a file is no longer accessible: %w", err)
	case !os.SameFile(info, f.originalInfo):
		return fmt.Errorf("%s was replaced by another file", f.path)
	}
	return nil
}

// Watch calls Check once a second and returns its first error, or nil when ctx is cancelled.
func (c *FileIdentityChecker) Watch(ctx context.Context) error {
	for ctxutil.Tick(ctx, time.Second) {
		if err := c.Check(); err != nil {
			return err
		}
	}
	return nil
}

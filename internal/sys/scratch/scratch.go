package scratch

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"runtime"

	"github.com/orrery-io/orrery/internal/shared/atomicfs"
)

// Each root directory holds a lock file and, after the lock is taken, the caller's directory.
const rootPattern, lockName, dirName = "orrery-scratch-*", "lock", "files"

// Dir creates an empty, private directory in $TMPDIR. The default is /var/tmp, because /tmp is often
// a small file system in memory. If the process is killed before it calls remove, a later call of
// Dir deletes the directory.
func Dir() (dir string, remove func(), err error) {
	parent := "/var/tmp"
	if runtime.GOOS == "windows" {
		parent = os.TempDir() // any user could create \var\tmp and read what it contains
	}
	root, err := os.MkdirTemp(cmp.Or(os.Getenv("TMPDIR"), parent), rootPattern)
	if err != nil {
		root, err = os.MkdirTemp("", rootPattern)
	}
	if err != nil {
		return "", nil, fmt.Errorf("cannot create a temporary directory (%w); set TMPDIR to a writable directory", err)
	}
	removeAbandoned(filepath.Dir(root))

	unlock, _ := atomicfs.TryLock(filepath.Join(root, lockName)) // the file system may not support locks
	dir = filepath.Join(root, dirName)
	remove = func() {
		if unlock != nil {
			unlock()
		}
		_ = os.RemoveAll(root)
	}

	if err := os.Mkdir(dir, 0o700); err != nil {
		remove()
		return "", nil, err
	}
	return dir, remove, nil
}

func removeAbandoned(parent string) {
	dirs, _ := filepath.Glob(filepath.Join(parent, rootPattern, dirName))
	for _, dir := range dirs {
		root := filepath.Dir(dir)
		if !ownedByUser(root) { // another user could have planted symbolic links
			continue
		}
		if unlock, _ := atomicfs.TryLock(filepath.Join(root, lockName)); unlock != nil {
			_ = os.RemoveAll(root)
			unlock()
		}
	}
}

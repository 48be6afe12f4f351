package atomicfs

import (
	"errors"
	"os"
	"path/filepath"
)

// GitignoreFile is the name of the file that IgnoreInGit writes.
const GitignoreFile = ".gitignore"

// IgnoreInGit makes Git ignore everything in dir, unless dir has its own .gitignore.
func IgnoreInGit(dir string) error {
	name := filepath.Join(dir, GitignoreFile)
	if _, err := os.Lstat(name); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return os.WriteFile(name, []byte("*\n"), 0o600)
}

// MkdirUnversioned is like MkdirAll for a directory of data or keys, and makes Git ignore it. It leaves a
// directory alone that already has files, because those may be the user's own.
func MkdirUnversioned(dir string) error {
	entries, _ := os.ReadDir(dir) // MkdirAll reports the errors that matter
	if err := MkdirAll(dir); err != nil || len(entries) > 0 {
		return err
	}
	return IgnoreInGit(dir)
}

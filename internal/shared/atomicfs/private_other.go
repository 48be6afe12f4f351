//go:build !windows

package atomicfs

import "os"

// ProtectDir does nothing, because each file's mode protects it.
func ProtectDir(string) error { return nil }

// Create creates a file that must not exist yet.
func Create(name string, mode os.FileMode) (*os.File, error) {
	return os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, mode)
}

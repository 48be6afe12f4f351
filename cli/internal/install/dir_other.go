//go:build !windows

package install

// ProtectDir does nothing, because each file's mode protects it.
func ProtectDir(string) error { return nil }

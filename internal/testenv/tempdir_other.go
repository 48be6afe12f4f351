//go:build !linux

package testenv

// KeepTempDirsInMemory does nothing on this system.
func KeepTempDirsInMemory() {}

//go:build !linux

package testenv

func isMemoryDirUsable() bool { return false }

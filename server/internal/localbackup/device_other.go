//go:build !unix

package localbackup

func sameFileSystem(_, _ string) bool { return false }

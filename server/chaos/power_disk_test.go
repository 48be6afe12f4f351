//go:build linux

package chaos

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// xfstests simulates power loss with the same ioctl. With either flag, it discards unsynced data.
const (
	ext4Shutdown       = 0x8004587d
	shutdownLogFlush   = 1 // first commit the file system's journal
	shutdownNoLogFlush = 2
)

// loseUnsyncedWrites cuts the power of a disk that no process is using, and mounts it again. If
// tear is not nil, it selects unsynced pages that survive.
func (d *nodeDisk) loseUnsyncedWrites(tear *rand.Rand) error {
	flag := uint32(shutdownNoLogFlush)
	if tear != nil {
		flag = shutdownLogFlush
		if err := d.walkFiles(func(path string, size int64) error { return flushRandomPages(path, size, tear) }); err != nil {
			return err
		}
	}
	canary := filepath.Join(d.mountDir, "canary")
	content := fmt.Append(nil, elapsedNanos())
	if err := os.WriteFile(canary, content, 0o600); err != nil {
		return err
	}
	if err := d.ioctl(ext4Shutdown, &flag); err != nil {
		return err
	}
	if err := d.remount(); err != nil {
		return err
	}
	if got, _ := os.ReadFile(canary); bytes.Equal(got, content) {
		return fmt.Errorf("control failed: the unsynced file %s survived a power cut", canary)
	}
	return os.RemoveAll(canary)
}

// walkFiles calls visit for each regular file on the disk.
func (d *nodeDisk) walkFiles(visit func(path string, size int64) error) error {
	return filepath.Walk(d.mountDir, func(path string, info fs.FileInfo, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // a running node deleted the file
			return nil
		}
		if err != nil || !info.Mode().IsRegular() {
			return err
		}
		return visit(path, info.Size())
	})
}

// flushRandomPages writes about half of a file's unsynced pages to the device.
func flushRandomPages(path string, size int64, r *rand.Rand) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	page := int64(os.Getpagesize())
	for offset := int64(0); offset < size; offset += page {
		if r.IntN(2) == 0 {
			continue
		}
		if err := unix.SyncFileRange(int(f.Fd()), offset, page, unix.SYNC_FILE_RANGE_WRITE); err != nil {
			return fmt.Errorf("flush %s: %w", path, err)
		}
	}
	return unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WAIT_AFTER)
}

// In these roles, the test binary executes a node with some of its system calls disabled. Direct
// writes reach a loop device immediately, so only buffered writes can reveal a missing sync.
const (
	bufferedRole = "buffered" // without direct I/O
	noSyncRole   = "nosync"   // without direct I/O and syncs
)

// filterRole returns the role in which a node starts, or "" to disable no system calls. Every third
// process of a node keeps direct I/O, because that is how nodes run in production.
func (c *cluster) filterRole(n *node) string {
	switch {
	case c.disableSyncs:
		return noSyncRole
	case c.cutsPower && n.startCount%3 != 0:
		return bufferedRole
	}
	return ""
}

// execFiltered replaces this process with a program. The system calls that the role disables
// succeed without doing anything. See seccomp(2).
func execFiltered(role string, argv []string) error {
	// These are offsets in seccomp_data on a little-endian machine.
	const (
		callNumber = 0
		secondArg  = 24
		thirdArg   = 32
	)
	load := func(offset uint32) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset}
	}
	skipUnless := func(value uint32, instructions uint8) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ, K: value, Jf: instructions}
	}
	ignore := unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO} // with errno 0
	filter := []unix.SockFilter{
		load(callNumber), skipUnless(unix.SYS_FCNTL, 5),
		load(secondArg), skipUnless(unix.F_SETFL, 3),
		load(thirdArg), skipUnless(unix.O_DIRECT, 1),
		ignore,
	}
	if role == noSyncRole {
		filter = append(filter, load(callNumber), skipUnless(unix.SYS_FSYNC, 1), ignore, skipUnless(unix.SYS_FDATASYNC, 1), ignore)
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	runtime.LockOSThread() // the filter belongs to this thread
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); errno != 0 {
		return fmt.Errorf("install a seccomp filter: %w", errno)
	}
	return unix.Exec(argv[0], argv, os.Environ())
}

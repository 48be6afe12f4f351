//go:build linux

package chaos

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// nodeDisk holds the data of one node. When the suite runs as root, it is a small ext4 file system
// in an image file. Otherwise it is a plain directory.
type nodeDisk struct {
	mountDir, ext4ImagePath string // ext4ImagePath is "" for a plain directory
	fillerFile              string
}

// diskSizeMiB is the size of a node's file system. The image file is sparse.
const diskSizeMiB = 1024

func newDisk(dir, name string) (*nodeDisk, error) {
	d := &nodeDisk{mountDir: filepath.Join(dir, name)}
	if err := os.MkdirAll(d.mountDir, 0o700); err != nil {
		return nil, err
	}
	if !inSandbox() {
		return d, nil
	}
	image := filepath.Join(dir, name+".img")
	if err := os.WriteFile(image, nil, 0o600); err != nil {
		return nil, err
	}
	if err := os.Truncate(image, diskSizeMiB<<20); err != nil {
		return nil, err
	}
	// Disable lazy initialization, which would keep writing to the disk in the background after it
	// is mounted.
	out, err := exec.Command("mkfs.ext4", "-q", "-F", "-E", "lazy_itable_init=0,lazy_journal_init=0", "-J", "size=16", image).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("mkfs.ext4: %w: %s", err, out)
	}
	d.ext4ImagePath = image
	d.fillerFile = filepath.Join(d.mountDir, "filler")
	return d, d.mount()
}

// hasOwnFilesystem reports whether the disk is a separate file system, which disk faults require.
func (d *nodeDisk) hasOwnFilesystem() bool { return d.ext4ImagePath != "" }

// mount disables the flushes with which ext4 would hide a missing sync.
func (d *nodeDisk) mount() error {
	if out, err := exec.Command("mount", "-o", "loop,noauto_da_alloc,commit=600", d.ext4ImagePath, d.mountDir).CombinedOutput(); err != nil {
		return fmt.Errorf("mount %s: %w: %s", d.ext4ImagePath, err, out)
	}
	return nil
}

func (d *nodeDisk) unmount() error {
	var err error
	for range 100 { // a killed process takes a moment to release its files
		if err = syscall.Unmount(d.mountDir, 0); err == nil {
			return nil
		}
		time.Sleep(50 * time.Millisecond)
	}
	return fmt.Errorf("unmount %s: %w", d.mountDir, err)
}

// These are file system ioctl requests.
const (
	fiFreeze = 0xc0045877
	fiThaw   = 0xc0045878
)

// checkBackedByImage returns an error unless f is on the disk's loop device. If the image were not
// mounted, an ioctl on f would freeze or shut down the host's file system.
func (d *nodeDisk) checkBackedByImage(f *os.File) error {
	var stat unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &stat); err != nil {
		return err
	}
	backing, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/loop/backing_file", unix.Major(stat.Dev), unix.Minor(stat.Dev)))
	if err != nil {
		return fmt.Errorf("%s is not on a loop device: %w", f.Name(), err)
	}
	image, err := filepath.EvalSymlinks(d.ext4ImagePath)
	if err != nil {
		return err
	}
	if string(backing) != image+"\n" {
		return fmt.Errorf("%s is backed by %q, not by %s", f.Name(), backing, image)
	}
	return nil
}

func TestIoctlRejectsHostFileSystem(t *testing.T) {
	const getBlockSize = 2 // FIGETBSZ, which is harmless
	d := &nodeDisk{mountDir: t.TempDir(), ext4ImagePath: os.Args[0]}
	if d.ioctl(getBlockSize, new(uint32)) == nil {
		t.Error("the ioctl reached a file system outside the disk's image")
	}
}

func (d *nodeDisk) ioctl(request uintptr, arg *uint32) error {
	f, err := os.Open(d.mountDir)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := d.checkBackedByImage(f); err != nil {
		return err
	}
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), request, uintptr(unsafe.Pointer(arg))); errno != 0 {
		return fmt.Errorf("ioctl %#x of %s: %w", request, d.mountDir, errno)
	}
	return nil
}

// freeze blocks all writes until thaw is called.
func (d *nodeDisk) freeze() error { return d.ioctl(fiFreeze, new(uint32)) }
func (d *nodeDisk) thaw() error   { return d.ioctl(fiThaw, new(uint32)) }

// remount syncs the file system, unless it was shut down, and mounts it again.
func (d *nodeDisk) remount() error {
	if err := d.unmount(); err != nil {
		return err
	}
	return d.mount()
}

// fill uses up all free space. The disk stays full until removeFiller is called.
func (d *nodeDisk) fill() error {
	f, err := os.Create(d.fillerFile)
	if err != nil {
		return err
	}
	defer f.Close()
	// Halve the chunk size whenever an allocation fails, to use up the remaining space.
	for chunkSize := int64(64 << 20); chunkSize >= 4096; {
		end, err := f.Seek(0, io.SeekEnd)
		if err != nil {
			return err
		}
		if err := syscall.Fallocate(int(f.Fd()), 0, end, chunkSize); err != nil {
			chunkSize /= 2
		}
	}
	return nil
}

func (d *nodeDisk) removeFiller() error { return os.Remove(d.fillerFile) }

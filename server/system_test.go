package server

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

const (
	sigstop = syscall.SIGSTOP
	sigcont = syscall.SIGCONT
)

// mountSmallDisk mounts an empty file system of the given size, until the test ends.
func mountSmallDisk(ctx context.Context, t *testing.T, dir, size string) error {
	t.Helper()
	if out, err := exec.CommandContext(ctx, "mount", "-t", "tmpfs", "-o", "size="+size, "tmpfs", dir).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	t.Cleanup(func() {
		// Unmount lazily. A process that a parallel test is starting holds copies of this process's
		// file descriptors until it calls exec, which keeps the mount busy.
		if out, err := exec.CommandContext(context.WithoutCancel(ctx), "umount", "--lazy", dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	})
	return nil
}

func growMount(ctx context.Context, dir, size string) error {
	if out, err := exec.CommandContext(ctx, "mount", "-o", "remount,size="+size, dir).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func containsAll(s string, words ...string) bool {
	for _, w := range words {
		if !strings.Contains(s, w) {
			return false
		}
	}
	return true
}

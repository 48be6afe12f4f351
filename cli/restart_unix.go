//go:build unix

package cli

import (
	"os"
	"os/exec"
	"syscall"
)

// reexec replaces this process with the executable that is now on disk, using the same arguments
// and environment.
func reexec() error {
	path, err := exec.LookPath(os.Args[0])
	if err != nil {
		path, err = os.Executable()
		if err != nil {
			return err
		}
	}
	return syscall.Exec(path, os.Args, os.Environ())
}

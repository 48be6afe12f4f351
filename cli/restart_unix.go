//go:build unix

package cli

import (
	"os"
	"os/exec"
	"syscall"
)

// reexec puts the program, as it is on disk by now, into the place of this process.
func reexec() error {
	path, err := exec.LookPath(os.Args[0])
	if err != nil {
		if path, err = os.Executable(); err != nil {
			return err
		}
	}
	return syscall.Exec(path, os.Args, os.Environ())
}

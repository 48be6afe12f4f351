//go:build unix

package updater

import (
	"os"
	"syscall"
)

// newProcessGroup keeps what is sent to the updater's process group, such as Ctrl-C, from the child.
func newProcessGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func closeOnExec(fd int) { syscall.CloseOnExec(fd) }

// kill ends a child with its process group.
func kill(p *os.Process) { _ = syscall.Kill(-p.Pid, syscall.SIGKILL) }

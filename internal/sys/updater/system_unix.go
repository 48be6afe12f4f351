//go:build unix

package updater

import (
	"os"
	"syscall"
)

// newProcessGroup isolates the child from signals sent to the updater's process group, such as
// Ctrl-C.
func newProcessGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func closeOnExec(fd int) { syscall.CloseOnExec(fd) }

// kill sends SIGKILL to the child's process group.
func kill(p *os.Process) { _ = syscall.Kill(-p.Pid, syscall.SIGKILL) }

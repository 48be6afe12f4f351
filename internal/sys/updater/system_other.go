//go:build !unix

package updater

import (
	"os"
	"syscall"
)

func newProcessGroup() *syscall.SysProcAttr { return nil }

func closeOnExec(int) {}

func kill(p *os.Process) { _ = p.Kill() }

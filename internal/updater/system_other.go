//go:build !unix

package updater

import (
	"os"
	"syscall"
)

func apart() *syscall.SysProcAttr { return nil }

func closeOnExec(int) {}

func kill(p *os.Process) { _ = p.Kill() }

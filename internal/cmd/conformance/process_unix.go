//go:build unix

package main

import "syscall"

func (p osProcess) startInGroup() error {
	p.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return p.Start()
}

func (p osProcess) suspendGroup() error { return p.signalGroup(syscall.SIGSTOP) }
func (p osProcess) resumeGroup() error  { return p.signalGroup(syscall.SIGCONT) }
func (p osProcess) killGroup() error    { return p.signalGroup(syscall.SIGKILL) }

// signalGroup sends a signal to the agent's whole process group.
func (p osProcess) signalGroup(s syscall.Signal) error {
	return syscall.Kill(-p.Process.Pid, s)
}

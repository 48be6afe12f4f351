//go:build unix

package conformance

import "syscall"

func (p *agentProcess) startInGroup() error {
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return p.cmd.Start()
}

func (p *agentProcess) suspendGroup() error { return p.signalGroup(syscall.SIGSTOP) }
func (p *agentProcess) resumeGroup() error  { return p.signalGroup(syscall.SIGCONT) }
func (p *agentProcess) killGroup() error    { return p.signalGroup(syscall.SIGKILL) }

// signalGroup sends a signal to the agent's whole process group.
func (p *agentProcess) signalGroup(s syscall.Signal) error {
	return syscall.Kill(-p.cmd.Process.Pid, s)
}

package processtest

import (
	"os"
	"os/exec"
	"time"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// Process is a child process that has been started. Its methods are safe for concurrent use.
type Process struct {
	// Exited is closed when the process has exited.
	Exited <-chan struct{}
	// ExitErr is the result of exec.Cmd.Wait. Read it only after Exited is closed.
	ExitErr error

	cmd *exec.Cmd
}

// Start starts cmd and watches it, as described for [Watch].
func Start(cmd *exec.Cmd, cleanup func()) (*Process, error) {
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return Watch(cmd, cleanup), nil
}

// Watch starts a goroutine that waits for cmd to exit. The caller must already have started cmd. If
// cleanup is not nil, it is called after the process has exited and before Exited is closed.
func Watch(cmd *exec.Cmd, cleanup func()) *Process {
	exited := make(chan struct{})
	p := &Process{Exited: exited, cmd: cmd}
	go func() {
		defer close(exited)
		p.ExitErr = cmd.Wait()
		if cleanup != nil {
			cleanup()
		}
	}()
	return p
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Alive reports whether the process is still running.
func (p *Process) Alive() bool {
	return !chanutil.IsClosed(p.Exited)
}

// Signal sends a signal. It returns an error if the process has exited.
func (p *Process) Signal(sig os.Signal) error { return p.cmd.Process.Signal(sig) }

// WaitExit waits up to timeout for the process to exit, and reports whether it did.
func (p *Process) WaitExit(timeout time.Duration) bool {
	chanutil.WaitTimeout(p.Exited, timeout)
	return !p.Alive()
}

// Kill sends SIGKILL and waits until the process has exited. It may be called more than once.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill() // fails only if the process has exited
	<-p.Exited
}

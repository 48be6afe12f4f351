//go:build !unix

package supervise

import (
	"errors"
	"os/exec"
	"time"
)

// ProcessTitle is the name of supervisors, where there are any.
const ProcessTitle = "orrery-exec"

// Main returns at once: there are no supervisors here.
func Main() {}

// Ready reports that there is nothing to prepare.
func Ready() bool { return true }

// HideProcess is not possible here.
func HideProcess(...string) error { return nil }

// Now is the wall clock.
func Now() Time { return Time(time.Now().UnixNano()) }

// Pool runs commands. The zero value is ready.
type Pool struct{}

// Run runs a command until its own process has ended; others that it starts are not
// known here.
func (p *Pool) Run(c *Command, lifetime Lifetime) (Exit, error) {
	if c.User != nil || len(c.Limits) > 0 {
		return Exit{}, errors.New("commands can have neither another user nor limits on this system")
	}
	cmd := &exec.Cmd{Path: c.Path, Args: c.Argv, Env: c.Env, Dir: c.Dir, Stdout: c.Stdout, Stderr: c.Stderr}
	if c.Stdin != nil {
		cmd.Stdin = c.Stdin
	}
	deadline, deadlineChanged := lifetime.Deadline()
	if err := cmd.Start(); err != nil {
		return Exit{}, err
	}
	lifetime.OnStarted()
	exited := make(chan struct{})
	go func() {
		_ = cmd.Wait()
		close(exited)
	}()
	var late, stopRequested bool
	for stop := lifetime.Stop; ; {
		timer := time.NewTimer(time.Duration(deadline - Now()))
		select {
		case <-deadlineChanged:
			deadline, deadlineChanged = lifetime.Deadline()
		case <-stop: // there is no way to ask it
			stop, stopRequested = nil, true
			_ = cmd.Process.Kill()
		case <-timer.C:
			late = true
			_ = cmd.Process.Kill()
			<-exited
			return Exit{Code: cmd.ProcessState.ExitCode(), DeadlineExceeded: late, Stopped: stopRequested}, nil
		case <-exited:
			timer.Stop()
			return Exit{Code: cmd.ProcessState.ExitCode(), DeadlineExceeded: late, Stopped: stopRequested}, nil
		}
		timer.Stop()
	}
}

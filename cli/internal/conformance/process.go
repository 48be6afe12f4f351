package conformance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"
)

// agentProcess is the agent's program.
type agentProcess struct {
	cmd        *exec.Cmd
	outputTail *tailBuffer
	// exited is closed after the process has exited and exitErr has been set.
	exited  chan struct{}
	exitErr error
}

// startProcess starts the program in a process group of its own, so that what it starts
// ends with it.
func startProcess(ctx context.Context, command []string, env ...string) (*agentProcess, error) {
	p := &agentProcess{outputTail: new(tailBuffer), exited: make(chan struct{})}
	p.cmd = exec.CommandContext(context.WithoutCancel(ctx), command[0], command[1:]...)
	p.cmd.Env = append(os.Environ(), env...)
	p.cmd.Stdout, p.cmd.Stderr = p.outputTail, p.outputTail
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	p.cmd.WaitDelay = time.Second
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the agent: %w", err)
	}
	go func() {
		p.exitErr = p.cmd.Wait()
		close(p.exited)
	}()
	return p, nil
}

// signal sends a signal to the program alone.
func (p *agentProcess) signal(s syscall.Signal) error { return p.cmd.Process.Signal(s) }

// signalGroup sends a signal to the program and everything that it has started.
func (p *agentProcess) signalGroup(s syscall.Signal) error {
	return syscall.Kill(-p.cmd.Process.Pid, s)
}

// processStopGracePeriod is how long an agent has to end when its case is over.
const processStopGracePeriod = 500 * time.Millisecond

// stop ends the program, politely at first.
func (p *agentProcess) stop() {
	_ = p.signalGroup(syscall.SIGCONT)
	_ = p.signal(syscall.SIGTERM)
	select {
	case <-p.exited:
	case <-time.After(processStopGracePeriod):
	}
	_ = p.signalGroup(syscall.SIGKILL)
	<-p.exited
}

// exitDescription says in words how the program has ended.
func (p *agentProcess) exitDescription() string {
	text := "the program has ended well"
	if p.exitErr != nil {
		text = "the program has ended: " + p.exitErr.Error()
	}
	if last := p.outputTail.String(); last != "" && !errors.Is(p.exitErr, exec.ErrWaitDelay) {
		text += "; it said: " + last
	}
	return text
}

// tailBuffer keeps the end of what a program prints.
type tailBuffer struct {
	mu  sync.Mutex
	buf []byte
}

const maxTailBytes = 2000

// Write implements io.Writer.
func (t *tailBuffer) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf = append(t.buf, b...)
	if n := len(t.buf) - maxTailBytes; n > 0 {
		t.buf = append(t.buf[:0], t.buf[n:]...)
	}
	return len(b), nil
}

// String returns what was kept.
func (t *tailBuffer) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return strings.TrimSpace(strings.ToValidUTF8(string(t.buf), ""))
}

package main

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

	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// agentProcess is the running process of the agent under test.
type agentProcess struct {
	processControl
	outputTail *tailBuffer
	// exited is closed after the process has exited and exitErr has been set.
	exited  chan struct{}
	exitErr error
}

// processControl sends signals to the agent.
type processControl interface {
	// signal sends a signal to the agent's main process only.
	signal(s syscall.Signal) error
	suspendGroup() error
	resumeGroup() error
	killGroup() error
}

// osProcess implements processControl for a real process.
type osProcess struct{ *exec.Cmd }

// startProcess starts the agent in a new process group. Killing that group then also kills any
// child processes of the agent.
func startProcess(ctx context.Context, command, env []string) (*agentProcess, error) {
	cmd := osProcess{exec.CommandContext(context.WithoutCancel(ctx), command[0], command[1:]...)}
	p := &agentProcess{processControl: cmd, outputTail: new(tailBuffer), exited: make(chan struct{})}
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = p.outputTail, p.outputTail
	cmd.WaitDelay = time.Second
	if err := cmd.startInGroup(); err != nil {
		return nil, fmt.Errorf("start the agent: %w", err)
	}

	go func() {
		p.exitErr = cmd.Wait()
		close(p.exited)
	}()
	return p, nil
}

func (p osProcess) signal(s syscall.Signal) error { return p.Process.Signal(s) }

// processStopGracePeriod is how long the agent has to exit after its case has finished.
const processStopGracePeriod = 500 * time.Millisecond

// stop sends SIGTERM to the agent and kills its process group after the grace period.
func (p *agentProcess) stop() {
	_ = p.resumeGroup()
	_ = p.signal(syscall.SIGTERM)
	chanutil.WaitTimeout(p.exited, processStopGracePeriod)
	_ = p.killGroup()
	<-p.exited
}

// exitDescription describes the agent's exit status and last output, for use in a Violation.
func (p *agentProcess) exitDescription() string {
	text := "an exit with status 0"
	if p.exitErr != nil {
		text = "an abnormal exit (" + p.exitErr.Error() + ")"
	}
	if last := p.outputTail.String(); last != "" && !errors.Is(p.exitErr, exec.ErrWaitDelay) {
		text += "; last output: " + last
	}
	return text
}

// tailBuffer is a writer that retains only the last maxTailBytes bytes.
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

// String returns the retained output as valid UTF-8.
func (t *tailBuffer) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return strings.TrimSpace(strings.ToValidUTF8(string(t.buf), ""))
}

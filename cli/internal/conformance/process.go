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

// process is the agent's program.
type process struct {
	cmd    *exec.Cmd
	output *tail
	// ended is closed when the program has; err is how.
	ended chan struct{}
	err   error
}

// startProcess starts the program in a process group of its own, so that what it starts
// ends with it.
func startProcess(ctx context.Context, command []string, env ...string) (*process, error) {
	p := &process{output: new(tail), ended: make(chan struct{})}
	p.cmd = exec.CommandContext(context.WithoutCancel(ctx), command[0], command[1:]...)
	p.cmd.Env = append(os.Environ(), env...)
	p.cmd.Stdout, p.cmd.Stderr = p.output, p.output
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	p.cmd.WaitDelay = time.Second
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the agent: %w", err)
	}
	go func() {
		p.err = p.cmd.Wait()
		close(p.ended)
	}()
	return p, nil
}

// signal sends a signal to the program alone.
func (p *process) signal(s syscall.Signal) error { return p.cmd.Process.Signal(s) }

// all sends a signal to the program and everything that it has started.
func (p *process) all(s syscall.Signal) error { return syscall.Kill(-p.cmd.Process.Pid, s) }

// endGrace is how long an agent has to end when its case is over.
const endGrace = 500 * time.Millisecond

// end ends the program, politely at first.
func (p *process) end() {
	_ = p.all(syscall.SIGCONT)
	_ = p.signal(syscall.SIGTERM)
	select {
	case <-p.ended:
	case <-time.After(endGrace):
	}
	_ = p.all(syscall.SIGKILL)
	<-p.ended
}

// how says in words how the program has ended.
func (p *process) how() string {
	text := "the program has ended well"
	if p.err != nil {
		text = "the program has ended: " + p.err.Error()
	}
	if last := p.output.String(); last != "" && !errors.Is(p.err, exec.ErrWaitDelay) {
		text += "; it said: " + last
	}
	return text
}

// tail keeps the end of what a program prints.
type tail struct {
	mu  sync.Mutex
	buf []byte
}

const maxTail = 2000

// Write implements io.Writer.
func (t *tail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf = append(t.buf, b...)
	if n := len(t.buf) - maxTail; n > 0 {
		t.buf = append(t.buf[:0], t.buf[n:]...)
	}
	return len(b), nil
}

// String returns what was kept.
func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return strings.TrimSpace(strings.ToValidUTF8(string(t.buf), ""))
}

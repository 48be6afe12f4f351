package builtin

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/internal/sys/supervise"
)

// stdioPipes holds the pipes for a program's standard streams.
type stdioPipes struct {
	// The program uses childEnds, and the agent uses parentEnds. Both start with stdout and stderr, in that order.
	childEnds, parentEnds []*os.File
	// outputDrained is closed when all of the program's output has been read.
	outputDrained chan struct{}
	// outputAbandoned is set if the agent stopped reading while a process still had the output open.
	outputAbandoned atomic.Bool
}

// newStdioPipes creates the pipes for the stdout and stderr of cmd.
func newStdioPipes(cmd *supervise.Command) (*stdioPipes, error) {
	pipes := &stdioPipes{outputDrained: make(chan struct{})}
	for range 2 {
		r, w, err := os.Pipe()
		if err != nil {
			pipes.closeAll()
			return nil, err
		}
		pipes.childEnds = append(pipes.childEnds, w)
		pipes.parentEnds = append(pipes.parentEnds, r)
	}
	cmd.Stdout, cmd.Stderr = pipes.childEnds[0], pipes.childEnds[1]
	return pipes, nil
}

// connectStdio connects the standard streams of cmd to stdin, stdout and stderr through pipes, and
// starts copying data. stdin may be nil. Call drainAndClose to stop the copying.
func connectStdio(cmd *supervise.Command, stdin io.Reader, stdout, stderr io.Writer) (*stdioPipes, error) {
	pipes, err := newStdioPipes(cmd)
	if err != nil {
		return nil, err
	}
	stdoutPipe, stderrPipe := pipes.parentEnds[0], pipes.parentEnds[1]

	if stdin != nil {
		r, w, err := os.Pipe()
		if err != nil {
			pipes.closeAll()
			return nil, err
		}
		pipes.childEnds = append(pipes.childEnds, r)
		pipes.parentEnds = append(pipes.parentEnds, w)
		cmd.Stdin = r
		go func() {
			// After an error, the pipe stays open until the program has been stopped. Otherwise the
			// program would take the partial input to be complete.
			if _, err := io.Copy(w, stdin); err == nil {
				_ = w.Close()
			}
		}()
	}

	if cmd.User != nil {
		// On Linux, only a pipe's owner can reopen it through a path such as /dev/stderr. If the owner
		// cannot be changed, the inherited descriptors still work.
		for _, end := range pipes.childEnds {
			_ = end.Chown(int(cmd.User.UID), int(cmd.User.GID))
		}
	}

	var reading sync.WaitGroup
	read := func(w io.Writer, pipe *os.File) {
		if !copyOutput(w, pipe) {
			pipes.outputAbandoned.Store(true)
		}
	}
	reading.Go(func() { read(stdout, stdoutPipe) })
	reading.Go(func() { read(stderr, stderrPipe) })
	go func() {
		reading.Wait()
		close(pipes.outputDrained)
	}()
	return pipes, nil
}

// maxPipeBytes is the largest expected capacity of a pipe.
const maxPipeBytes = 1 << 20

// copyOutput copies data from the pipe to w until it reaches EOF or the pipe's deadline passes. It reports
// whether it reached EOF.
//
// When the deadline passes, copyOutput also copies whatever is left in the pipe's buffer. That data
// would otherwise be lost when w is slow, because the program can exit before all of its output has
// been read.
func copyOutput(w io.Writer, pipe *os.File) (isComplete bool) {
	if _, err := io.Copy(w, pipe); !errors.Is(err, os.ErrDeadlineExceeded) {
		return err == nil
	}
	_ = pipe.SetDeadline(time.Now().Add(time.Second))
	rest, err := io.ReadAll(io.LimitReader(pipe, maxPipeBytes+1))
	_, _ = w.Write(rest)
	return err == nil && len(rest) <= maxPipeBytes
}

// closeChildEnds closes the agent's copies of the pipe ends that the program uses.
func (p *stdioPipes) closeChildEnds() {
	for _, f := range p.childEnds {
		_ = f.Close()
	}
}

// drainAndClose waits for the remaining output and closes the pipes. It waits for EOF only until
// the timeout, because EOF never arrives while an unrelated process holds a pipe open.
func (p *stdioPipes) drainAndClose(timeout time.Duration) {
	p.closeChildEnds()

	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-p.outputDrained:
	case <-timer.C:
	}

	// Interrupt any copying that is still running. If a pipe does not support deadlines, closing it is the only way.
	for _, f := range p.parentEnds {
		if f.SetDeadline(time.Now()) != nil {
			_ = f.Close()
		}
	}
	<-p.outputDrained
	p.closeAll()
}

// detach describes how the supervisor takes over the stdout and stderr pipes, so that background processes
// can keep writing after the agent has stopped reading.
func (p *stdioPipes) detach() *supervise.Detach {
	return &supervise.Detach{Output: p.parentEnds[:2], StopReading: func() { p.drainAndClose(0) }}
}

func (p *stdioPipes) closeAll() {
	for _, f := range append(p.childEnds, p.parentEnds...) {
		_ = f.Close()
	}
}

// describeExit formats a program's exit status or terminating signal.
func describeExit(e supervise.Exit) string {
	if e.Signal != 0 {
		return fmt.Sprintf("terminated by signal %d (%s)", e.Signal, syscall.Signal(e.Signal))
	}
	return fmt.Sprintf("exit status %d", e.Code)
}

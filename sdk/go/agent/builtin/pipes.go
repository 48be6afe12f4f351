package builtin

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/internal/supervise"
)

// stdioPipes connect a program with the agent.
type stdioPipes struct {
	childEnds, parentEnds []*os.File
	// outputDrained is closed when the program's output has ended.
	outputDrained chan struct{}
}

// connectStdio connects cmd to stdin, unless that is nil, and to stdout and stderr, and starts
// copying. drainAndClose stops the copying.
func connectStdio(cmd *supervise.Command, stdin io.Reader, stdout, stderr io.Writer) (*stdioPipes, error) {
	p := &stdioPipes{outputDrained: make(chan struct{})}
	out, err := p.newOutputPipe()
	if err != nil {
		return nil, err
	}
	errs, err := p.newOutputPipe()
	if err != nil {
		return nil, err
	}
	cmd.Stdout, cmd.Stderr = p.childEnds[0], p.childEnds[1]
	if stdin != nil {
		r, w, err := os.Pipe()
		if err != nil {
			p.closeAll()
			return nil, err
		}
		p.childEnds, p.parentEnds = append(p.childEnds, r), append(p.parentEnds, w)
		cmd.Stdin = r
		go func() {
			_, _ = io.Copy(w, stdin) // a program need not read it
			_ = w.Close()
		}()
	}
	var reading sync.WaitGroup
	reading.Go(func() { copyOutput(stdout, out) })
	reading.Go(func() { copyOutput(stderr, errs) })
	go func() {
		reading.Wait()
		close(p.outputDrained)
	}()
	return p, nil
}

// maxPipeBytes is how many bytes a pipe can hold.
const maxPipeBytes = 1 << 20

// copyOutput copies until the pipe ends, or its deadline. What is in it then is still passed on:
// the program may have ended long ago, while w was slow.
func copyOutput(w io.Writer, pipe *os.File) {
	if _, err := io.Copy(w, pipe); !errors.Is(err, os.ErrDeadlineExceeded) {
		return
	}
	_ = pipe.SetDeadline(time.Now().Add(time.Second))
	rest, _ := io.ReadAll(io.LimitReader(pipe, maxPipeBytes))
	_, _ = w.Write(rest)
}

// newOutputPipe makes a pipe from the program, and returns our end.
func (p *stdioPipes) newOutputPipe() (*os.File, error) {
	r, w, err := os.Pipe()
	if err != nil {
		p.closeAll()
		return nil, err
	}
	p.childEnds, p.parentEnds = append(p.childEnds, w), append(p.parentEnds, r)
	return r, nil
}

// closeChildEnds closes what only the program needs.
func (p *stdioPipes) closeChildEnds() {
	for _, f := range p.childEnds {
		_ = f.Close()
	}
}

// drainAndClose waits for the remaining output and closes the pipes. It waits at most timeout,
// because a process other than the program's children may keep them open.
func (p *stdioPipes) drainAndClose(timeout time.Duration) {
	p.closeChildEnds()
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-p.outputDrained:
	case <-timer.C:
	}
	for _, f := range p.parentEnds {
		if f.SetDeadline(time.Now()) != nil {
			_ = f.Close()
		}
	}
	<-p.outputDrained
	p.closeAll()
}

func (p *stdioPipes) closeAll() {
	for _, f := range append(p.childEnds, p.parentEnds...) {
		_ = f.Close()
	}
}

// describeExit says in words how a program ended.
func describeExit(e supervise.Exit) string {
	if e.Signal != 0 {
		return fmt.Sprintf("ended by signal %d (%s)", e.Signal, syscall.Signal(e.Signal))
	}
	return fmt.Sprintf("exit status %d", e.Code)
}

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

// pipes connect a program with the agent.
type pipes struct {
	theirs, ours []*os.File
	// drained is closed when the program's output has ended.
	drained chan struct{}
}

// connect gives cmd its input, unless that is nil, and its output, and starts to read and to
// write. close ends that.
func connect(cmd *supervise.Command, stdin io.Reader, stdout, stderr io.Writer) (*pipes, error) {
	p := &pipes{drained: make(chan struct{})}
	out, err := p.reader()
	if err != nil {
		return nil, err
	}
	errs, err := p.reader()
	if err != nil {
		return nil, err
	}
	cmd.Stdout, cmd.Stderr = p.theirs[0], p.theirs[1]
	if stdin != nil {
		r, w, err := os.Pipe()
		if err != nil {
			p.closeAll()
			return nil, err
		}
		p.theirs, p.ours = append(p.theirs, r), append(p.ours, w)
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
		close(p.drained)
	}()
	return p, nil
}

// maxPipe is how many bytes a pipe can hold.
const maxPipe = 1 << 20

// copyOutput copies until the pipe ends, or its deadline. What is in it then is still passed on:
// the program may have ended long ago, while w was slow.
func copyOutput(w io.Writer, pipe *os.File) {
	if _, err := io.Copy(w, pipe); !errors.Is(err, os.ErrDeadlineExceeded) {
		return
	}
	_ = pipe.SetDeadline(time.Now().Add(time.Second))
	rest, _ := io.ReadAll(io.LimitReader(pipe, maxPipe))
	_, _ = w.Write(rest)
}

// reader makes a pipe from the program, and returns our end.
func (p *pipes) reader() (*os.File, error) {
	r, w, err := os.Pipe()
	if err != nil {
		p.closeAll()
		return nil, err
	}
	p.theirs, p.ours = append(p.theirs, w), append(p.ours, r)
	return r, nil
}

// handedOver closes what only the program needs.
func (p *pipes) handedOver() {
	for _, f := range p.theirs {
		_ = f.Close()
	}
}

// close waits for the rest of the output, and closes the pipes. Somebody who is no
// child of the program may hold them: that is waited for no longer than most.
func (p *pipes) close(most time.Duration) {
	p.handedOver()
	timer := time.NewTimer(most)
	defer timer.Stop()
	select {
	case <-p.drained:
	case <-timer.C:
	}
	for _, f := range p.ours {
		if f.SetDeadline(time.Now()) != nil {
			_ = f.Close()
		}
	}
	<-p.drained
	p.closeAll()
}

func (p *pipes) closeAll() {
	for _, f := range append(p.theirs, p.ours...) {
		_ = f.Close()
	}
}

// ending says in words how a program ended.
func ending(e supervise.Exit) string {
	if e.Signal != 0 {
		return fmt.Sprintf("ended by signal %d (%s)", e.Signal, syscall.Signal(e.Signal))
	}
	return fmt.Sprintf("exit status %d", e.Code)
}

package agentconn

import (
	"context"
	"io"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// CallRequest is what agents are asked together.
type CallRequest struct {
	Agents []*job.Agent
	Call   wire.Call
	// Input is what the caller goes on sending; nil is nothing.
	Input *CallInput
}

// CallInput is what a caller sends while agents answer. Each of its readers gets all of it, at the
// pace of the slowest: at most callWindowBytes bytes, apart from the last chunk, wait in it.
type CallInput struct {
	mu sync.Mutex
	// chunks are those that not every reader has had; before them there were so many.
	chunks     []wire.Chunk
	firstIndex int
	size       int64
	// readers are those that have not left, with the number of the next chunk for each.
	readers     map[*CallInputReader]int
	readStarted bool // somebody has read, or tried to
	ended       bool
	// changed is closed and replaced whenever one of the others has changed.
	changed chan struct{}
}

// NewCallInput returns an Input that is filled with Put and ended with End.
func NewCallInput() *CallInput {
	return &CallInput{readers: make(map[*CallInputReader]int), changed: make(chan struct{})}
}

// WaitForReader waits until somebody reads. The error is the cause of ctx's end.
func (in *CallInput) WaitForReader(ctx context.Context) error {
	for {
		in.mu.Lock()
		wanted, changed := in.readStarted, in.changed
		in.mu.Unlock()
		if wanted {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Put adds a chunk, which belongs to the readers from now on, once there is room for it. The
// error is the cause of ctx's end.
func (in *CallInput) Put(ctx context.Context, c wire.Chunk) error {
	for {
		in.mu.Lock()
		if in.size < callWindowBytes {
			in.chunks = append(in.chunks, c)
			in.size += c.CreditCost()
			in.signal()
			in.mu.Unlock()
			return nil
		}
		changed := in.changed
		in.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// End says that this was all.
func (in *CallInput) End() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.ended = true
	in.signal()
}

// signal wakes all who wait; in.mu is held.
func (in *CallInput) signal() {
	close(in.changed)
	in.changed = make(chan struct{})
}

// NewReader returns a new reader, which gets what no reader before it has taken. Those that are to
// have the same are made before the first of them reads. It is closed by who uses it.
func (in *CallInput) NewReader() *CallInputReader {
	in.mu.Lock()
	defer in.mu.Unlock()
	r := &CallInputReader{in: in}
	in.readers[r] = in.firstIndex
	return r
}

// CallInputReader reads an Input. It belongs to one goroutine, but for Close.
type CallInputReader struct{ in *CallInput }

// Next returns the next chunk, io.EOF after the last, the cause of ctx's end, or
// job.ErrClosed.
func (r *CallInputReader) Next(ctx context.Context) (wire.Chunk, error) {
	in := r.in
	for {
		in.mu.Lock()
		if !in.readStarted {
			in.readStarted = true
			in.signal()
		}
		next, open := in.readers[r]
		if !open {
			in.mu.Unlock()
			return wire.Chunk{}, job.ErrClosed
		}
		if i := next - in.firstIndex; i < len(in.chunks) {
			c := in.chunks[i]
			in.readers[r] = next + 1
			in.trim()
			in.mu.Unlock()
			return c, nil
		}
		ended, changed := in.ended, in.changed
		in.mu.Unlock()
		if ended {
			return wire.Chunk{}, io.EOF
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return wire.Chunk{}, context.Cause(ctx)
		}
	}
}

// Close means that the reader wants nothing more: the others don't wait for it.
func (r *CallInputReader) Close() {
	r.in.mu.Lock()
	defer r.in.mu.Unlock()
	delete(r.in.readers, r)
	r.in.trim()
}

// trim forgets what every reader has had. While there is none it keeps everything, for one that
// comes; in.mu is held.
func (in *CallInput) trim() {
	least := in.firstIndex + len(in.chunks)
	for _, next := range in.readers {
		least = min(least, next)
	}
	n := least - in.firstIndex
	if n == 0 || len(in.readers) == 0 {
		return
	}
	for i := range in.chunks[:n] {
		in.size -= in.chunks[i].CreditCost()
	}
	clear(in.chunks[:n])
	if in.chunks = in.chunks[n:]; len(in.chunks) == 0 {
		in.chunks = nil
	}
	in.firstIndex = least
	in.signal()
}

// SendInput passes on to the handler what r reads, as fast as the handler takes it, until that was
// all, the handler has answered, or ctx ends. Nothing is read for a handler that wants nothing.
func (x *ActiveCall) SendInput(ctx context.Context, r *CallInputReader) {
	for x.waitForInputCredit(ctx) {
		c, err := r.Next(ctx)
		if err == io.EOF { //nolint:errorlint // Next returns io.EOF itself
			c.End = true
		} else if err != nil {
			return
		}
		x.mu.Lock()
		x.inputCredit -= c.CreditCost()
		over := x.finished
		x.mu.Unlock()
		if over {
			return
		}
		c.Call = x.id
		x.session.deliver([]wire.Message{{Chunk: &c}})
		if c.End {
			return
		}
	}
}

// waitForInputCredit waits until the agent has given credit, and reports whether it still matters.
func (x *ActiveCall) waitForInputCredit(ctx context.Context) bool {
	for {
		x.mu.Lock()
		over, credit := x.finished, x.inputCredit > 0
		x.mu.Unlock()
		if over || credit {
			return !over
		}
		select {
		case <-x.creditAvailable:
		case <-ctx.Done():
			return false
		}
	}
}

// addInputCredit takes credit that the agent gives for the caller's input; x.mu is held.
func (x *ActiveCall) addInputCredit(c *wire.Credit) {
	x.inputCredit = min(x.inputCredit+min(max(c.Bytes, 0), callWindowBytes), callWindowBytes)
	select {
	case x.creditAvailable <- struct{}{}:
	default:
	}
}

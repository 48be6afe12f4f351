package agentconn

import (
	"context"
	"io"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// Request is what agents are asked together.
type Request struct {
	To   []*job.Agent
	Call wire.Call
	// Input is what the caller goes on sending; nil is nothing.
	Input *Input
}

// Input is what a caller sends while agents answer. Each of its readers gets all of it, at the
// pace of the slowest: at most callWindow bytes, apart from the last chunk, wait in it.
type Input struct {
	mu sync.Mutex
	// chunks are those that not every reader has had; before them there were so many.
	chunks []wire.Chunk
	before int
	size   int64
	// readers are those that have not left, with the number of the next chunk for each.
	readers map[*InputReader]int
	wanted  bool // somebody has read, or tried to
	ended   bool
	// changed is closed and replaced whenever one of the others has changed.
	changed chan struct{}
}

// NewInput returns an Input that is filled with Put and ended with End.
func NewInput() *Input {
	return &Input{readers: make(map[*InputReader]int), changed: make(chan struct{})}
}

// Wanted waits until somebody reads. The error is the cause of ctx's end.
func (in *Input) Wanted(ctx context.Context) error {
	for {
		in.mu.Lock()
		wanted, changed := in.wanted, in.changed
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
func (in *Input) Put(ctx context.Context, c wire.Chunk) error {
	for {
		in.mu.Lock()
		if in.size < callWindow {
			in.chunks = append(in.chunks, c)
			in.size += c.Cost()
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
func (in *Input) End() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.ended = true
	in.signal()
}

// signal wakes all who wait; in.mu is held.
func (in *Input) signal() {
	close(in.changed)
	in.changed = make(chan struct{})
}

// Reader returns a new reader, which gets what no reader before it has taken. Those that are to
// have the same are made before the first of them reads. It is closed by who uses it.
func (in *Input) Reader() *InputReader {
	in.mu.Lock()
	defer in.mu.Unlock()
	r := &InputReader{in: in}
	in.readers[r] = in.before
	return r
}

// InputReader reads an Input. It belongs to one goroutine, but for Close.
type InputReader struct{ in *Input }

// Next returns the next chunk, io.EOF after the last, the cause of ctx's end, or
// job.ErrClosed.
func (r *InputReader) Next(ctx context.Context) (wire.Chunk, error) {
	in := r.in
	for {
		in.mu.Lock()
		if !in.wanted {
			in.wanted = true
			in.signal()
		}
		next, open := in.readers[r]
		if !open {
			in.mu.Unlock()
			return wire.Chunk{}, job.ErrClosed
		}
		if i := next - in.before; i < len(in.chunks) {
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
func (r *InputReader) Close() {
	r.in.mu.Lock()
	defer r.in.mu.Unlock()
	delete(r.in.readers, r)
	r.in.trim()
}

// trim forgets what every reader has had. While there is none it keeps everything, for one that
// comes; in.mu is held.
func (in *Input) trim() {
	least := in.before + len(in.chunks)
	for _, next := range in.readers {
		least = min(least, next)
	}
	n := least - in.before
	if n == 0 || len(in.readers) == 0 {
		return
	}
	for i := range in.chunks[:n] {
		in.size -= in.chunks[i].Cost()
	}
	clear(in.chunks[:n])
	if in.chunks = in.chunks[n:]; len(in.chunks) == 0 {
		in.chunks = nil
	}
	in.before = least
	in.signal()
}

// Feed passes on to the handler what r reads, as fast as the handler takes it, until that was
// all, the handler has answered, or ctx ends. Nothing is read for a handler that wants nothing.
func (x *Exchange) Feed(ctx context.Context, r *InputReader) {
	for x.allowance(ctx) {
		c, err := r.Next(ctx)
		if err == io.EOF { //nolint:errorlint // Next returns io.EOF itself
			c.End = true
		} else if err != nil {
			return
		}
		x.mu.Lock()
		x.credit -= c.Cost()
		over := x.over
		x.mu.Unlock()
		if over {
			return
		}
		c.Call = x.call
		x.s.deliver([]wire.Message{{Chunk: &c}})
		if c.End {
			return
		}
	}
}

// allowance waits until the agent has given credit, and reports whether it still matters.
func (x *Exchange) allowance(ctx context.Context) bool {
	for {
		x.mu.Lock()
		over, credit := x.over, x.credit > 0
		x.mu.Unlock()
		if over || credit {
			return !over
		}
		select {
		case <-x.more:
		case <-ctx.Done():
			return false
		}
	}
}

// allowed takes credit that the agent gives for the caller's input; x.mu is held.
func (x *Exchange) allowed(c *wire.Credit) {
	x.credit = min(x.credit+min(max(c.Bytes, 0), callWindow), callWindow)
	select {
	case x.more <- struct{}{}:
	default:
	}
}

package agentconn

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

const (
	// outputKept is how much of an attempt's output, in bytes, is kept for late and reconnecting readers
	// after the current ones have read it. Config.OutputBytes limits the total.
	outputKept = 1 << 20
	// outputOverhead is the memory that an attempt's output needs apart from its chunks.
	outputOverhead = 1 << 10
	// chunkOverhead is the memory that a stored chunk needs beyond its credit.
	chunkOverhead = 128
	// outputWindow is how much credit an agent has at most for an attempt, while those who follow wait for it.
	outputWindow = 2 << 20
	// outputLinger is for how long it is kept after the attempt has ended.
	outputLinger = time.Minute
)

// outputs are what handlers send for whoever follows their jobs, by attempt.
type outputs struct {
	count atomic.Int64 // so that looking costs nothing when there are none

	mu   sync.Mutex
	all  map[attempt]*output
	kept int64 // bytes in all of them
	// limit is Config.OutputBytes. Above it, only unread output is kept.
	limit int64
}

// output is that of one attempt. outputs.mu guards it.
type output struct {
	attempt

	// s is the session that it came from last, nil when that has ended; owed is how much of the agent's credit there was
	// taken and not given back, at most window.
	s            *session
	owed, window int64
	// parts are those that are kept; before them there were so many.
	parts  []wire.Chunk
	before int
	size   int64
	// credited is the number of the first part that was not given credit for again.
	credited int
	readers  map[*OutputReader]struct{}
	// places counts the readers that the handler waits for, by the number of their next part.
	places map[int]int
	ended  bool
	// changed is closed and replaced when there is something new to read.
	changed chan struct{}
}

// of returns the output of an attempt, a new one when there is none; l.mu is held.
func (l *outputs) of(a attempt) *output {
	o := l.all[a]
	if o == nil {
		if l.all == nil {
			l.all = make(map[attempt]*output)
		}
		o = &output{attempt: a, readers: make(map[*OutputReader]struct{}), places: make(map[int]int), changed: make(chan struct{})}
		l.all[a] = o
		l.kept += outputOverhead
		l.count.Add(1)
	}
	return o
}

// sent takes what a handler has sent for whoever follows its job.
func (s *session) sent(c *wire.Chunk) *ending {
	a := attempt{c.Job, c.Fence}
	s.mu.Lock()
	given := s.attempts.given(a)
	s.mu.Unlock()
	if c.Length() == 0 {
		return nil
	}
	if !given {
		s.hub.metrics.unexpected.WithLabelValues("chunk").Inc()
		return nil
	}
	if len(c.Data) > 0 && !c.Data.Valid() {
		c.Data, c.Bytes = nil, append(c.Data, '\n')
	}
	l := &s.hub.outputs
	l.mu.Lock()
	defer l.mu.Unlock()
	o := l.of(a)
	if o.s != s {
		o.s, o.owed, o.window, o.credited = s, 0, wire.OutputCredit, o.next()
	}
	if o.owed > o.window {
		return fault("credit_exceeded", "the agent has sent more of a job's output than it had credit for", websocket.StatusPolicyViolation, true)
	}
	if n := len(o.parts); n > 0 {
		c.At = max(c.At, o.parts[n-1].At+o.parts[n-1].Length())
	}
	c.Call, c.Line, c.Progress, c.At = 0, nil, nil, max(c.At, 0)
	cost := c.Cost()
	o.owed += cost
	o.parts = append(o.parts, *c)
	o.size += cost
	l.kept += cost + chunkOverhead
	o.signal()
	l.advance(o)
	return nil
}

func (o *output) next() int { return o.before + len(o.parts) }

func (o *output) signal() {
	close(o.changed)
	o.changed = make(chan struct{})
}

// advance gives the agent credit for what all who follow have read, half the first window at a time, and more
// when they wait for it; and forgets what need not be kept; l.mu is held.
func (l *outputs) advance(o *output) {
	if l.all[o.attempt] != o {
		return // it was removed, and no longer counts
	}
	read := o.next()
	for next := range o.places {
		read = min(read, next)
	}
	var more int64
	for i := max(o.credited, o.before); i < read; i++ {
		more += o.parts[i-o.before].Cost()
	}
	if more >= wire.OutputCredit/2 || l.kept > l.limit || o.ended {
		o.credited = max(o.credited, read)
		if o.owed -= more; more > 0 && o.s != nil && !o.ended {
			if read == o.next() && len(o.readers) > 0 && o.window < outputWindow && l.kept < l.limit/2 {
				more += o.window
				o.window *= 2
			}
			o.s.deliver([]wire.Message{{Credit: &wire.Credit{Job: o.job, Fence: o.fence, Bytes: more}}})
		}
	}
	n := 0
	for ; o.before+n < min(read, o.credited) && (o.size > outputKept || l.kept > l.limit); n++ {
		cost := o.parts[n].Cost()
		o.size -= cost
		l.kept -= cost + chunkOverhead
	}
	if n > 0 {
		clear(o.parts[:n])
		if o.parts, o.before = o.parts[n:], o.before+n; len(o.parts) == 0 {
			o.parts = nil // releases the array
		}
	}
}

// end says that an attempt sends nothing more.
func (l *outputs) end(a attempt) {
	if l.count.Load() == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	o := l.all[a]
	if o == nil || o.ended {
		return
	}
	o.ended = true
	o.signal()
	if l.kept > l.limit && len(o.readers) == 0 {
		l.remove(o)
		return
	}
	time.AfterFunc(outputLinger, func() { l.forget(o) })
}

// left says that a session has ended. Its agent may come back, to this node or another.
func (l *outputs) left(s *session) {
	if l.count.Load() == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.all {
		if o.s != s {
			continue
		}
		o.s = nil
		o.signal()
		time.AfterFunc(outputLinger, func() { l.abandon(o) })
	}
}

// abandon forgets an output whose agent has not come back.
func (l *outputs) abandon(o *output) {
	l.mu.Lock()
	back := o.s != nil
	l.mu.Unlock()
	if !back {
		l.forget(o)
	}
}

// forget ends an output for good.
func (l *outputs) forget(o *output) {
	l.mu.Lock()
	defer l.mu.Unlock()
	o.ended = true
	o.signal()
	l.remove(o)
}

// remove takes an output out; l.mu is held.
func (l *outputs) remove(o *output) {
	if l.all[o.attempt] == o {
		delete(l.all, o.attempt)
		l.kept -= o.size + outputOverhead + chunkOverhead*int64(len(o.parts))
		l.count.Add(-1)
	}
}

// OutputOptions say what of an attempt's output is read.
type OutputOptions struct {
	Job   job.ID    `json:"job"`
	Fence job.Fence `json:"fence"`
	// At is from which byte on.
	At int64 `json:"at"`
	// Skips means that the handler does not wait for this reader, which misses what it reads too
	// slowly.
	Skips bool `json:"skips,omitempty"`
	// Over means that the attempt has ended: only what is there is read.
	Over bool `json:"over,omitempty"`
}

// OutputReader reads what a handler sends for whoever follows its job. It belongs to one goroutine.
type OutputReader struct {
	all   *outputs
	o     *output
	next  int // the number of the next part
	at    int64
	skips bool
	over  bool
}

// Output returns a reader of what an attempt sends whose agent is connected here, and of what is
// kept of that. The caller closes it.
func (h *Hub) Output(opts OutputOptions) *OutputReader {
	l := &h.outputs
	l.mu.Lock()
	defer l.mu.Unlock()
	o := l.of(attempt{opts.Job, opts.Fence})
	r := &OutputReader{all: l, o: o, next: o.before, at: opts.At, skips: opts.Skips, over: opts.Over}
	for r.next < o.next() { // the one part in which At is, or what follows it
		if c := &o.parts[r.next-o.before]; c.At+c.Length() > opts.At {
			break
		}
		r.next++
	}
	o.readers[r] = struct{}{}
	r.count(+1)
	return r
}

// count adds the reader to those at its place, or takes it out, and reports whether it was the last one there;
// outputs.mu is held.
func (r *OutputReader) count(by int) (last bool) {
	if r.skips {
		return false
	}
	if r.o.places[r.next] += by; r.o.places[r.next] > 0 {
		return false
	}
	delete(r.o.places, r.next)
	return true
}

// Next returns the next part, which the reader must not change, io.EOF when the attempt has ended,
// job.Unavailable when its agent has left this node, or the cause of ctx's end. At of the part tells whether something is missing before it.
func (r *OutputReader) Next(ctx context.Context) (wire.Chunk, error) {
	l, o := r.all, r.o
	for {
		l.mu.Lock()
		if r.next = max(r.next, o.before); r.next < o.next() {
			c := o.parts[r.next-o.before]
			last := r.count(-1)
			r.next++
			r.count(+1)
			if last {
				l.advance(o)
			}
			l.mu.Unlock()
			if skip := r.at - c.At; skip > 0 { // it was read up to the middle of the part
				if skip >= c.Length() {
					continue
				}
				c = restOf(c, skip)
			}
			r.at = c.At + c.Length()
			return c, nil
		}
		ended, gone, changed := o.ended || r.over, o.s == nil && o.next() > 0, o.changed
		l.mu.Unlock()
		switch {
		case ended:
			return wire.Chunk{}, io.EOF
		case gone:
			return wire.Chunk{}, job.Errorf(job.Unavailable, "agent_gone", "the agent's connection to this node has ended")
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return wire.Chunk{}, context.Cause(ctx)
		}
	}
}

// restOf is a part without its first n bytes.
func restOf(c wire.Chunk, n int64) wire.Chunk {
	if len(c.Data) > 0 {
		c.Bytes, c.Data = append(c.Data[n:len(c.Data):len(c.Data)], '\n'), nil
	} else {
		c.Bytes = c.Bytes[n:]
	}
	c.At += n
	return c
}

// Close means that the reader wants nothing more: the handler does not wait for it.
func (r *OutputReader) Close() {
	l, o := r.all, r.o
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, open := o.readers[r]; open {
		r.count(-1)
	}
	delete(o.readers, r)
	l.advance(o)
	if len(o.readers) == 0 && o.next() == 0 { // nothing came
		l.remove(o)
	}
}

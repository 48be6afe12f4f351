package agent

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/internal/wire"
)

// outgoing is what waits to be sent, in three parts: control messages in order, results,
// and the attempts that have log lines or progress. One writer per connection takes frames
// out of it; whatever arrives while one is being written goes into the next.
//
// Control messages belong to a session and are dropped with it. Results and log lines stay
// with their attempts until they are acknowledged, and are queued again for a new session.
type outgoing struct {
	// wake has room for one token; the writer waits for it.
	wake chan struct{}
	// logged is how many bytes of log lines all attempts keep.
	logged atomic.Int64
	// link is closed when the present connection is gone; nil without one.
	link atomic.Pointer[chan struct{}]

	mu      sync.Mutex
	control []wire.Message
	results []*attempt
	logging []*attempt
	// busy means that the writer is sending a frame. The channels of awaitFlush are closed
	// when it isn't, and nothing is queued.
	busy       bool
	awaitFlush []chan struct{}
}

func newOutgoing() *outgoing { return &outgoing{wake: make(chan struct{}, 1)} }

// offline reports whether there is no connection.
func (o *outgoing) offline() bool { return o.link.Load() == nil }

// gone returns a channel that is closed when the present connection is lost; nil
// when there is none.
func (o *outgoing) gone() <-chan struct{} {
	if p := o.link.Load(); p != nil {
		return *p
	}
	return nil
}

// begin opens a session with the results that were not acknowledged.
func (o *outgoing) begin(results []*attempt) {
	o.mu.Lock()
	defer o.mu.Unlock()
	link := make(chan struct{})
	o.link.Store(&link)
	o.control, o.results = nil, results
	o.nudge()
}

// again queues all results once more, for a new leader.
func (o *outgoing) again(results []*attempt) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.offline() {
		o.results = results
		o.nudge()
	}
}

// end closes the session.
func (o *outgoing) end() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if p := o.link.Swap(nil); p != nil {
		close(*p)
	}
	o.control, o.results, o.busy = nil, nil, false
	o.checkFlushed()
}

// send queues control messages. Without a connection they are dropped.
func (o *outgoing) send(msgs ...wire.Message) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.offline() {
		return
	}
	o.control = append(o.control, msgs...)
	o.nudge()
}

// report queues the result of an attempt.
func (o *outgoing) report(at *attempt) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.offline() {
		return
	}
	o.results = append(o.results, at)
	o.nudge()
}

// touch queues an attempt that has lines or progress. The caller makes sure, with
// lineBuffer.queued, that it is queued only once.
func (o *outgoing) touch(at *attempt) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.logging = append(o.logging, at)
	o.nudge()
}

func (o *outgoing) nudge() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// frame is what goes into one WebSocket message.
type frame struct {
	msgs []wire.Message
	size int
}

func (f *frame) reset() {
	clear(f.msgs)
	f.msgs, f.size = f.msgs[:0], 0
}

// full reports whether another n bytes belong into the next frame.
func (f *frame) full(n int) bool {
	return len(f.msgs) > 0 && (f.size+n > wire.SoftFrame || len(f.msgs) >= maxFrameMessages)
}

// maxFrameMessages is well below what a node takes.
const maxFrameMessages = 2000

func (f *frame) add(m wire.Message, size int) {
	f.msgs = append(f.msgs, m)
	f.size += size
}

// addLines adds lines and progress of an attempt, as far as the frame has room. It reports
// whether more is left.
func (f *frame) addLines(at *attempt) (more bool) {
	if f.full(1) {
		return true
	}
	lines, report, more := at.log.take(wire.SoftFrame-f.size, &at.out.logged)
	if len(lines) > 0 {
		m := wire.Message{Log: &wire.Log{Job: at.id(), Fence: at.fence(), Lines: lines}}
		f.add(m, m.Log.Msgsize())
	}
	if report != nil && !at.revoked.Load() {
		f.add(wire.Message{Progress: report}, report.Msgsize())
	}
	return more
}

// next fills f and reports whether there is anything to write. The order matters:
// control messages first, so that a heartbeat never waits for logs; then results,
// each after the output and the log of its attempt; then lines and progress of running attempts.
func (o *outgoing) next(f *frame) bool {
	f.reset()
	o.mu.Lock()
	defer o.mu.Unlock()
	n := 0
	for ; n < len(o.control); n++ {
		m, size := &o.control[n], 32
		if m.Heartbeat != nil || m.Checkpoint != nil || m.Chunk != nil || m.Reply != nil || m.Post != nil || m.Twin != nil || m.Step != nil || m.Ticks != nil {
			size = m.Msgsize()
		}
		if f.full(size) {
			break
		}
		f.add(*m, size)
	}
	o.control = slices.Delete(o.control, 0, n)

	n = 0
	for _, at := range o.results {
		size := at.result.Msgsize()
		if o.hasOutput(at.result) || f.addLines(at) || f.full(size) {
			break
		}
		if !at.revoked.Load() {
			f.add(wire.Message{Result: at.result}, size)
		}
		n++
	}
	o.results = slices.Delete(o.results, 0, n)

	logging := len(o.logging)
	n = 0
	for ; n < logging && !f.full(1); n++ {
		if at := o.logging[n]; f.addLines(at) {
			o.logging = append(o.logging, at) // behind the others
		}
	}
	o.logging = slices.Delete(o.logging, 0, n)
	if o.busy = len(f.msgs) > 0; !o.busy {
		o.checkFlushed()
	}
	return o.busy
}

// hasOutput reports whether output of a result's job is still queued: the node takes none after
// the result. o.mu is held.
func (o *outgoing) hasOutput(r *wire.Result) bool {
	return r.Sent > 0 && slices.ContainsFunc(o.control, func(m wire.Message) bool { return m.Chunk != nil && m.Chunk.Job == r.Job })
}

// flushed returns a channel that is closed as soon as everything queued has been
// written, or the connection is gone.
func (o *outgoing) flushed() <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	ch := make(chan struct{})
	o.awaitFlush = append(o.awaitFlush, ch)
	o.checkFlushed()
	return ch
}

// checkFlushed closes the channels of awaitFlush if everything has been written; o.mu is
// held.
func (o *outgoing) checkFlushed() {
	if !o.offline() && (o.busy || len(o.control)+len(o.results)+len(o.logging) > 0) {
		return
	}
	for _, ch := range o.awaitFlush {
		close(ch)
	}
	o.awaitFlush = nil
}

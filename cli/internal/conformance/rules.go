package conformance

import (
	"fmt"
	"time"

	"github.com/orrery-io/orrery/internal/wire"
)

// Fault is what an agent did against the protocol.
type Fault struct {
	Expected string `json:"expected"`
	Got      string `json:"got"`
}

// Error says both in one sentence.
func (f *Fault) Error() string { return "expected " + f.Expected + "; got " + f.Got }

func fault(expected, got string, args ...any) *Fault {
	return &Fault{Expected: expected, Got: fmt.Sprintf(got, args...)}
}

// ackWithin is how long the leader waits for an acknowledgement.
const ackWithin = 5 * time.Second

// rules are what holds in every case. They know what the agent was given and what it has
// said of that, and judge each message as it comes.
type rules struct {
	slots    int
	attempts map[wire.Held]*attempt
	calls    map[uint64]*call
	// number is the greatest that was sent, numbers all of them; seen is the agent's newest.
	number  uint64
	numbers map[uint64]bool
	seen    uint64

	// lease and margin are what the agent was told. A shorter lease takes the place of the
	// longer with the next heartbeat that is answered.
	lease, margin, next time.Duration
	// longer is the end of a longer lease that was granted before.
	longer time.Time
	// granted is when the list came that was answered last, resumed when the process went on
	// after it had been stopped.
	granted, resumed time.Time
}

// attempt is one that was dispatched.
type attempt struct {
	number          uint64
	given           time.Time
	lease, timeout  time.Duration
	acked, rejected bool
	reported        bool
	cancelled       bool
	// lost means that its lease has ended, or that it may have been lost on its way: nobody
	// expects it in a list any more.
	lost bool
	// over is the number by which the agent has read that the attempt is not its own any more,
	// or is recorded; 0 while it is neither. Dropped is since when, if it was taken away.
	over    uint64
	dropped time.Time
	// last is the number of its last line.
	last  int64
	lines map[int64]string
}

// call is one that the agent was asked to answer.
type call struct {
	credit          int64
	forget, replied bool
}

func newRules(slots int) *rules {
	return &rules{slots: slots, attempts: map[wire.Held]*attempt{}, calls: map[uint64]*call{}, numbers: map[uint64]bool{}}
}

// nextNumber numbers what the node sends.
func (r *rules) nextNumber() uint64 {
	r.number++
	r.numbers[r.number] = true
	return r.number
}

func name(h wire.Held) string { return fmt.Sprintf("job %d with fence %d", h.Job, h.Fence) }

func key(job, fence any) string { return fmt.Sprintf("job %v with fence %v", job, fence) }

// sends notes what the node is about to send.
func (r *rules) sends(m *wire.Message, now time.Time) {
	switch {
	case m.Welcome != nil:
		r.takeAway(m.Welcome.Drop, now)
		lease := time.Duration(m.Welcome.Lease) * time.Millisecond
		r.margin, r.next = time.Duration(m.Welcome.Margin)*time.Millisecond, lease
		r.lease = max(r.lease, lease)
	case m.Dispatch != nil:
		r.dispatches(m.Dispatch, now)
	case m.Beat != nil:
		r.takeAway(m.Beat.Drop, now)
	case m.ResultAck != nil:
		if at := r.attempts[wire.Held{Job: m.ResultAck.Job, Fence: m.ResultAck.Fence}]; at != nil {
			at.over = r.number + 1
		}
	case m.Cancel != nil:
		id := wire.Held{Job: m.Cancel.Job, Fence: m.Cancel.Fence}
		if m.Cancel.Drop {
			r.takeAway([]wire.Held{id}, now)
		} else if at := r.attempts[id]; at != nil {
			at.cancelled = true
		}
	case m.Call != nil:
		r.calls[m.Call.Call] = &call{credit: m.Call.Credit, forget: m.Call.Forget}
	case m.Credit != nil:
		if c := r.calls[m.Credit.Call]; c != nil {
			c.credit += m.Credit.Bytes
		}
	}
}

func (r *rules) dispatches(d *wire.Dispatch, now time.Time) {
	id := wire.Held{Job: d.Job, Fence: d.Fence}
	if r.attempts[id] != nil {
		return
	}
	newest := true
	for other, at := range r.attempts {
		switch {
		case other.Job != d.Job:
		case other.Fence > d.Fence:
			newest = false
		case at.over == 0:
			at.over, at.dropped = d.Number, now
		}
	}
	if newest { // of an older one nothing is to come
		r.attempts[id] = &attempt{
			number: d.Number, given: now, lines: map[int64]string{},
			lease: time.Duration(d.Lease) * time.Millisecond, timeout: time.Duration(d.Timeout) * time.Millisecond,
		}
	}
}

// takeAway notes attempts that are the agent's no more.
func (r *rules) takeAway(drop []wire.Held, now time.Time) {
	for _, h := range drop {
		if at := r.attempts[wire.Held{Job: h.Job, Fence: h.Fence}]; at != nil && at.over == 0 {
			at.over, at.dropped = r.number+1, now
		}
	}
}

// grant notes that the list is answered that came at the given time.
func (r *rules) grant(came, now time.Time) {
	r.expire(now)
	if came.After(r.granted) {
		r.longer = later(r.longer, r.granted.Add(r.lease))
		r.granted, r.lease = came, r.next
	}
}

// expire marks what was not renewed in time.
func (r *rules) expire(now time.Time) {
	for _, at := range r.attempts {
		if !r.granted.IsZero() && now.After(r.ends(at)) {
			at.lost = true
		}
	}
}

// ends is when the attempt's lease does, by the clock of the node.
func (r *rules) ends(at *attempt) time.Time {
	return later(r.longer, r.granted.Add(max(r.lease, at.lease)))
}

// disconnected notes that the agent may not have got what was sent last.
func (r *rules) disconnected() {
	for _, at := range r.attempts {
		if !at.acked {
			at.lost = true
		}
	}
}

// unacknowledged finds an attempt that should have been acknowledged by now.
func (r *rules) unacknowledged(now time.Time) *Fault {
	for id, at := range r.attempts {
		if since := now.Sub(later(at.given, r.resumed)); !at.acked && !at.rejected && !at.lost && at.over == 0 && since > ackWithin {
			return fault("an ack of "+name(id)+" at once, before its handler is called", "none for %s", ackWithin)
		}
	}
	return nil
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// judge looks at what the agent has sent.
func (r *rules) judge(m *message, now time.Time) *Fault {
	w := &m.wire
	of := func(job, fence any) string { return key(job, fence) }
	switch {
	case w.Hello != nil:
		return r.list(m, w.Hello.Held, w.Hello.Outbox, w.Hello.Seen, now)
	case w.Heartbeat != nil:
		return r.heartbeat(m, now)
	case w.Ack != nil:
		return r.acked(m, wire.Held{Job: w.Ack.Job, Fence: w.Ack.Fence})
	case w.Reject != nil:
		return r.rejects(wire.Held{Job: w.Reject.Job, Fence: w.Reject.Fence})
	case w.Start != nil:
		return r.works(m, wire.Held{Job: w.Start.Job, Fence: w.Start.Fence})
	case w.Progress != nil:
		return r.works(m, wire.Held{Job: w.Progress.Job, Fence: w.Progress.Fence})
	case w.Checkpoint != nil:
		return r.works(m, wire.Held{Job: w.Checkpoint.Job, Fence: w.Checkpoint.Fence})
	case w.Log != nil:
		return r.logs(m, w.Log)
	case w.Result != nil:
		return r.result(m, w.Result, of(w.Result.Job, w.Result.Fence))
	case w.Chunk != nil && w.Chunk.Job != 0:
		return r.works(m, wire.Held{Job: w.Chunk.Job, Fence: w.Chunk.Fence})
	case w.Chunk != nil:
		return r.chunk(m, w.Chunk)
	case w.Reply != nil:
		return r.reply(m, w.Reply)
	}
	return nil
}

func (r *rules) heartbeat(m *message, now time.Time) *Fault {
	h := m.wire.Heartbeat
	switch {
	case m.conn.seqs[h.Seq]:
		return fault("a seq that grows with each heartbeat", "%d again: %s", h.Seq, m)
	case h.Seen == 0:
		return fault("the greatest number that the agent has seen, in each heartbeat as seen", "%s", m)
	}
	m.conn.seqs[h.Seq] = true
	return r.list(m, h.Held, h.Outbox, h.Seen, now)
}

// list checks what the agent says that it has.
func (r *rules) list(m *message, held, outbox []wire.Held, seen uint64, now time.Time) *Fault {
	switch {
	case seen != 0 && !r.numbers[seen]:
		return fault("as seen a number that a node has sent", "%d: %s", seen, m)
	case seen < r.seen:
		return fault(fmt.Sprintf("as seen %d or more, because it never shrinks", r.seen), "%d: %s", seen, m)
	}
	r.seen = seen
	r.expire(now)
	listed := map[wire.Held]bool{}
	running := 0
	for _, h := range held {
		id := wire.Held{Job: h.Job, Fence: h.Fence}
		at := r.attempts[id]
		if at == nil {
			return fault("a list of attempts that the agent was given", "%s: %s", name(id), m)
		}
		listed[id] = true
		if h.Waiting {
			continue
		}
		running++
		if end := later(r.ends(at), r.resumed.Add(r.margin)); at.lost && now.After(end) {
			return fault(name(id)+" stopped, because its lease has ended", "it still runs %s later: %s", now.Sub(end).Round(time.Millisecond), m)
		}
	}
	if running > r.slots {
		return fault(fmt.Sprintf("at most %d attempts without waiting, one for each slot", r.slots), "%s", m)
	}
	for _, h := range outbox {
		listed[wire.Held{Job: h.Job, Fence: h.Fence}] = true
	}
	return r.complete(m, listed, seen, now)
}

// complete checks that nothing is missing in the lists, or too long there.
func (r *rules) complete(m *message, listed map[wire.Held]bool, seen uint64, now time.Time) *Fault {
	for id, at := range r.attempts {
		switch {
		case listed[id]:
			at.acked = at.acked || m.wire.Hello != nil // its ack may have been lost with a connection
			if at.over != 0 && at.over <= seen && now.After(later(at.dropped, r.resumed).Add(r.margin)) {
				return fault(name(id)+" gone from the lists, because the agent has seen that it is over", "%s", m)
			}
		case now.After(r.ends(at).Add(-r.margin * 3 / 2)): // the agent stops by itself about now
		case at.number <= seen && !at.rejected && !at.lost && at.over == 0:
			return fault(name(id)+" in a list whose seen is not below its dispatch, number "+fmt.Sprint(at.number), "%s", m)
		}
	}
	return nil
}

func (r *rules) acked(m *message, id wire.Held) *Fault {
	at := r.attempts[id]
	if at == nil {
		return fault("acknowledgements of what the agent was given and doesn't have with a newer fence", "%s", m)
	}
	at.acked = true
	return nil
}

func (r *rules) rejects(id wire.Held) *Fault {
	if at := r.attempts[id]; at != nil {
		at.rejected = true
	}
	return nil
}

// works checks a message that only a handler causes.
func (r *rules) works(m *message, id wire.Held) *Fault {
	at := r.attempts[id]
	switch {
	case at == nil:
		return fault("messages about attempts that the agent was given", "%s", m)
	case at.rejected:
		return fault("nothing more of "+name(id)+", which was handed back", "%s", m)
	case !at.acked:
		return fault("an ack of "+name(id)+" before its handler is called", "%s", m)
	}
	return nil
}

func (r *rules) logs(m *message, l *wire.Log) *Fault {
	id := wire.Held{Job: l.Job, Fence: l.Fence}
	if f := r.works(m, id); f != nil {
		return f
	}
	at := r.attempts[id]
	for _, line := range l.Lines {
		if text, again := at.lines[line.Seq]; again {
			if text != line.Text {
				return fault(fmt.Sprintf("line %d as it was before, %q", line.Seq, text), "%s", m)
			}
			continue
		}
		if want := at.last + 1 + line.Cut; line.Seq != want {
			return fault(fmt.Sprintf("lines numbered without a gap: %d", want), "%s", m)
		}
		at.last, at.lines[line.Seq] = line.Seq, line.Text
	}
	return nil
}

func (r *rules) result(m *message, w *wire.Result, name string) *Fault {
	id := wire.Held{Job: w.Job, Fence: w.Fence}
	if f := r.works(m, id); f != nil {
		return f
	}
	at := r.attempts[id]
	at.reported = true
	switch w.Outcome {
	case "completed", "failed", "snoozed":
	case "timed_out":
		if at.timeout == 0 {
			return fault("timed_out only of jobs with a timeout", "%s", m)
		}
	case "cancelled":
		if !at.cancelled {
			return fault("cancelled only after a cancel", "%s", m)
		}
	default:
		return fault("an outcome that the protocol knows", "%s", m)
	}
	switch {
	case w.Result != nil && w.ResultBytes != nil:
		return fault("result or result_bytes, not both", "%s", m)
	case w.LogSeq != 0 && w.LogSeq != at.last:
		return fault(fmt.Sprintf("as log_seq the number of the last line, %d, which came before", at.last), "%s", m)
	case !at.dropped.IsZero() && at.over <= r.seen:
		return fault("no report of "+name+", which was taken from the agent", "%s", m)
	}
	return nil
}

func (r *rules) chunk(m *message, w *wire.Chunk) *Fault {
	c := r.calls[w.Call]
	switch {
	case c == nil, c.replied, c.forget:
		return fault("chunks of calls that somebody waits for, before their reply", "%s", m)
	case c.credit <= 0:
		return fault("a pause until there is new credit", "%s", m)
	}
	c.credit -= w.Cost()
	return nil
}

func (r *rules) reply(m *message, w *wire.Reply) *Fault {
	c := r.calls[w.Call]
	if c == nil || c.replied || c.forget {
		return fault("one reply to each call that somebody waits for", "%s", m)
	}
	c.replied = true
	return nil
}

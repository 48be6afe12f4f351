package agent

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/wire"
)

const (
	// startAfter is how long an attempt runs before the cluster is told.
	startAfter = time.Second
	// handBackAfter is how long an attempt waits for a free slot before it is handed back, and
	// all of them once no handler has begun for so long. The cluster sends more than there are
	// slots while jobs are short; when they turn out to be long, another agent may be idle.
	handBackAfter = 2 * time.Second
	// tickEvery is the time between two ticks while there is work.
	tickEvery = 100 * time.Millisecond
	// resendAfter is the least time that sent lines wait for their acknowledgement before
	// they are sent again.
	resendAfter = 5 * time.Second
	// idleTicks is how many ticks without work there are before the next one waits for
	// the next heartbeat.
	idleTicks = 20
	// soonPace is the least time between heartbeats that are sent early.
	soonPace = 200 * time.Millisecond
	// doubtFor is how long the agent still listens after an answer was found to be missing.
	doubtFor = 300 * time.Millisecond
	// maxGauges is the number of gauges that a node accepts in a heartbeat.
	maxGauges = 64
	// idleWait is the time to the next tick when there is nothing at all to do.
	idleWait = time.Hour
)

// pacing says when the next heartbeat and the next tick come.
type pacing struct {
	// soon asks for a heartbeat before its time, now for one at once.
	soon, now bool
	// asleep means that there are no ticks between heartbeats: new work wakes them.
	asleep bool
	// idle counts ticks without work.
	idle int
	// doubt is since when an answer is missing; zero while none is.
	doubt time.Time
}

// heartbeatSoon asks for a heartbeat before its time.
func (e *executor) heartbeatSoon() {
	if !e.pacing.soon {
		e.pacing.soon = true
		e.wake()
	}
}

// runHeartbeats sends heartbeats until ctx ends, and does everything else that depends on
// time: leases, start messages, the pace of progress, results without an answer. It is
// one goroutine with one timer for all attempts.
func (a *Agent) runHeartbeats(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var givingUp sync.WaitGroup
	defer givingUp.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.woken:
		case <-timer.C:
		}
		s, t := a.link.Load(), a.exec.tick()
		if t.heartbeat {
			a.exec.heartbeat(a.gauges())
		}
		if s != nil && !s.silent.Swap(t.silent) && t.silent {
			givingUp.Go(func() { s.giveUp(ctx) })
		}
		timer.Reset(t.wait)
	}
}

// gauges returns the values of Config.Gauges, plus the number of dropped log lines if there are any.
func (a *Agent) gauges() map[string]float64 {
	var gauges map[string]float64
	if a.cfg.Gauges != nil {
		gauges = a.cfg.Gauges()
	}
	dropped := a.logQueue.Dropped()
	if dropped == 0 || len(gauges) >= maxGauges {
		return gauges
	}
	all := map[string]float64{"log_lines_dropped": float64(dropped)}
	maps.Copy(all, gauges)
	return all
}

// todo is what a tick leaves to be done.
type todo struct {
	heartbeat bool
	// silent means that the node seems to be gone.
	silent bool
	// wait is the time to the next tick.
	wait time.Duration
}

// tick does what is due for each attempt, and returns what else is.
func (e *executor) tick() todo {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.pacing.asleep = false
	now := e.now()
	e.all(func(at *attempt) {
		switch at.phase {
		case running:
			e.watch(at, now)
		case ended:
			if !at.shelved && now.Sub(at.sentAt) >= shelveAfter {
				kick(e.shelf.overdue)
			}
			// The answer may have been lost with a leader. Because of the fence a result
			// that is sent twice counts once.
			if e.linked && now.Sub(at.sentAt) > max(2*e.lease.heartbeat, time.Second) {
				at.sentAt = now
				at.resendLines(0)
				e.out.report(at)
			}
		case waiting:
		}
	})
	if e.linked && !e.queue.empty() {
		e.fill()
		if stuck := e.stuck(); stuck != "" && e.lease.valid(0, now) {
			all := now.Sub(e.begun) >= handBackAfter
			e.handBack(stuck, func(at *attempt) bool {
				return (all || now.Sub(at.came) >= handBackAfter) && e.queue.has(at)
			})
		}
	}
	if len(e.held) > 0 {
		e.pacing.idle = 0
	} else {
		e.pacing.idle++
	}
	return e.plan(now)
}

// stuck returns why nothing can begin, "" when something can.
func (e *executor) stuck() string {
	switch {
	case e.running >= e.slots:
		return "every slot has been taken for long"
	case e.outbox.full():
		return "too many results wait to be recorded"
	}
	return ""
}

// watch checks the lease of a running attempt, and reports its start, progress and logs.
func (e *executor) watch(at *attempt, now time.Time) {
	if !at.leaseLost && !e.lease.valid(at.lease, now) {
		at.leaseLost = true
		e.leaseChanged()
		at.cancel(&stopCause{why: ErrLeaseLost})
		e.log.Warn("lease lost; the attempt is told to stop", "job_id", int64(at.id()), "fence", uint64(at.fence()))
	}
	if ran := now.Sub(at.started); e.linked && !at.startSent && ran >= startAfter && !at.revoked.Load() {
		at.startSent = true
		e.out.send(wire.Message{Start: &wire.Start{Job: at.id(), Fence: at.fence(), Running: ran.Milliseconds()}})
	}
	at.queueProgress()
	if e.linked {
		at.resendLines(max(2*e.lease.heartbeat, resendAfter))
	}
}

// plan decides whether a heartbeat is due, and when the next tick comes.
func (e *executor) plan(now time.Time) todo {
	t := todo{wait: idleWait}
	if e.linked {
		pace := e.lease.heartbeat
		t.wait = pace
		since := now.Sub(e.lease.last)
		t.heartbeat = since >= pace || e.pacing.soon && since >= soonPace || e.pacing.now
		if !t.heartbeat {
			t.wait = pace - since
		}
		if sent, ok := e.lease.unanswered(); ok {
			t.silent = e.silentSince(now, now.Sub(sent) >= max(e.lease.heartbeat, time.Second))
		}
	}
	if e.pacing.idle < idleTicks || e.pacing.soon || !e.pacing.doubt.IsZero() {
		t.wait = min(t.wait, tickEvery, max(e.lease.margin/4, 10*time.Millisecond))
	} else {
		e.pacing.asleep = true
	}
	return t
}

// silentSince reports whether an answer is missing for long enough to give the connection up.
// This process may have stood still itself: then the answer is there, and about to be read.
func (e *executor) silentSince(now time.Time, missing bool) bool {
	if !missing {
		e.pacing.doubt = time.Time{}
		return false
	}
	if e.pacing.doubt.IsZero() {
		e.pacing.doubt = now
	}
	return now.Sub(e.pacing.doubt) >= doubtFor
}

// heartbeat sends one.
func (e *executor) heartbeat(gauges map[string]float64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.linked {
		return
	}
	e.pacing.soon, e.pacing.now = false, false
	// The time is taken before the message is sent: the lease may be longer than the agent
	// believes, but never shorter.
	seq := e.lease.send(e.now())
	held, outbox := e.holdings()
	e.out.send(wire.Message{Heartbeat: &wire.Heartbeat{Seq: seq, Held: held, Outbox: outbox, Seen: e.seen, Gauges: gauges}})
}

// answer handles the leader's answer to a heartbeat.
func (e *executor) answer(beat *wire.Beat) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.seen = max(e.seen, beat.Number)
	e.drop(beat.Drop) // before any of them can begin
	if now := e.now(); !e.lease.valid(0, now) {
		e.begun = now // nothing could begin until now, however many slots were free
	}
	e.lease.answered(beat.Seq)
	e.leaseChanged()
	e.fill()
}

// welcome begins a session whose hello was sent at the given time.
func (e *executor) welcome(w *wire.Welcome, sent time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.seen = max(e.seen, w.Number)
	e.drop(w.Drop)
	length, margin, heartbeat := leaseOf(w)
	e.lease.renew(length, margin, heartbeat, sent)
	e.leaseChanged()
	e.linked, e.pacing.soon = true, false
	e.pacing.now = true // the leader waits for what a heartbeat over this connection lists
	e.out.begin(e.resendAll())
	if e.draining {
		e.out.send(wire.Message{Drain: &wire.Drain{}})
	}
	e.fill()
	e.wake()
}

// welcomeAgain handles the welcome of a new leader on the same connection. It may not know
// what the old one was told.
func (e *executor) welcomeAgain(w *wire.Welcome) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.seen = max(e.seen, w.Number)
	e.drop(w.Drop)
	e.lease.again(leaseOf(w))
	e.leaseChanged()
	e.out.again(e.resendAll())
	e.fill()
	e.heartbeatSoon()
}

// leaseOf returns the times of a welcome. A heartbeat interval of zero would mean heartbeats
// without a pause.
func leaseOf(w *wire.Welcome) (length, margin, heartbeat time.Duration) {
	length, margin = milliseconds(w.Lease), milliseconds(w.Margin)
	return length, margin, cmp.Or(milliseconds(w.Heartbeat), max(length/3, tickEvery))
}

// resendAll has everything reported again that the leader may not know: it returns the
// outbox in order, and marks lines and starts as not sent.
func (e *executor) resendAll() (outbox []*attempt) {
	now := e.now()
	e.all(func(at *attempt) {
		at.startSent = false
		at.resendLines(0)
		if at.phase == ended && !at.revoked.Load() {
			at.sentAt = now
			outbox = append(outbox, at)
		}
	})
	inOrder(outbox)
	return outbox
}

// unlink ends the session. Handlers go on until their lease ends.
func (e *executor) unlink() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.linked = false
	e.out.end()
	e.changed()
	e.wake()
}

// drain accepts no more dispatches, and hands back the attempts that have not begun.
func (e *executor) drain(reason string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.draining {
		return
	}
	e.draining = true
	e.out.send(wire.Message{Drain: &wire.Drain{Reason: reason}})
	e.handBack("the agent is draining", func(*attempt) bool { return true })
	e.changed()
}

// handBack rejects the chosen attempts, if they have not begun.
func (e *executor) handBack(reason string, which func(*attempt) bool) {
	var back []*attempt
	e.all(func(at *attempt) {
		if at.phase == waiting && which(at) {
			back = append(back, at)
		}
	})
	for _, at := range back {
		e.reject(at.id(), at.fence(), reason)
		e.revoke(at)
	}
}

// abort tells every handler to stop, and begins nothing any more.
func (e *executor) abort() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.closed = true
	e.all(func(at *attempt) {
		if at.phase == running {
			at.cancel(&stopCause{why: ErrStopped})
		}
	})
}

// unfinished returns how many handlers run, and how many results are not acknowledged.
func (e *executor) unfinished() (runs, results int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.running, e.outbox.count
}

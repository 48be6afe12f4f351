package scheduler

import (
	"cmp"
	"context"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// attempt is one active job: which agent has it, and what is awaited of it. It is
// made by the dispatch in the feed and goes with the attempt's end there.
type attempt struct {
	withheld withheld

	id    job.ID
	fence job.Fence
	typ   string
	agent *agent
	phase phase
	// slot is the index in agent.held.
	slot int
	// shares is what it counts against, nil for nothing; zone where it counts among those that are
	// spread.
	shares *shares
	zone   *zone
	policy

	// unsent is the job in the phase of that name.
	unsent *job.Job
	// session is the one over which it was sent, or which listed it last.
	session string
	// number is that of its dispatch, or of what came after it when another leader sent
	// it. A list of an agent that has not seen so far says nothing of the attempt; 0 is
	// not known, and then no list does.
	number uint64
	// resent means that the dispatch had strayed, and was sent again.
	resent bool
	// sentAt is when the dispatch was sent, at the latest; 0 is not known, because
	// that was in an earlier term.
	sentAt time.Duration
	// inflight is what the agent had in all, with this one, when it was sent.
	inflight int
	// kib is what it counts for until it is acknowledged.
	kib int

	listing
	// begunAt is since when the handler is known to run; 0 is not known.
	begunAt time.Duration

	stopping

	// freed means that its slot no longer counts: its end was proposed.
	freed bool
	// repeats are results that came while the end was being recorded. They are
	// answered with what was recorded.
	repeats []repeat

	account
	deadlines
	timer timer
}

// listing is what the lists of its agent have said of an attempt.
type listing struct {
	// mark is the list that named it last.
	mark uint64
	// omittedUntil is when its lease ends at the latest, since a hello did not list it; 0 while none has left it out.
	omittedUntil time.Duration
	// outboxUntil is how long the result that the agent has announced is awaited.
	outboxUntil time.Duration
}

// stopping is why an attempt is to end before its handler has done its work.
type stopping struct {
	cancelled    bool
	displaced    bool // a newer job takes its place in a limit: its cancellation is proposed
	cancelReason string
	// overdue is why it is taken from its agent, which did not end it in time; "" while it
	// is not. It ends when the agent no longer lists it, or with its lease: see takeBack.
	overdue string
}

// policy is what of the job decides about its next state.
type policy struct {
	maxAttempts int
	failures    int
	lost        int
	snoozed     int
	retry       job.Retry
	timeout     time.Duration
	lease       time.Duration
}

// account is what the agent has told of its work.
type account struct {
	// logSeq is the newest line of its log that was taken, logKept the newest known to
	// be recorded. resendAt is from when on the agent may be asked again for lines that
	// are missing, resends how often in a row a result had to wait for them.
	logSeq, logKept int64
	// saving is set while a checkpoint is on its way into the log.
	saving   bool
	resendAt time.Duration
	resends  int
	// progress is the newest that is not recorded, progressed when one was recorded.
	progress   *job.Progress
	progressed time.Duration
}

// deadlines are by the term's clock; 0 is none. They are looked at together, with one
// timer for the earliest.
type deadlines struct {
	ackBy      time.Duration
	timeoutAt  time.Duration
	stopBy     time.Duration
	progressAt time.Duration
}

// hasBegun reports whether the agent has ever said what only a handler can cause.
func (att *attempt) hasBegun() bool {
	return att.phase == running || att.begunAt != 0 || att.progressed != 0 || att.progress != nil || att.logSeq > 0
}

// hold notes that an agent has a job, as the row says.
func (t *term) hold(a *agent, row *job.Job) *attempt {
	att := &attempt{
		id: row.ID, fence: row.Fence, typ: row.Type, agent: a, slot: len(a.held),
		policy: policy{
			maxAttempts: row.MaxAttempts, failures: row.Failures, lost: row.Lost, snoozed: row.Snoozed, retry: row.Retry,
			timeout: row.Timeout.Duration(), lease: row.Lease.Duration(),
		},
		phase: sent, stopping: stopping{cancelled: row.CancelRequested, cancelReason: row.CancelReason},
	}
	if row.State == job.Running {
		att.phase = running
	}
	att.timer.owner = att
	a.held = append(a.held, att)
	t.attempts[att.id] = att
	t.share(att, a, row)
	return att
}

// forget lets go of an attempt that the log has ended. It may be called twice.
func (t *term) forget(att *attempt) {
	if !att.step(stepForget) {
		return
	}
	t.timers.stop(&att.timer)
	t.uncharge(att)
	if t.attempts[att.id] == att {
		delete(t.attempts, att.id)
	}
	a := att.agent
	last := len(a.held) - 1
	a.held[att.slot] = a.held[last]
	a.held[att.slot].slot = att.slot
	a.held[last] = nil
	a.held = a.held[:last]
	if att.begunAt != 0 {
		a.running--
	}
	if att.freed {
		a.freed--
	} else {
		t.update(a)
	}
	switch {
	case len(a.held) > 0:
	case a.gone:
		t.dismiss(a)
	case a.row.Order != nil:
		t.idle = append(t.idle, a)
	}
	if att.shares != nil {
		t.shared.end(att.shares, att.freed, att.zone) // last: whoever waits for it finds the agent free
	}
}

// share counts the attempt against what its job shares with others.
func (t *term) share(att *attempt, a *agent, row *job.Job) {
	d := demandOf(row)
	if d.claims == "" && len(t.shared.fair) == 0 {
		return
	}
	if g := t.groups[d]; g != nil && g.shares != nil {
		att.shares = g.shares
		att.shares.refs++
	} else {
		att.shares = t.shared.of(d)
	}
	if att.shares != nil {
		att.zone = t.shared.hold(att.shares, a)
	}
}

// free counts the attempt's slot as free from now on: the agent has sent the
// result, or the attempt is taken from it.
func (t *term) free(att *attempt) {
	if att.freed || att.phase == ended {
		return
	}
	att.freed = true
	att.agent.freed++
	if att.shares != nil {
		att.shares.inflight(-1)
	}
	t.update(att.agent)
}

// dispatchTo sends the attempt to its agent, which is connected and welcomed.
func (t *term) dispatchTo(att *attempt, row *job.Job, now time.Duration, fx *effects) {
	a := att.agent
	att.step(stepSend)
	decided := cmp.Or(att.sentAt, max(now, 1)) // also of one that is sent again
	att.unsent, att.session, att.sentAt, att.inflight = nil, a.session, max(now, 1), a.inflight()
	att.number, att.omittedUntil = t.numberFor(a, now), 0
	if att.kib == 0 {
		t.charge(att, row)
	}
	att.ackBy = now + t.settings.AckTimeout.Duration()
	t.arm(att)
	fx.send(a, wire.Message{Dispatch: &wire.Dispatch{
		Job: row.ID, Fence: row.Fence, Type: row.Type, Queue: row.Queue,
		Attempt: row.Attempt(), MaxAttempts: row.MaxAttempts, Priority: row.Priority,
		Payload: row.Payload, PayloadBytes: row.PayloadBytes, CreatedAt: int64(row.CreatedAt),
		Timeout: int64(row.Timeout), Lease: int64(row.Lease), Metadata: row.Metadata.Map(), Tags: row.Tags,
		CorrelationID: row.CorrelationID, Traceparent: row.Traceparent, Schedule: row.Schedule, Tick: int64(row.Tick),
		Batch: row.Batch, CallbackOf: row.CallbackOf,
		Snoozed: row.Snoozed, Checkpoint: row.CheckpointData(), Steps: stepsOf(row), Number: att.number, StartWithin: startWithin(att, row, decided),
	}})
	if att.cancelled {
		t.askToStop(att, now, fx)
	}
}

// latestStart is how long after the decision a job with a rate may begin.
const latestStart = 2 * time.Second

// startWithin returns wire.Dispatch.StartWithin. A node or an agent that was frozen would have
// all begin at once that was decided meanwhile. A job that was handed back already is not asked
// for it again: where everything takes long it would never run.
func startWithin(att *attempt, row *job.Job, decided time.Duration) int64 {
	n := len(row.Attempts)
	if att.agent.heard == 0 || att.shares == nil || len(att.shares.charges) == 0 || n > 1 && row.Attempts[n-2].Outcome == job.OutcomeRevoked {
		return 0
	}
	return max(1, (decided - att.agent.heard + latestStart).Milliseconds())
}

// resend sends a dispatch that was lost between this node and the agent's. The agent
// does not begin an attempt twice, should it have got it all the same.
func (t *term) resend(att *attempt, fx *effects) {
	session := att.session
	fx.after = append(fx.after, func(ctx context.Context) {
		row, err := t.s.machine.Job(ctx, att.id)
		if err != nil {
			t.log.WarnContext(ctx, "job of a lost dispatch not read", obs.JobID(att.id), obs.Err(err))
			return // it is tried again when it is not acknowledged in time
		}
		t.do(ctx, func(fx *effects) {
			a := att.agent
			if att.phase == strayed && att.overdue == "" && a.welcomed && a.session == session && row.Fence == att.fence && row.State.Active() {
				att.resent = true
				t.dispatchTo(att, row, t.now(), fx)
			}
		})
	})
}

// acknowledge notes that the agent has the attempt.
func (t *term) acknowledge(att *attempt) {
	if !att.step(stepAck) {
		return
	}
	att.ackBy = 0
	t.uncharge(att)
	t.arm(att)
}

// begin records when the handler started, and arms the leader's timeout for the attempt.
func (t *term) begin(att *attempt, since, now time.Duration) {
	att.step(stepTake)
	if att.begunAt == 0 {
		att.begunAt = max(since, 1)
		att.agent.running++
		t.proved(att.agent)
		if now-att.begunAt >= prefetchBelow {
			att.agent.runsLong()
			t.paces.set(att.typ, max(t.paces[att.typ], prefetchBelow))
			t.update(att.agent)
		}
		if att.timeout > 0 {
			att.timeoutAt = max(att.begunAt+att.timeout, now) + t.settings.CancelGrace.Duration()
			t.arm(att)
		}
	}
}

// arm sets the timer to the attempt's earliest deadline.
func (t *term) arm(att *attempt) {
	earliest := att.progressAt
	if att.agent.connected {
		// Without a connection nothing may be concluded but from the lease.
		for _, at := range [...]time.Duration{att.ackBy, att.timeoutAt, att.stopBy} {
			if at != 0 && (earliest == 0 || at < earliest) {
				earliest = at
			}
		}
	}
	if earliest == 0 || att.phase.over() {
		t.timers.stop(&att.timer)
		return
	}
	t.setTimer(&att.timer, earliest)
}

// expire implements expirer.
func (att *attempt) expire(t *term, now time.Duration, fx *effects) {
	if att.phase.over() {
		return
	}
	reached := func(at time.Duration) bool { return at != 0 && at <= now }
	if reached(att.progressAt) {
		t.recordProgress(att, now, fx)
	}
	if att.agent.connected && att.outboxUntil <= now {
		switch {
		case reached(att.stopBy):
			t.takeBack(att, "the attempt did not end within its grace after it was cancelled", fx)
		case reached(att.timeoutAt):
			t.takeBack(att, "the attempt took longer than its timeout of "+job.DurationOf(att.timeout).String()+" and the agent did not end it", fx)
		case reached(att.ackBy) && att.phase == strayed:
			att.ackBy = now + t.settings.AckTimeout.Duration()
			if att.agent.welcomed { // else its welcome sends it
				t.resend(att, fx)
			}
		case reached(att.ackBy) && att.phase == unlisted:
			t.failed(att, failedAck, now)
			t.revoke(att, "the agent did not acknowledge the dispatch within "+t.settings.AckTimeout.String(), fx)
		case reached(att.ackBy):
			att.ackBy = 0 // the agent's next heartbeat tells, or its lease ends
		}
	}
	t.arm(att)
}

// dropFrom tells the agent that it no longer owns the attempt.
func (t *term) dropFrom(att *attempt, reason string, fx *effects) {
	if att.phase.away() {
		fx.send(att.agent, wire.Message{Cancel: &wire.Cancel{Job: att.id, Fence: att.fence, Reason: reason, Drop: true}})
	}
}

// finish has the attempt's end recorded. answer, which may be nil, is told whether
// it was; it is not called when that will never be known.
func (t *term) finish(att *attempt, fin *command.Finish, fx *effects, answer func(accepted bool, reason string, fx *effects)) {
	before := att.phase
	att.step(stepEnd)
	if fin.Next.DeadLetter() && fin.Error != nil {
		fin.Pattern = job.ErrorPattern(fin.Error.Message)
	}
	took := time.Duration(-1)
	if att.sentAt > 0 {
		took = t.now() - att.sentAt
	}
	t.arm(att)
	t.free(att)
	size := finishBytes(fin)
	t.backlog.Add(size)
	fx.propose(fin, func(r command.Result, err error, fx *effects) {
		t.backlog.Add(-size)
		switch {
		case err != nil:
			// Unknown, and then the term is over; or never possible. An agent that
			// still has the result sends it again.
			if att.phase == ending {
				att.phase = before
				if leader.NoDiskSpace(err) {
					t.withhold(att, fx)
				}
			}
		case r.Err == nil:
			t.s.metrics.outcome(att.typ, fin, took)
			if fin.Outcome != job.OutcomeRevoked && fin.Outcome != job.OutcomeLost {
				t.unavoid(att.id)
			}
			t.forget(att)
		default:
			t.forget(att)
		}
		for _, again := range att.repeats {
			t.answerFromState(again, fx)
		}
		att.repeats = nil
		switch {
		case answer == nil || err != nil:
		case r.Err != nil:
			answer(false, r.Err.Message, fx)
		default:
			answer(true, "", fx)
		}
	})
}

// revoke takes back an attempt that the agent has not begun, as far as one knows.
// When it was sent, nobody can know: a job that may be executed only once has ended
// then.
func (t *term) revoke(att *attempt, why string, fx *effects) {
	if att.phase.over() || t.endOverdue(att, fx) {
		return
	}
	if att.phase.away() && att.maxAttempts == 1 {
		t.lose(att, why+"; it may have begun, and with max_attempts 1 it is not executed again", fx)
		return
	}
	t.dropFrom(att, why, fx)
	fin := &command.Finish{
		Job: att.id, Fence: att.fence, Outcome: job.OutcomeRevoked, Next: job.Pending,
		Error: &job.Failure{Kind: "revoked", Message: why},
	}
	if att.cancelled {
		fin.Next = job.Cancelled
	}
	t.finish(att, fin, fx, nil)
}

// lose ends an attempt whose agent no longer has it, or can no longer be asked. A
// lost attempt is not counted as a failure, until there are too many of them.
func (t *term) lose(att *attempt, why string, fx *effects) {
	if att.phase.over() || t.endOverdue(att, fx) {
		return
	}
	t.dropFrom(att, why, fx)
	fin := &command.Finish{
		Job: att.id, Fence: att.fence, Outcome: job.OutcomeLost, Next: job.Pending,
		Error: &job.Failure{Kind: "lost", Message: why},
	}
	switch {
	case att.cancelled:
		fin.Next = job.Cancelled
	case att.maxAttempts == 1, int64(att.lost) >= t.settings.MaxLost:
		fin.Next = job.Failed
	}
	t.finish(att, fin, fx, nil)
}

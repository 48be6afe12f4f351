package scheduler

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Handler backoff withholds one job type from one agent while its handler is not ready, as when a push
// endpoint is down. The backlog stays pending or goes to other agents, and the agent's slots stay free for
// its other types. After each pause, the next jobs test the handler.
const (
	// handlerOutageStreak is the number of consecutive not-ready results that make an outage.
	handlerOutageStreak = 3
	// A pause lasts a quarter of the outage so far, within these bounds.
	minHandlerPause = time.Second
	maxHandlerPause = 10 * time.Second
	// maxRequestedHandlerPause limits the longer pause that a handler can request.
	maxRequestedHandlerPause = time.Minute
)

// handlerBackoff is the state of one of an agent's handlers. The zero value is a ready handler.
type handlerBackoff struct {
	// streak counts the consecutive not-ready results, and since is the time of the first.
	streak int
	since  time.Duration
	// pausedBy is the failure that started the current pause, or nil.
	pausedBy *job.Failure
	// lastSuccess is the newest attempt that has completed.
	lastSuccess job.Fence
}

// reportsNotReady reports whether a result blames the handler instead of the job.
func reportsNotReady(res *wire.Result) bool {
	isRetry := res.Outcome == job.OutcomeSnoozed.String() || res.Outcome == job.OutcomeFailed.String()
	return isRetry && res.Error != nil && slices.Contains([]string{wire.KindNotReady, wire.KindNoResult}, res.Error.Kind)
}

// finishAsNotReady backs off from the attempt's handler, and returns the command that ends the attempt.
func (t *leaderTerm) finishAsNotReady(att *attempt, res *wire.Result, now time.Duration) *command.FinishAttempt {
	failure, retryAfter := failureFromWire(res.Error)
	wait, pause := job.Duration(res.SnoozeMillis), retryAfter.Duration()
	mayHaveRun := res.Outcome == job.OutcomeFailed.String()
	if mayHaveRun {
		wait, pause = retryAfter, 0
	}
	inOutage := t.backOffHandler(att, failure, pause, now)
	switch {
	case failure.Permanent, mayHaveRun && att.maxAttempts == 1:
		return t.outcomePolicy.retryOrFail(att, job.OutcomeFailed, failure, true, 0)
	case failure.Kind == wire.KindNoResult:
		return t.outcomePolicy.retryOrFail(att, job.OutcomeFailed, failure, !att.retryPolicy.Allows(failure), retryAfter)
	case !inOutage: // the job may be at fault, so max_snoozes applies
		return t.outcomePolicy.finishAsSnoozed(att, job.OutcomeFailed, failure, wait)
	}
	runAt := t.scheduler.machine.Now().Add(max(wait, job.MinSnooze))
	return &command.FinishAttempt{Outcome: job.OutcomeSnoozed, Error: failure, NextState: job.Scheduled, RunAt: runAt, Uncounted: true}
}

// backOffHandler records that the attempt's handler is not ready, and pauses it after a streak. It
// ignores the result if the handler has completed another job since this job's previous attempt.
func (t *leaderTerm) backOffHandler(att *attempt, failure *job.Failure, requested, now time.Duration) (inOutage bool) {
	a, b := att.agent, att.agent.handlerBackoffs[att.jobType]
	if b == nil {
		if a.handlerBackoffs == nil {
			a.handlerBackoffs = make(map[string]*handlerBackoff)
		}
		b = new(handlerBackoff)
		a.handlerBackoffs[att.jobType] = b
	}
	if att.previousFence != 0 && b.lastSuccess >= att.previousFence {
		return false
	}
	b.streak++
	if b.streak == 1 {
		b.since = now
	}
	inOutage = b.streak >= handlerOutageStreak
	if inOutage && b.pausedBy == nil {
		setPause := func(cause *job.Failure) {
			b.pausedBy = cause
			a.prefetchSuspended = true
			if a.class != nil {
				t.placement.enableAgent(a)
			}
		}
		setPause(failure)
		pause := max(minHandlerPause, min((now-b.since)/4, maxHandlerPause), min(requested, maxRequestedHandlerPause))
		t.after(pause, func() { setPause(nil) })
	}
	return inOutage
}

func (a *agent) recordHandlerReady(att *attempt, res *wire.Result) {
	if b := a.handlerBackoffs[att.jobType]; b != nil {
		b.streak = 0
		if res.Outcome == job.OutcomeCompleted.String() {
			b.lastSuccess = max(b.lastSuccess, att.fence)
		}
	}
}

// handlerPausedBy returns the failure for which a job type is withheld from the agent, or nil.
func (a *agent) handlerPausedBy(jobType string) *job.Failure {
	if b := a.handlerBackoffs[jobType]; b != nil {
		return b.pausedBy
	}
	return nil
}

// withoutPausedHandlers returns the registration that determines the agent's class.
func (a *agent) withoutPausedHandlers() *model.Agent {
	r := a.registration
	r.Capabilities = slices.DeleteFunc(slices.Clone(r.Capabilities), func(c job.Capability) bool { return a.handlerPausedBy(c.Type) != nil })
	return &r
}

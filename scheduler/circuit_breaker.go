package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// An agent that sends heartbeats and does not take what it is given would get every job
// again and again, for as long as it has slots. So one that fails several times in a row
// is held back: it gets nothing for a while, which doubles each time, and then as many
// jobs as its window, one at first. Each job that it begins or ends doubles the window,
// until it is as large as its slots. What runs at the agent already does not count.
//
// An agent that nobody knows begins with a window too, a larger one: jobs that may be
// executed only once end when it does not take them, and it shall not get thousands first.

const (
	// maxConsecutiveFailures is how many failures in a row are taken for accidents.
	maxConsecutiveFailures = 2
	// initialWindow is the window of an agent that has not begun anything yet. It costs a
	// good one with more slots the time until its first jobs have begun.
	initialWindow = 64
	// An agent is held back for minBreakerPause, doubled each time up to maxBreakerPause.
	minBreakerPause = time.Second
	maxBreakerPause = time.Minute
)

// deliveryFailure is how an agent can fail to take a job.
type deliveryFailure string

const (
	failureUnacked  deliveryFailure = "unacknowledged"
	failureRejected deliveryFailure = "rejected"
	failureLost     deliveryFailure = "lost"
)

// circuitBreaker is how an agent has dealt with what it was given.
type circuitBreaker struct {
	agent *agent
	// failures counts those in a row, last is what the newest one was.
	failures    int
	lastFailure deliveryFailure
	// window is how much it may have beside what runs, 0 is no bound; it gets nothing
	// before until. rounds is how often it was held back in a row.
	window int
	until  time.Duration
	trips  int
	timer  timerq.Timer
}

// noteDeliveryFailure notes that an agent has not taken the attempt, over the connection that it still
// has: a process that was started anew cannot know of it. The job goes to another agent
// first.
func (t *term) noteDeliveryFailure(att *attempt, how deliveryFailure, now time.Duration) {
	if !att.phase.finishing() && att.session == att.agent.session {
		t.avoidAgent(att, now)
		t.countBreakerFailure(att, how, now)
	}
}

// countBreakerFailure holds the agent back if that was one failure too many.
func (t *term) countBreakerFailure(att *attempt, how deliveryFailure, now time.Duration) {
	a := att.agent
	if att.session != a.session || a.row.Status != job.AgentReady {
		return
	}
	x := &a.breaker
	x.failures++
	x.lastFailure = how
	if x.failures <= maxConsecutiveFailures || now < x.until {
		return
	}
	pause := min(minBreakerPause<<min(x.trips, 10), maxBreakerPause)
	x.trips++
	x.window, x.until = 1, now+pause
	t.timers.Set(&x.timer, x.until)
	t.s.metrics.heldBack[how].Inc()
	t.log.Warn("agent held back: it does not take what it is given",
		obs.Agent(a.id), obs.Session(a.session), obs.Reason(string(how)), obs.Count(x.failures), obs.Took(pause))
	t.updateCredit(a)
}

// noteDeliverySuccess notes that an agent has begun or ended what it was given.
func (t *term) noteDeliverySuccess(a *agent) {
	x := &a.breaker
	x.failures = 0
	if x.window == 0 {
		return
	}
	if x.window *= 2; x.window >= a.row.Slots {
		if x.tripped() {
			t.log.Info("agent is no longer held back", obs.Agent(a.id), obs.Session(a.session))
		}
		x.window, x.trips, x.until = 0, 0, 0
		t.timers.Stop(&x.timer)
	}
	t.updateCredit(a)
}

// breakerAllows reports whether the agent may be given another job, as far as it has taken
// those before.
func (t *term) breakerAllows(a *agent) bool {
	x := &a.breaker
	return x.window == 0 || t.now() >= x.until && a.inflight() < a.running+x.window
}

// tripped reports whether the agent has failed so often that it gets less.
func (x *circuitBreaker) tripped() bool { return x.trips > 0 }

// expire implements expirer: the agent is tried again.
func (x *circuitBreaker) expire(t *term, _ time.Duration, _ *effects) { t.updateCredit(x.agent) }

// HeldBack is defined in package api.
type HeldBack = api.HeldBack

// heldBackStatus returns why an agent is held back, nil when it is not.
func (t *term) heldBackStatus(a *agent) *HeldBack {
	x := &a.breaker
	if !x.tripped() {
		return nil
	}
	h := &HeldBack{Reason: string(x.lastFailure), Failures: x.failures, Window: x.window}
	if wait := x.until - t.now(); wait > 0 {
		h.Until = job.TimeOf(time.Now().Add(wait))
	}
	return h
}

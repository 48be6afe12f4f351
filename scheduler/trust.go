package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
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
	// failuresMost is how many failures in a row are taken for accidents.
	failuresMost = 2
	// newcomerWindow is the window of an agent that has not begun anything yet. It costs a
	// good one with more slots the time until its first jobs have begun.
	newcomerWindow = 64
	// An agent is held back for heldBackFirst, doubled each time up to heldBackMost.
	heldBackFirst = time.Second
	heldBackMost  = time.Minute
)

// failing is how an agent can fail to take a job.
type failing string

const (
	failedAck    failing = "unacknowledged"
	failedReject failing = "rejected"
	failedLost   failing = "lost"
)

// trust is how an agent has dealt with what it was given.
type trust struct {
	agent *agent
	// failures counts those in a row, last is what the newest one was.
	failures int
	last     failing
	// window is how much it may have beside what runs, 0 is no bound; it gets nothing
	// before until. rounds is how often it was held back in a row.
	window int
	until  time.Duration
	rounds int
	timer  timer
}

// failed notes that an agent has not taken the attempt, over the connection that it still
// has: a process that was started anew cannot know of it. The job goes to another agent
// first.
func (t *term) failed(att *attempt, how failing, now time.Duration) {
	if !att.phase.over() && att.session == att.agent.session {
		t.avoid(att, now)
		t.distrust(att, how, now)
	}
}

// distrust holds the agent back if that was one failure too many.
func (t *term) distrust(att *attempt, how failing, now time.Duration) {
	a := att.agent
	if att.session != a.session || a.row.Status != job.AgentReady {
		return
	}
	x := &a.trust
	x.failures++
	x.last = how
	if x.failures <= failuresMost || now < x.until {
		return
	}
	pause := min(heldBackFirst<<min(x.rounds, 10), heldBackMost)
	x.rounds++
	x.window, x.until = 1, now+pause
	t.setTimer(&x.timer, x.until)
	t.s.metrics.heldBack[how].Inc()
	t.log.Warn("agent held back: it does not take what it is given",
		obs.Agent(a.id), obs.Session(a.session), obs.Reason(string(how)), obs.Count(x.failures), obs.Took(pause))
	t.update(a)
}

// proved notes that an agent has begun or ended what it was given.
func (t *term) proved(a *agent) {
	x := &a.trust
	x.failures = 0
	if x.window == 0 {
		return
	}
	if x.window *= 2; x.window >= a.row.Slots {
		if x.heldBack() {
			t.log.Info("agent is no longer held back", obs.Agent(a.id), obs.Session(a.session))
		}
		x.window, x.rounds, x.until = 0, 0, 0
		t.timers.stop(&x.timer)
	}
	t.update(a)
}

// trusted reports whether the agent may be given another job, as far as it has taken
// those before.
func (t *term) trusted(a *agent) bool {
	x := &a.trust
	return x.window == 0 || t.now() >= x.until && a.inflight() < a.running+x.window
}

// heldBack reports whether the agent has failed so often that it gets less.
func (x *trust) heldBack() bool { return x.rounds > 0 }

// expire implements expirer: the agent is tried again.
func (x *trust) expire(t *term, _ time.Duration, _ *effects) { t.update(x.agent) }

// HeldBack is why an agent gets less than it has slots.
type HeldBack struct {
	// Reason is what it did last with a job: unacknowledged, rejected or lost.
	Reason string `json:"reason"`
	// Failures counts the jobs in a row that it did not take.
	Failures int `json:"failures"`
	// Window is how many it is given beside those that it executes, from Until on.
	Window int      `json:"window"`
	Until  job.Time `json:"until,omitempty,omitzero"`
}

// heldBack returns why an agent is held back, nil when it is not.
func (t *term) heldBack(a *agent) *HeldBack {
	x := &a.trust
	if !x.heldBack() {
		return nil
	}
	h := &HeldBack{Reason: string(x.last), Failures: x.failures, Window: x.window}
	if wait := x.until - t.now(); wait > 0 {
		h.Until = job.TimeOf(time.Now().Add(wait))
	}
	return h
}

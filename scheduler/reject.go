package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// How long a job is kept from an agent that has failed to take it: minRejectBackoff, doubled
// with each such failure of the job up to maxRejectBackoff.
const (
	minRejectBackoff = time.Second
	maxRejectBackoff = 30 * time.Second
)

// rejectBackoff is which agents a job is not given to for a while, because they have
// rejected it, not acknowledged it or lost it.
type rejectBackoff struct {
	id         job.ID
	until      map[string]time.Duration
	rejections int
	// group and entry are set while the job is parked: every agent that has credit for
	// it has failed to take it.
	group *readyGroup
	entry window.Job
	timer timerq.Timer
}

// handleReject takes back an attempt that its agent will not execute. The handler has
// not begun, so this is safe for jobs that may be executed only once. When the agent has
// said before that it has, only a result ends the attempt, or the end of its lease.
func (t *term) handleReject(a *agent, m *wire.Reject, now time.Duration, fx *effects) {
	att := t.ownedAttempt(a, m.Job, m.Fence)
	if att == nil || att.phase.finishing() {
		return
	}
	if att.hasStarted() {
		t.log.Warn("an agent rejects what it has begun; the attempt goes on",
			obs.Agent(a.id), obs.JobID(att.id), obs.Fence(att.fence))
		return
	}
	t.avoidAgent(att, now)
	if !att.phase.acknowledged() || a.running == 0 {
		t.countBreakerFailure(att, failureRejected, now) // else it is busy, and another may be idle
	}
	reason := textutil.Prefix(m.Reason, maxFailureMessage)
	if reason == "" {
		reason = "the agent rejected the job"
	}
	fin := &command.Finish{
		Job: att.id, Fence: att.fence, Outcome: job.OutcomeRevoked, NextState: job.Pending,
		Error: &job.Failure{Kind: "rejected", Message: reason},
	}
	if att.cancelled {
		fin.NextState = job.Cancelled
	}
	t.proposeFinish(att, fin, fx, nil)
}

// avoidAgent has a job go to another agent than that of its attempt for a while.
func (t *term) avoidAgent(att *attempt, now time.Duration) {
	av := t.avoided[att.id]
	if av == nil {
		av = &rejectBackoff{id: att.id, until: make(map[string]time.Duration)}
		av.timer.Owner = av
		t.avoided[att.id] = av
	}
	backOff := min(minRejectBackoff<<min(av.rejections, 10), maxRejectBackoff)
	av.rejections++
	av.until[att.agent.id] = now + backOff
	// Kept for longer than it is heeded, so that the back-off grows.
	t.timers.Set(&av.timer, now+2*maxRejectBackoff)
}

// parkJob keeps a job out of its window until the first of the agents that have
// failed to take it may be tried again, or minRejectBackoff has passed: another agent may
// have come free.
func (t *term) parkJob(g *readyGroup, e window.Job) {
	av := t.avoided[e.ID]
	now := t.now()
	earliest := now + minRejectBackoff
	for _, at := range av.until {
		if at > now {
			earliest = min(earliest, at)
		}
	}
	av.group, av.entry = g, e
	t.timers.Set(&av.timer, earliest)
}

// expire implements expirer.
func (av *rejectBackoff) expire(t *term, now time.Duration, _ *effects) {
	if g := av.group; g != nil {
		av.group = nil
		t.timers.Set(&av.timer, now+2*maxRejectBackoff)
		t.enqueue(g, av.entry)
		return
	}
	delete(t.avoided, av.id)
}

// clearAvoidance forgets the rejections of a job that an agent has executed.
func (t *term) clearAvoidance(id job.ID) {
	if av := t.avoided[id]; av != nil {
		t.timers.Stop(&av.timer)
		delete(t.avoided, id)
	}
}

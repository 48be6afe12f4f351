package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wire"
)

// How long a job is kept from an agent that has failed to take it: rejectFirst, doubled
// with each such failure of the job up to rejectMost.
const (
	rejectFirst = time.Second
	rejectMost  = 30 * time.Second
)

// avoidance is which agents a job is not given to for a while, because they have
// rejected it, not acknowledged it or lost it.
type avoidance struct {
	id         job.ID
	until      map[string]time.Duration
	rejections int
	// group and entry are set while the job is parked: every agent that has credit for
	// it has failed to take it.
	group *group
	entry entry
	timer timer
}

// rejected takes back an attempt that its agent will not execute. The handler has
// not begun, so this is safe for jobs that may be executed only once. When the agent has
// said before that it has, only a result ends the attempt, or the end of its lease.
func (t *term) rejected(a *agent, m *wire.Reject, now time.Duration, fx *effects) {
	att := t.owns(a, m.Job, m.Fence)
	if att == nil || att.phase.over() {
		return
	}
	if att.hasBegun() {
		t.log.Warn("an agent rejects what it has begun; the attempt goes on",
			obs.Agent(a.id), obs.JobID(att.id), obs.Fence(att.fence))
		return
	}
	t.avoid(att, now)
	if !att.phase.acknowledged() || a.running == 0 {
		t.distrust(att, failedReject, now) // else it is busy, and another may be idle
	}
	reason := clip(m.Reason, maxFailureMessage)
	if reason == "" {
		reason = "the agent rejected the job"
	}
	fin := &command.Finish{
		Job: att.id, Fence: att.fence, Outcome: job.OutcomeRevoked, Next: job.Pending,
		Error: &job.Failure{Kind: "rejected", Message: reason},
	}
	if att.cancelled {
		fin.Next = job.Cancelled
	}
	t.finish(att, fin, fx, nil)
}

// avoid has a job go to another agent than that of its attempt for a while.
func (t *term) avoid(att *attempt, now time.Duration) {
	av := t.avoided[att.id]
	if av == nil {
		av = &avoidance{id: att.id, until: make(map[string]time.Duration)}
		av.timer.owner = av
		t.avoided[att.id] = av
	}
	backOff := min(rejectFirst<<min(av.rejections, 10), rejectMost)
	av.rejections++
	av.until[att.agent.id] = now + backOff
	// Kept for longer than it is heeded, so that the back-off grows.
	t.setTimer(&av.timer, now+2*rejectMost)
}

// park keeps a job out of its window until the first of the agents that have
// failed to take it may be tried again, or rejectFirst has passed: another agent may
// have come free.
func (t *term) park(g *group, e entry) {
	av := t.avoided[e.id]
	now := t.now()
	earliest := now + rejectFirst
	for _, at := range av.until {
		if at > now {
			earliest = min(earliest, at)
		}
	}
	av.group, av.entry = g, e
	t.setTimer(&av.timer, earliest)
}

// expire implements expirer.
func (av *avoidance) expire(t *term, now time.Duration, _ *effects) {
	if g := av.group; g != nil {
		av.group = nil
		t.setTimer(&av.timer, now+2*rejectMost)
		t.restore(g, av.entry)
		return
	}
	delete(t.avoided, av.id)
}

// unavoid forgets the rejections of a job that an agent has executed.
func (t *term) unavoid(id job.ID) {
	if av := t.avoided[id]; av != nil {
		t.timers.stop(&av.timer)
		delete(t.avoided, id)
	}
}

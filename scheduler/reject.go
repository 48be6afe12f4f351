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

// handleReject takes back an attempt that its agent will not execute. The handler has
// not begun, so this is safe for jobs that may be executed only once. When the agent has
// said before that it has, only a result ends the attempt, or the end of its lease.
func (t *term) handleReject(a *agent, m *wire.Reject, now time.Duration, fx *effects) {
	att := t.attempts.findOwned(a, m.Job, m.Fence)
	if att == nil || att.phase.finishing() {
		return
	}
	if att.hasStarted() {
		t.log.Warn("an agent rejects what it has begun; the attempt goes on",
			obs.Agent(a.id), obs.JobID(att.id), obs.Fence(att.fence))
		return
	}
	t.backoffs.add(att, now)
	if !att.phase.acknowledged() || a.runningCount == 0 {
		t.credits.noteFailure(att, failureRejected, now) // else it is busy, and another may be idle
	}
	reason := textutil.Prefix(m.Reason, maxFailureMessageBytes)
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

// A job is kept from an agent that failed to take it for minRejectBackoff. The time doubles with each
// such failure of the job, up to maxRejectBackoff.
const (
	minRejectBackoff = time.Second
	maxRejectBackoff = 30 * time.Second
)

// rejectBackoff lists the agents that recently rejected, ignored or lost one job.
type rejectBackoff struct {
	jobID        job.ID
	untilByAgent map[string]time.Duration
	rejections   int
	// parkedGroup and parkedJob are set while the job is parked: every agent that has credit for it
	// has failed to take it.
	parkedGroup *readyGroup
	parkedJob   window.Job
	timer       timerq.Timer
}

// rejectBackoffs keeps jobs away from the agents that recently failed to take them.
type rejectBackoffs struct {
	byJob map[job.ID]*rejectBackoff

	clock  termClock
	timers *timerq.Queue
	ready  *readyGroups
}

// add keeps the attempt's job away from its agent for a while.
func (rb *rejectBackoffs) add(att *attempt, now time.Duration) {
	av := rb.byJob[att.id]
	if av == nil {
		av = &rejectBackoff{jobID: att.id, untilByAgent: make(map[string]time.Duration)}
		av.timer.Owner = av
		rb.byJob[att.id] = av
	}
	backOff := min(minRejectBackoff<<min(av.rejections, 10), maxRejectBackoff)
	av.rejections++
	av.untilByAgent[att.agent.id] = now + backOff
	// Kept for longer than it is heeded, so that the back-off grows.
	rb.timers.Set(&av.timer, now+2*maxRejectBackoff)
}

// park holds a job that no available agent may have. It returns to its group when the first backoff
// ends, or after minRejectBackoff, because another agent may have become free.
func (rb *rejectBackoffs) park(g *readyGroup, e window.Job) {
	av := rb.byJob[e.ID]
	now := rb.clock.now()
	earliest := now + minRejectBackoff
	for _, at := range av.untilByAgent {
		if at > now {
			earliest = min(earliest, at)
		}
	}
	av.parkedGroup, av.parkedJob = g, e
	rb.timers.Set(&av.timer, earliest)
}

// expire returns a parked job to its group, or deletes an entry that is no longer needed.
func (rb *rejectBackoffs) expire(av *rejectBackoff, now time.Duration) {
	if g := av.parkedGroup; g != nil {
		av.parkedGroup = nil
		rb.timers.Set(&av.timer, now+2*maxRejectBackoff)
		rb.ready.enqueue(g, av.parkedJob)
		return
	}
	delete(rb.byJob, av.jobID)
}

// remove deletes the backoffs of a job that an agent has executed.
func (rb *rejectBackoffs) remove(id job.ID) {
	if av := rb.byJob[id]; av != nil {
		rb.timers.Stop(&av.timer)
		delete(rb.byJob, id)
	}
}

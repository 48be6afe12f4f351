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
func (t *leaderTerm) handleReject(a *agent, m *wire.Reject, now time.Duration, fx *deferredEffects) {
	att := t.attempts.findOwnedByAgent(a, m.Job, m.Fence)
	if att == nil || att.phase.finishingOrFinished() {
		return
	}
	if att.hasStarted() {
		t.log.Warn("an agent rejects what it has begun; the attempt goes on",
			obs.Agent(a.id), obs.JobID(att.jobID), obs.Fence(att.fence))
		return
	}
	t.rejectBackoffs.add(att, now)
	if !att.phase.acknowledged() || a.startedAttempts == 0 {
		t.credits.recordBreakerFailure(att, failureRejected, now) // else it is busy, and another may be idle
	}
	reason := textutil.ValidUTF8Prefix(m.Reason, maxFailureMessageBytes)
	if reason == "" {
		reason = "the agent rejected the job"
	}
	fin := &command.Finish{
		Job: att.jobID, Fence: att.fence, Outcome: job.OutcomeRevoked, NextState: job.Pending,
		Error: &job.Failure{Kind: "rejected", Message: reason},
	}
	if att.cancelRequested {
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
	jobID          job.ID
	untilByAgent   map[string]time.Duration
	rejectionCount int
	// parkedGroup and parkedJob are set while the job is parked: every agent that has credit for it
	// has failed to take it.
	parkedGroup *readyGroup
	parkedJob   window.Job
	timer       timerq.Timer
}

// rejectBackoffs keeps jobs away from the agents that recently failed to take them.
type rejectBackoffs struct {
	byJob map[job.ID]*rejectBackoff

	clock       termClock
	timers      *timerq.Queue
	readyGroups *readyGroups
}

// add keeps the attempt's job away from its agent for a while.
func (rb *rejectBackoffs) add(att *attempt, now time.Duration) {
	av := rb.byJob[att.jobID]
	if av == nil {
		av = &rejectBackoff{jobID: att.jobID, untilByAgent: make(map[string]time.Duration)}
		av.timer.Owner = av
		rb.byJob[att.jobID] = av
	}
	backOff := min(minRejectBackoff<<min(av.rejectionCount, 10), maxRejectBackoff)
	av.rejectionCount++
	av.untilByAgent[att.agent.id] = now + backOff
	// Kept for longer than it is heeded, so that the back-off grows.
	rb.timers.Set(&av.timer, now+2*maxRejectBackoff)
}

// parkJob holds a job that no available agent may have. It returns to its group when the first backoff
// ends, or after minRejectBackoff, because another agent may have become free.
func (rb *rejectBackoffs) parkJob(g *readyGroup, j window.Job) {
	av := rb.byJob[j.ID]
	now := rb.clock.now()
	earliest := now + minRejectBackoff
	for _, at := range av.untilByAgent {
		if at > now {
			earliest = min(earliest, at)
		}
	}
	av.parkedGroup, av.parkedJob = g, j
	rb.timers.Set(&av.timer, earliest)
}

// handleTimer returns a parked job to its group, or deletes an entry that is no longer needed.
func (rb *rejectBackoffs) handleTimer(av *rejectBackoff, now time.Duration) {
	if g := av.parkedGroup; g != nil {
		av.parkedGroup = nil
		rb.timers.Set(&av.timer, now+2*maxRejectBackoff)
		rb.readyGroups.addToWindow(g, av.parkedJob)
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

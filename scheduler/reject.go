package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// handleReject revokes an attempt that the agent declines to run. The handler has not started, so
// it is safe to requeue the job, even if the job must run at most once.
//
// If the agent has already reported that the handler started, the rejection is ignored. Such an
// attempt ends only with a result or when its lease expires.
func (t *leaderTerm) handleReject(a *agent, m *wire.Reject, now time.Duration, fx *deferredEffects) {
	att := t.attempts.findUnfinished(a, m.Job, m.Fence)
	if att == nil {
		return
	}
	if att.hasStarted() {
		t.log.Warn("ignoring rejection of an attempt that has already started",
			obs.Agent(a.id), obs.JobID(att.jobID), obs.Fence(att.fence))
		return
	}

	a.returnedAttempts++
	if len(m.Options) > 0 {
		t.queueHandBack(att, m.Options)
		return
	}
	t.revokeRejected(att, m, now, fx)
}

// revokeRejected requeues the job of a rejected attempt, and keeps it from the agent for a while.
func (t *leaderTerm) revokeRejected(att *attempt, m *wire.Reject, now time.Duration, fx *deferredEffects) {
	if !att.recalled {
		t.rejectBackoffs.add(att, now)
		// A busy agent that merely returns a job from its queue has not failed.
		if !att.phase.acknowledged() || att.agent.startedAttempts == 0 {
			t.credits.recordDeliveryFailure(att, failureRejected, now)
		}
	}

	reason := textutil.ValidUTF8Prefix(m.Reason, maxFailureMessageBytes)
	if reason == "" {
		reason = "the agent rejected the job"
	}
	failure := &job.Failure{Kind: "rejected", Message: reason}
	fin := t.outcomePolicy.decide(att, ending{outcome: job.OutcomeRevoked, failure: failure})
	fin.RateRefunds = t.limiters.refundRejected(att)
	t.proposeFinish(att, fin, fx, nil)
}

// refundRejected returns the rate units of an attempt whose handler never started. Include the result
// in the command that finishes the attempt.
//
// A key is refunded only if no job with that key has been dispatched since. The next job could
// otherwise start too soon after that later job.
func (li *limiters) refundRejected(att *attempt) (refunds []command.RateRefund) {
	if !att.constraints.isRateLimited() || att.refundableDispatchAt == 0 {
		return nil
	}

	for _, claim := range att.constraints.rateClaims {
		// Check the rate clock too, because log timestamps can repeat after the wall clock is set back.
		isLatestInLog := claim.tentativeDispatches == claim.reportedDispatches &&
			li.store.RateLimiter(claim.key).LastStartMicros == int64(att.refundableDispatchAt)*1000
		isLatestOnRateClock := claim.state.LastStartMicros <= li.rateClockOffsetMicros+att.dispatchSentAt.Microseconds()
		if cost := claim.costMicros(); cost > 0 && isLatestInLog && isLatestOnRateClock {
			claim.state.NextStartMicros -= cost
			li.queueRecheck(&claim.dispatchBlocker)
			refunds = append(refunds, command.RateRefund{Key: claim.key, Micros: cost})
		}
	}
	att.refundableDispatchAt = 0
	return refunds
}

// If an agent fails to accept a job, the job is not offered to the same agent again until a backoff
// has passed. The backoff starts at minRejectBackoff. It doubles each time any agent fails to
// accept the job, up to maxRejectBackoff.
const (
	minRejectBackoff = time.Second
	maxRejectBackoff = 30 * time.Second
)

// rejectBackoff lists the agents that recently rejected, ignored or lost a particular job.
type rejectBackoff struct {
	jobID          job.ID
	untilByAgent   map[string]time.Duration
	rejectionCount int
	// parkedGroup and parkedJob are set while the job is parked, which means temporarily removed
	// from its group. This happens when every agent that has room for the job has recently failed
	// to accept it.
	parkedGroup *readyGroup
	parkedJob   window.Job
	timer       timerq.Timer
}

// rejectBackoffs keeps jobs away from the agents that recently failed to accept them.
type rejectBackoffs struct {
	byJob map[job.ID]*rejectBackoff

	clock       termClock
	timers      *timerq.Queue
	readyGroups *readyGroups
}

// add starts a backoff during which the attempt's job is not offered to the attempt's agent.
func (rb *rejectBackoffs) add(att *attempt, now time.Duration) {
	backoff := rb.byJob[att.jobID]
	if backoff == nil {
		backoff = &rejectBackoff{jobID: att.jobID, untilByAgent: make(map[string]time.Duration)}
		backoff.timer.Owner = backoff
		rb.byJob[att.jobID] = backoff
	}

	// The exponent is capped so that the shift cannot overflow.
	delay := min(minRejectBackoff<<min(backoff.rejectionCount, 10), maxRejectBackoff)
	backoff.rejectionCount++
	backoff.untilByAgent[att.agent.id] = now + delay
	// Keep the entry for a while after the backoff has ended. If the job is rejected again, the
	// stored count makes the next backoff longer.
	rb.timers.Set(&backoff.timer, now+2*maxRejectBackoff)
}

// parkJob sets a job aside for a while, because every available agent recently failed to accept it.
// The job returns to its group as soon as the backoff of one of those agents ends. It returns after
// minRejectBackoff at the latest, because a different agent may become free in the meantime.
func (rb *rejectBackoffs) parkJob(g *readyGroup, j window.Job) {
	backoff := rb.byJob[j.ID]
	now := rb.clock.now()
	earliest := now + minRejectBackoff
	for _, until := range backoff.untilByAgent {
		if until > now {
			earliest = min(earliest, until)
		}
	}

	backoff.parkedGroup = g
	backoff.parkedJob = j
	rb.timers.Set(&backoff.timer, earliest)
}

// handleTimer runs when the timer of a job's backoff entry fires. If the job is parked (set aside
// until a backoff ends), handleTimer returns it to its group for dispatch. Otherwise, it deletes
// the entry.
func (rb *rejectBackoffs) handleTimer(backoff *rejectBackoff, now time.Duration) {
	if g := backoff.parkedGroup; g != nil {
		backoff.parkedGroup = nil
		rb.timers.Set(&backoff.timer, now+2*maxRejectBackoff)
		rb.readyGroups.addToWindow(g, backoff.parkedJob)
		return
	}
	delete(rb.byJob, backoff.jobID)
}

// remove deletes a job's backoffs. It is called after an agent has run the job.
func (rb *rejectBackoffs) remove(id job.ID) {
	if backoff := rb.byJob[id]; backoff != nil {
		rb.timers.Stop(&backoff.timer)
		delete(rb.byJob, id)
	}
}

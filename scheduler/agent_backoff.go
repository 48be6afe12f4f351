package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// Agent backoff stops sending jobs to an agent that sends heartbeats but never accepts its
// jobs. After several consecutive delivery failures, the backoff starts. The agent then receives no
// jobs during a pause, which doubles with each trip.
//
// After the pause, the agent may hold only a limited number of unstarted jobs. This limit is called
// the window. The window starts at one job. It doubles each time the agent starts or finishes a
// job, until it covers all slots.
//
// A new agent also starts with a window. This limits the damage if the new agent is broken, because
// an at-most-once job fails when its dispatch is never acknowledged.

const (
	// backoffFailureThreshold is the number of consecutive failures that are tolerated. The next
	// failure starts the backoff.
	backoffFailureThreshold = 2
	// initialMaxUnstartedJobs limits how many jobs a new agent may have received but not yet
	// started. The limit doubles with each job that starts, so it only briefly slows a healthy
	// agent that has more slots.
	initialMaxUnstartedJobs = 64
	// The pause starts at minBackoffPause and doubles with each trip, up to maxBackoffPause.
	minBackoffPause = time.Second
	maxBackoffPause = time.Minute
)

// deliveryFailure describes how an agent failed to accept a job.
type deliveryFailure string

const (
	failureUnacked  deliveryFailure = "unacknowledged"
	failureRejected deliveryFailure = "rejected"
	failureLost     deliveryFailure = "lost"
)

// agentBackoff limits dispatches to an agent that repeatedly fails to accept jobs.
type agentBackoff struct {
	agent *agent
	// consecutiveFailures counts the delivery failures since the last success, and lastFailure is the latest one.
	consecutiveFailures int
	lastFailure         deliveryFailure
	// maxUnstartedJobs is the window: the number of jobs that the agent may hold in addition to its
	// running jobs. Zero means no limit.
	//
	// After the backoff starts, the agent receives no jobs until pausedUntil. The pause gets longer
	// as consecutiveTrips grows.
	maxUnstartedJobs int
	pausedUntil      time.Duration
	consecutiveTrips int
	pauseTimer       timerq.Timer
}

// tripped reports whether dispatches to the agent are limited because of failures.
func (b *agentBackoff) tripped() bool { return b.consecutiveTrips > 0 }

// recordFailure records a failure. If the backoff starts, it returns how long dispatches are paused.
// Otherwise, it returns zero.
func (b *agentBackoff) recordFailure(failure deliveryFailure, now time.Duration) (pause time.Duration) {
	b.consecutiveFailures++
	b.lastFailure = failure
	if b.consecutiveFailures <= backoffFailureThreshold || now < b.pausedUntil {
		return 0
	}

	// The exponent is capped so that the shift cannot overflow.
	pause = min(minBackoffPause<<min(b.consecutiveTrips, 10), maxBackoffPause)
	b.consecutiveTrips++
	b.maxUnstartedJobs = 1
	b.pausedUntil = now + pause
	return pause
}

// recordSuccess resets the failure count and doubles the limit on unstarted jobs. Once that limit
// reaches the agent's number of slots, the limit is removed.
func (b *agentBackoff) recordSuccess(slots int) {
	b.consecutiveFailures = 0
	b.maxUnstartedJobs *= 2
	if b.maxUnstartedJobs >= slots {
		b.maxUnstartedJobs = 0
		b.consecutiveTrips = 0
		b.pausedUntil = 0
	}
}

// backOffAfterDeliveryFailure records that an agent did not accept an attempt. As a result, the job
// is offered to other agents first.
//
// It does nothing if the attempt was dispatched to an earlier session. The agent may have restarted
// since then, and the new process is not to blame for a dispatch that it never received.
func (t *leaderTerm) backOffAfterDeliveryFailure(att *attempt, failure deliveryFailure, now time.Duration) {
	if !att.phase.finishingOrFinished() && att.dispatchSessionID == att.agent.sessionID {
		t.rejectBackoffs.add(att, now)
		t.credits.recordDeliveryFailure(att, failure, now)
	}
}

// recordDeliveryFailure counts a delivery failure and pauses dispatches to the agent if its backoff
// trips.
func (cr *creditTracker) recordDeliveryFailure(att *attempt, failure deliveryFailure, now time.Duration) {
	a := att.agent
	if att.dispatchSessionID != a.sessionID || a.registration.Status != job.AgentReady {
		return
	}

	b := &a.backoff
	pause := b.recordFailure(failure, now)
	if pause == 0 {
		return
	}

	cr.timers.Set(&b.pauseTimer, b.pausedUntil)
	cr.backoffTripCounters[failure].Inc()
	cr.log.Warn("pausing dispatch to agent after repeated delivery failures",
		obs.Agent(a.id), obs.Session(a.sessionID), obs.Reason(string(failure)),
		obs.Count(b.consecutiveFailures), obs.Elapsed(pause))
	cr.updateAvailability(a)
}

// recordDeliverySuccess records that an agent has started or finished a job.
func (cr *creditTracker) recordDeliverySuccess(a *agent) {
	b := &a.backoff
	wasLimited, wasTripped := b.maxUnstartedJobs > 0, b.tripped()
	b.recordSuccess(a.registration.Slots)
	if !wasLimited {
		return
	}

	if b.maxUnstartedJobs == 0 {
		if wasTripped {
			cr.log.Info("agent recovered from delivery failures", obs.Agent(a.id), obs.Session(a.sessionID))
		}
		cr.timers.Stop(&b.pauseTimer)
	}
	cr.updateAvailability(a)
}

// backoffAllows reports whether the agent's backoff permits another job.
func (cr *creditTracker) backoffAllows(a *agent) bool {
	b := &a.backoff
	if b.maxUnstartedJobs == 0 {
		return true
	}
	return cr.clock.now() >= b.pausedUntil && a.inflightJobs() < a.startedAttempts+b.maxUnstartedJobs
}

// backoffStatus returns the status of the agent's backoff, or nil if it has not tripped.
func (cr *creditTracker) backoffStatus(a *agent) *api.AgentBackoff {
	b := &a.backoff
	if !b.tripped() {
		return nil
	}

	status := &api.AgentBackoff{
		Reason:   string(b.lastFailure),
		Failures: b.consecutiveFailures,
		Window:   b.maxUnstartedJobs,
	}
	if wait := b.pausedUntil - cr.clock.now(); wait > 0 {
		status.Until = job.TimeOf(time.Now().Add(wait))
	}
	return status
}

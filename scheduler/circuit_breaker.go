package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// The circuit breaker stops sending jobs to an agent that sends heartbeats but never accepts its
// jobs. After several consecutive delivery failures, the breaker trips. The agent then receives no
// jobs during a pause, which doubles with each trip.
//
// After the pause, the agent may hold only a limited number of unstarted jobs. This limit is called
// the window. The window starts at one job. It doubles each time the agent starts or finishes a
// job, until it covers all slots.
//
// A new agent also starts with a window. This limits the damage if the new agent is broken, because
// an at-most-once job fails when its dispatch is never acknowledged.

const (
	// breakerFailureThreshold is the number of consecutive failures that are tolerated. The next
	// failure trips the breaker.
	breakerFailureThreshold = 2
	// initialMaxUnstartedJobs limits how many jobs a new agent may have received but not yet
	// started. The limit doubles with each job that starts, so it only briefly slows a healthy
	// agent that has more slots.
	initialMaxUnstartedJobs = 64
	// The pause starts at minBreakerPause and doubles with each trip, up to maxBreakerPause.
	minBreakerPause = time.Second
	maxBreakerPause = time.Minute
)

// deliveryFailure describes how an agent failed to accept a job.
type deliveryFailure string

const (
	failureUnacked  deliveryFailure = "unacknowledged"
	failureRejected deliveryFailure = "rejected"
	failureLost     deliveryFailure = "lost"
)

// circuitBreaker limits dispatches to an agent that repeatedly fails to accept jobs.
type circuitBreaker struct {
	agent *agent
	// consecutiveFailures counts the delivery failures since the last success, and lastFailure is the latest one.
	consecutiveFailures int
	lastFailure         deliveryFailure
	// maxUnstartedJobs is the window: the number of jobs that the agent may hold in addition to its
	// running jobs. Zero means no limit.
	//
	// After the breaker trips, the agent receives no jobs until pausedUntil. The pause gets longer
	// as consecutiveTrips grows.
	maxUnstartedJobs int
	pausedUntil      time.Duration
	consecutiveTrips int
	pauseTimer       timerq.Timer
}

// tripped reports whether dispatches to the agent are limited because of failures.
func (b *circuitBreaker) tripped() bool { return b.consecutiveTrips > 0 }

// recordFailure records a failure. If the breaker trips, it returns how long dispatches are paused.
// Otherwise, it returns zero.
func (b *circuitBreaker) recordFailure(failure deliveryFailure, now time.Duration) (pause time.Duration) {
	b.consecutiveFailures++
	b.lastFailure = failure
	if b.consecutiveFailures <= breakerFailureThreshold || now < b.pausedUntil {
		return 0
	}
	pause = min(minBreakerPause<<min(b.consecutiveTrips, 10), maxBreakerPause)
	b.consecutiveTrips++
	b.maxUnstartedJobs, b.pausedUntil = 1, now+pause
	return pause
}

// recordSuccess resets the failure count and doubles the limit on unstarted jobs. Once that limit
// reaches the agent's number of slots, the limit is removed.
func (b *circuitBreaker) recordSuccess(slots int) {
	b.consecutiveFailures = 0
	if b.maxUnstartedJobs *= 2; b.maxUnstartedJobs >= slots {
		b.maxUnstartedJobs, b.consecutiveTrips, b.pausedUntil = 0, 0, 0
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
		t.credits.recordBreakerFailure(att, failure, now)
	}
}

// recordBreakerFailure counts a delivery failure and pauses dispatches to the agent if its breaker
// trips.
func (cr *creditTracker) recordBreakerFailure(att *attempt, failure deliveryFailure, now time.Duration) {
	a := att.agent
	if att.dispatchSessionID != a.sessionID || a.registration.Status != job.AgentReady {
		return
	}
	b := &a.breaker
	pause := b.recordFailure(failure, now)
	if pause == 0 {
		return
	}
	cr.timers.Set(&b.pauseTimer, b.pausedUntil)
	cr.breakerTripCounters[failure].Inc()
	cr.log.Warn("pausing dispatch to agent after repeated delivery failures",
		obs.Agent(a.id), obs.Session(a.sessionID), obs.Reason(string(failure)), obs.Count(b.consecutiveFailures), obs.Elapsed(pause))
	cr.updateAvailability(a)
}

// recordBreakerSuccess records that an agent has started or finished a job.
func (cr *creditTracker) recordBreakerSuccess(a *agent) {
	b := &a.breaker
	limited, tripped := b.maxUnstartedJobs > 0, b.tripped()
	b.recordSuccess(a.registration.Slots)
	if !limited {
		return
	}
	if b.maxUnstartedJobs == 0 {
		if tripped {
			cr.log.Info("agent recovered from delivery failures", obs.Agent(a.id), obs.Session(a.sessionID))
		}
		cr.timers.Stop(&b.pauseTimer)
	}
	cr.updateAvailability(a)
}

// breakerAllows reports whether the agent's breaker permits another job.
func (cr *creditTracker) breakerAllows(a *agent) bool {
	b := &a.breaker
	return b.maxUnstartedJobs == 0 || cr.clock.now() >= b.pausedUntil && a.inflightJobs() < a.startedAttempts+b.maxUnstartedJobs
}

// trippedBreakerStatus returns the status of the agent's breaker, or nil if it has not tripped.
func (cr *creditTracker) trippedBreakerStatus(a *agent) *api.AgentBackoff {
	b := &a.breaker
	if !b.tripped() {
		return nil
	}
	h := &api.AgentBackoff{Reason: string(b.lastFailure), Failures: b.consecutiveFailures, Window: b.maxUnstartedJobs}
	if wait := b.pausedUntil - cr.clock.now(); wait > 0 {
		h.Until = job.TimeOf(time.Now().Add(wait))
	}
	return h
}

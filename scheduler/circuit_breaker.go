package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// An agent that sends heartbeats but does not take its jobs would receive every job again and again.
// After several consecutive failures its circuit breaker trips: the agent receives nothing for a
// pause that doubles each time, and then only a window of jobs, starting with one. Each job that it
// starts or finishes doubles the window until it covers all slots. Running jobs do not count.
//
// A new agent also starts with a window, because at-most-once jobs fail if it does not take them.

const (
	// breakerFailureThreshold is how many failures in a row are taken for accidents.
	breakerFailureThreshold = 2
	// initialMaxUnstartedJobs is the window of an agent that has not begun anything yet. It costs a
	// good one with more slots the time until its first jobs have begun.
	initialMaxUnstartedJobs = 64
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

// circuitBreaker tracks whether an agent takes the jobs that it is sent.
type circuitBreaker struct {
	agent *agent
	// consecutiveFailures counts the delivery failures since the last success, and lastFailure is the latest one.
	consecutiveFailures int
	lastFailure         deliveryFailure
	// maxUnstartedJobs limits the jobs that the agent may have besides the running ones; zero means no
	// limit. The agent receives no jobs before pausedUntil. consecutiveTrips determines the length of
	// the next pause.
	maxUnstartedJobs int
	pausedUntil      time.Duration
	consecutiveTrips int
	pauseTimer       timerq.Timer
}

// tripped reports whether the agent is held back because of failures.
func (b *circuitBreaker) tripped() bool { return b.consecutiveTrips > 0 }

// recordFailure records a failure. It returns the pause if the breaker trips, and zero otherwise.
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

// recordSuccess records a success, and removes the window once it covers all slots.
func (b *circuitBreaker) recordSuccess(slots int) {
	b.consecutiveFailures = 0
	if b.maxUnstartedJobs *= 2; b.maxUnstartedJobs >= slots {
		b.maxUnstartedJobs, b.consecutiveTrips, b.pausedUntil = 0, 0, 0
	}
}

// backOffAfterDeliveryFailure records that an agent did not take an attempt, so that the job is offered to
// other agents first. Only the current session counts: a restarted process cannot know the attempt.
func (t *leaderTerm) backOffAfterDeliveryFailure(att *attempt, failure deliveryFailure, now time.Duration) {
	if !att.phase.finishingOrFinished() && att.dispatchSessionID == att.agent.sessionID {
		t.rejectBackoffs.add(att, now)
		t.credits.recordBreakerFailure(att, failure, now)
	}
}

// recordBreakerFailure counts a failure against the agent's breaker, and holds the agent back if it trips.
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
	cr.log.Warn("agent held back: it does not take what it is given",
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
			cr.log.Info("agent is no longer held back", obs.Agent(a.id), obs.Session(a.sessionID))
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

// trippedBreakerStatus describes a tripped breaker, and returns nil for any other.
func (cr *creditTracker) trippedBreakerStatus(a *agent) *api.HeldBack {
	b := &a.breaker
	if !b.tripped() {
		return nil
	}
	h := &api.HeldBack{Reason: string(b.lastFailure), Failures: b.consecutiveFailures, Window: b.maxUnstartedJobs}
	if wait := b.pausedUntil - cr.clock.now(); wait > 0 {
		h.Until = job.TimeOf(time.Now().Add(wait))
	}
	return h
}

package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Refilling a slot takes a commit and a network round trip. To hide that delay, an agent that runs
// short jobs receives more jobs than it has slots. This is called prefetching. A prefetched job
// cannot be overtaken or moved to another agent, so the leader prefetches as little as it can:
//
//   - A job is short if a commit takes a noticeable part of its run time. The agent prefetches
//     enough short jobs to stay busy for prefetchCommits commits.
//   - A job below veryShortJobThreshold is short on any disk. The agent prefetches at least one such
//     job per slot, and enough to stay busy for prefetchWorkTarget.
//
// A job is prefetched only if its type is known to be short. Without this rule, an agent could
// prefetch long jobs after a burst of short jobs. The prefetched jobs could then wait at the agent
// for minutes.
//
// Prefetching must not change a job's outcome. Some jobs are therefore never prefetched (see
// mayPrefetch and model.Spec.NeedsFreeSlot), and a pause or cordon recalls the others.
// An agent with a remote handler prefetches nothing, because its loss would cost each such job an attempt.
const (
	veryShortJobThreshold = 50 * time.Millisecond
	prefetchWorkTarget    = 25 * time.Millisecond
	// A job is short if its run time is below both shortJobCommits times the commit latency and
	// longJobThreshold.
	shortJobCommits  = 50
	longJobThreshold = 500 * time.Millisecond
	// prefetchCommits is the amount of work to prefetch per slot, as a multiple of the commit latency.
	// It covers the dispatch's own commit, the commit that it waits behind, the round trip to the agent,
	// and jobs that finish together.
	prefetchCommits = 4
	// maxCommitLatencySample keeps one stalled commit from dominating the moving average.
	maxCommitLatencySample = 100 * time.Millisecond
)

// shortJobThreshold returns the run time below which a job is short.
func shortJobThreshold(commitLatency time.Duration) time.Duration {
	return min(max(shortJobCommits*commitLatency, veryShortJobThreshold), longJobThreshold)
}

// maxInflightJobs returns the maximum number of jobs that the agent may hold: one per slot, plus the
// jobs that it may prefetch under the rules above.
func (a *agent) maxInflightJobs() int {
	jobDuration := a.avgJobDuration
	slots := a.registration.Slots
	runsShortJobs := jobDuration > 0 && jobDuration < shortJobThreshold(a.commitLatency)
	if a.prefetchSuspended || a.remoteTimeouts != nil || a.hasResources() || !runsShortJobs {
		return slots
	}

	workToCover := int64(slots) * int64(prefetchCommits*a.commitLatency)
	prefetched := (workToCover + int64(jobDuration) - 1) / int64(jobDuration) // rounded up
	if jobDuration < veryShortJobThreshold {
		prefetched = max(prefetched, int64(slots)*max(1, int64(prefetchWorkTarget/jobDuration)))
	}
	maxPrefetched := max(64, 4*slots)
	return slots + min(int(prefetched), maxPrefetched)
}

// mayPrefetch reports whether a job may be sent to an agent that has no free slot. A job with a rate or
// concurrency limit may not, because it would use up the limit while it waits.
func (cr *creditTracker) mayPrefetch(jobType string, c *dispatchConstraints) bool {
	limited := c.isRateLimited() || c.isConcurrencyLimited()
	return !limited && !cr.lostAttemptsFail && cr.isShort(jobType)
}

// awaitsSlot reports whether the attempt is in its agent's local queue, judging by the messages that
// the leader has received.
func (att *attempt) awaitsSlot() bool {
	if att.slotFreed || att.hasStarted() {
		return false
	}
	if att.startsAfterReturns == 0 { // it had a free slot, or an earlier leader dispatched it
		return att.phase == phaseQueuedAtAgent
	}
	return att.agent.returnedAttempts < att.startsAfterReturns
}

// prefetchedByTenant counts each tenant's attempts that are waiting for a slot.
func (tb *attemptTable) prefetchedByTenant() map[*tenant]int {
	counts := map[*tenant]int{}
	for _, att := range tb.byJobID {
		if att.constraints != nil && att.awaitsSlot() {
			counts[att.constraints.tenant]++
		}
	}
	return counts
}

// recallPaused recalls the prefetched jobs of paused queues, types and limits.
func (t *leaderTerm) recallPaused(fx *deferredEffects) {
	for _, att := range t.attempts.byJobID {
		if t.gates.isPaused(att.queueAndType(), att.constraints) {
			att.recall("the job's queue, type or limit was paused", fx)
		}
	}
}

// recall asks an agent that has prefetched jobs to reject the attempt, unless its handler has started.
func (att *attempt) recall(reason string, fx *deferredEffects) {
	if a := att.agent; a.session == sessionWelcomed && a.jobsBeyondSlots() > 0 && !att.hasStarted() {
		att.recalled = true
		fx.sendToAgent(a, wire.Message{Recall: &wire.Reject{Job: att.jobID, Fence: att.fence, Reason: reason}})
	}
}

func (cr *creditTracker) isShort(jobType string) bool {
	return cr.avgJobDurations.isBelow(jobType, shortJobThreshold(cr.commitLatency))
}

func (cr *creditTracker) isVeryShort(jobType string) bool {
	return cr.avgJobDurations.isBelow(jobType, veryShortJobThreshold)
}

// observeCommit records how long it took to commit a batch of dispatches.
func (cr *creditTracker) observeCommit(took time.Duration) {
	cr.commitLatency = movingAverage(cr.commitLatency, min(took, maxCommitLatencySample))
}

// observeResult records the run time of an attempt. The caller must update the agent's availability.
func (cr *creditTracker) observeResult(att *attempt, now time.Duration) {
	a := att.agent
	took := a.observeJobDuration(now-att.dispatchSentAt, att.agentJobsAtDispatch)
	cr.avgJobDurations.observe(att.jobType, took)
	a.commitLatency = cr.commitLatency
	if took < shortJobThreshold(cr.commitLatency) {
		a.prefetchSuspended = false
	}
}

// observeRunning stops prefetching for an attempt's agent and job type if the attempt has been
// running for too long to be short.
func (cr *creditTracker) observeRunning(att *attempt, elapsed time.Duration) {
	if elapsed >= shortJobThreshold(cr.commitLatency) {
		att.agent.prefetchSuspended = true
		cr.avgJobDurations.set(att.jobType, max(cr.avgJobDurations[att.jobType], min(elapsed, longJobThreshold)))
		cr.updateAvailability(att.agent)
	}
}

// maxDurationSample caps each sample, so that a single long job cannot dominate the moving average.
const maxDurationSample = time.Second

// avgDurationsByJobType maps each job type to the moving average, over all agents, of how long its
// jobs occupy a slot. Types that have not been measured yet are absent.
type avgDurationsByJobType map[string]time.Duration

// maxTypesWithAvgDuration limits the size of avgDurationsByJobType. The map is cleared when it is
// full.
const maxTypesWithAvgDuration = 10_000

func (d avgDurationsByJobType) observe(jobType string, took time.Duration) {
	d.set(jobType, movingAverage(d[jobType], took))
}

// set stores the average duration of a job type. If the type is new and the map is full, it clears
// the map first.
func (d avgDurationsByJobType) set(jobType string, duration time.Duration) {
	if _, known := d[jobType]; !known && len(d) >= maxTypesWithAvgDuration {
		clear(d)
	}
	d[jobType] = duration
}

// isBelow reports whether jobs of the type are known to take less than limit.
func (d avgDurationsByJobType) isBelow(jobType string, limit time.Duration) bool {
	took, known := d[jobType]
	return known && took < limit
}

// movingAverage adds the sample took to the exponential moving average old, with a weight of one
// eighth. If old is zero, there are no earlier samples, so the result is took.
func movingAverage(old, took time.Duration) time.Duration {
	if old == 0 {
		return took
	}
	return old + (took-old)/8
}

// observeJobDuration updates the agent's average job duration and returns the estimated run time of
// the job.
//
// The inflight argument is the number of jobs that the agent held when the job was dispatched. If
// inflight exceeds the agent's slots, the job spent part of the elapsed time waiting in the agent's
// queue. The estimate excludes this waiting time.
func (a *agent) observeJobDuration(elapsed time.Duration, inflight int) time.Duration {
	took := elapsed
	if inflight > a.registration.Slots {
		took = elapsed * time.Duration(a.registration.Slots) / time.Duration(inflight)
	}
	took = min(max(took, time.Microsecond), maxDurationSample)
	a.avgJobDuration = movingAverage(a.avgJobDuration, took)
	return took
}

package scheduler

import (
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// creditTracker determines each agent's credit, which is the number of additional jobs that the
// agent may receive. The matcher picks agents from heaps that contain only agents with credit.
// Three things limit an agent's credit:
//
//   - its slots, plus the jobs that it may prefetch
//   - its backoff
//   - the total size of the dispatches in flight, of which one agent may use up to a quarter
//
// A dispatch is in flight from the moment the leader chooses the agent until the agent acknowledges
// the dispatch or disconnects.
type creditTracker struct {
	// inflightKiB is the size of all dispatches in flight.
	inflightKiB int
	// dispatchSeq is a logical clock that advances with each dispatch and each new agent. The
	// current value is copied to that agent's lastDispatchSeq. The agent with the lowest value has
	// therefore waited longest for a job.
	dispatchSeq     uint64
	avgJobDurations avgDurationsByJobType
	// commitLatency is the moving average of how long it takes to commit dispatches, or zero if unknown.
	commitLatency time.Duration
	// lostAttemptsFail is set while the cluster setting max_lost is zero.
	lostAttemptsFail bool

	maxInflightBytes int // see Config

	clock               termClock
	timers              *timerq.Queue
	readyGroups         *readyGroups
	log                 *slog.Logger
	backoffTripCounters map[deliveryFailure]prometheus.Counter
	dispatchWakeup      chan struct{}
}

// initAgent initializes the dispatch state of a new agent. The agent is treated as if it had just
// received a job, so equally loaded agents are served before it. Its backoff starts with a
// limit of initialMaxUnstartedJobs.
func (cr *creditTracker) initAgent(a *agent) {
	cr.dispatchSeq++
	a.lastDispatchSeq = cr.dispatchSeq
	a.backoff.agent = a
	a.backoff.maxUnstartedJobs = initialMaxUnstartedJobs
	a.backoff.pauseTimer.Owner = &a.backoff
}

// availableCredit returns how many more jobs the agent may receive now.
func (cr *creditTracker) availableCredit(a *agent) int {
	switch {
	case !a.takesJobs() || !cr.backoffAllows(a):
		return 0
	case a.backoff.maxUnstartedJobs > 0:
		return min(a.startedAttempts+a.backoff.maxUnstartedJobs, a.maxInflightJobs()) - a.inflightJobs()
	}
	return max(0, a.maxInflightJobs()-a.inflightJobs())
}

// mayDispatchNow reports whether an agent that has credit may receive a job with the given type and
// constraints. If the agent has a free slot, any job is allowed. Otherwise the job would be
// prefetched.
func (cr *creditTracker) mayDispatchNow(a *agent, jobType string, constraints *dispatchConstraints, needsFreeSlot bool) bool {
	if a.hasFreeSlot() {
		return true
	}
	return !needsFreeSlot && cr.mayPrefetch(jobType, constraints)
}

// updateAvailability updates the agent's position in the heaps of its class and pools after its
// load or state has changed. If the agent has credit, the class and pools are queued for matching.
func (cr *creditTracker) updateAvailability(a *agent) {
	class := a.class
	if class == nil {
		return
	}

	hasCredit := a.inflightJobs() < a.maxInflightJobs() && cr.backoffAllows(a) && !cr.agentInflightBytesFull(a)
	if !hasCredit {
		class.availableAgents.remove(&a.classHeapEntry)
		for _, entry := range a.poolHeapEntries {
			entry.class.markUnavailable(entry)
		}
		a.units.couldStartJob = false
		return
	}

	class.availableAgents.insertOrFix(&a.classHeapEntry)
	if a.hasResources() {
		cr.readyGroups.limiters.resources.noteAvailability(a)
	}
	cr.readyGroups.queueClassForMatching(class)
	for _, entry := range a.poolHeapEntries {
		entry.class.markAvailable(entry)
		cr.readyGroups.queueClassForMatching(entry.class)
	}
}

// takeCredit uses one of the agent's dispatch credits for a job whose size is given in KiB. The
// credit stays taken until the dispatch appears in the event feed, or releaseCredit is called.
func (cr *creditTracker) takeCredit(a *agent, jobType string, kib int) {
	a.prefetchSuspended = a.prefetchSuspended || !cr.isShort(jobType)
	a.tentativeDispatches++
	a.tentativeKiB += kib
	cr.inflightKiB += kib

	cr.dispatchSeq++
	a.lastDispatchSeq = cr.dispatchSeq
	cr.updateAvailability(a)
}

// releaseCredit returns the credit of one tentative dispatch to the agent.
func (cr *creditTracker) releaseCredit(a *agent) {
	if a.tentativeDispatches > 0 {
		cr.decrementTentative(a)
		cr.updateAvailability(a)
	}
}

// decrementTentative removes one of the agent's tentative dispatches. The size of each dispatch
// is not tracked, so it subtracts their average size from the total. Unlike releaseCredit, it does
// not update the agent's position in the heaps of available agents.
func (cr *creditTracker) decrementTentative(a *agent) {
	if a.tentativeDispatches == 0 {
		return
	}

	kib := a.tentativeKiB / a.tentativeDispatches
	a.tentativeDispatches--
	a.tentativeKiB -= kib
	cr.releaseInflightKiB(kib)
}

// inflightBytesFull reports whether the bytes in flight have reached their limit, which stops all
// dispatching.
func (cr *creditTracker) inflightBytesFull() bool {
	return cr.inflightKiB >= cr.maxInflightBytes/1024
}

// agentInflightBytesFull reports whether the bytes in flight to the agent have reached the
// per-agent limit, which stops dispatching to that agent.
func (cr *creditTracker) agentInflightBytesFull(a *agent) bool {
	maxInflightKiB := cr.maxInflightBytes / 1024
	return a.tentativeKiB+a.unackedKiB >= maxInflightKiB/4
}

// dispatchKiB returns the memory that a job's dispatch needs, at least 1 KiB.
func dispatchKiB(row *model.Job) int { return max(1, query.ReadyJobOf(row).MemoryBytes>>10) }

// chargeUnackedBytes adds the size of a sent dispatch to the bytes in flight.
func (cr *creditTracker) chargeUnackedBytes(att *attempt, row *model.Job) {
	att.unackedKiB = dispatchKiB(row)
	att.agent.unackedKiB += att.unackedKiB
	cr.inflightKiB += att.unackedKiB
}

// releaseUnackedBytes reverses chargeUnackedBytes. It may be called more than once.
func (cr *creditTracker) releaseUnackedBytes(att *attempt) {
	if att.unackedKiB == 0 {
		return
	}

	wasFull := cr.agentInflightBytesFull(att.agent)
	att.agent.unackedKiB -= att.unackedKiB
	cr.releaseInflightKiB(att.unackedKiB)
	att.unackedKiB = 0
	if wasFull {
		cr.updateAvailability(att.agent)
	}
}

// releaseInflightKiB subtracts kib from the total size of the dispatches in flight. If the total
// was at its limit, dispatching had stopped, so it also wakes the dispatch loop.
func (cr *creditTracker) releaseInflightKiB(kib int) {
	wasFull := cr.inflightBytesFull()
	cr.inflightKiB -= kib
	if wasFull {
		chanutil.Notify(cr.dispatchWakeup)
	}
}

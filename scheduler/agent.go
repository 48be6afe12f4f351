package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/selector"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// agent is the leader's state for one agent. It outlives the agent's sessions, because the agent
// keeps its attempts until its lease expires.
type agent struct {
	key job.Key
	// id is the key without the namespace.
	id string
	// row is the latest committed or proposed registration.
	row       job.Agent
	classCost classCost
	// sessionID and nodeID identify the latest session.
	session     string
	node        string
	connectedAt time.Time

	// connected is set while the session is open. welcomeSent is set once the welcome was sent, which
	// precedes any dispatch.
	connected bool
	welcomed  bool
	// registrationRejected is set if the row of the latest session was rejected.
	registrationRejected bool
	// leaseExpired is set once the expiry has been handled. byeReceived is set once the agent has sent
	// a bye.
	leaseExpired, byeReceived bool
	// sentOrderIndex is the index of the stop or restart order that the session was sent.
	sentOrderIndex uint64
	// drainTimer expires when the order is executed even if jobs are still running.
	drainTimer timerq.Timer

	// class is nil while the agent is disabled. classHeapEntry is its entry in that class,
	// poolHeapEntries has its entries in pools, and selectorIndexKeys has its keys in
	// placement.agentsByIndexKey.
	class       *agentClass
	classEntry  agentHeapEntry
	poolEntries []*agentHeapEntry
	indexKeys   []selector.IndexKey
	// rowSnapshot is an immutable copy of registration from when the agent was last enabled, for use
	// without the mutex.
	rowSnapshot *job.Agent
	// lastDispatchSeq orders equally loaded agents: the one that has waited longest goes first.
	lastDispatchSeq uint64

	agentWorkload
	breaker circuitBreaker
	lease   agentLease
	seq     sequenceState
	// lastListID identifies the agent's latest list of attempts; see attemptTable.
	lastListID uint64
	sessionReplacementStats
	twin         twinSync
	scheduleSync localScheduleSync
	gauges       map[string]float64
}

// agentWorkload counts an agent's attempts and reservations.
type agentWorkload struct {
	attempts []*attempt
	// finishingCount counts the attempts whose end is being committed. Their slots are already free.
	finishingCount int
	// reservedCount counts the dispatches that the feed has not reported yet, and
	// uncommittedDispatches those of them that are not committed yet. lastDispatchIndex is the entry
	// of the latest committed one.
	reservedCount, proposingCount int
	lastDispatchIndex             uint64
	// runningCount counts the attempts whose handler is known to have started.
	runningCount int
	// reservedKiB is the size of the reserved dispatches, and unackedKiB the size of those that were
	// sent but not acknowledged.
	reservedKiB, unackedKiB int
	// avgJobDuration is the moving average of how long a job occupies a slot, or zero if unknown.
	avgJobDuration time.Duration
}

// sessionReplacementStats detects two processes that use the same agent ID.
type sessionReplacementStats struct {
	// replacements counts how often an open session was replaced in quick succession, most recently at
	// replacedAt.
	replacements int
	replacedAt   time.Duration
}

// Prefetch: an agent whose jobs are short gets some more than it has slots, so that
// it need not wait for a round trip between two of them; as many as keep it busy
// for prefetchDuration, and none when they take longer than shortJobDuration. Only jobs of types that
// are short wait at an agent: behind a few long ones everything would wait for minutes that
// came in the moment after many short ones.
const (
	shortJobDuration = 50 * time.Millisecond
	prefetchDuration = 25 * time.Millisecond
)

// noteLongJob stops prefetching for the agent, because one of its jobs is not short.
func (a *agent) noteLongJob() { a.avgJobDuration = max(a.avgJobDuration, shortJobDuration) }

// inflight is how many jobs the agent has, or is being given.
func (a *agent) inflight() int { return len(a.attempts) - a.finishingCount + a.reservedCount }

// maxInflight is how many jobs the agent may have at once.
func (a *agent) maxInflight(maxPrefetch int) int {
	if a.avgJobDuration <= 0 || a.avgJobDuration >= shortJobDuration {
		return a.row.Slots
	}
	slots, depth := a.row.Slots, max(1, int(prefetchDuration/a.avgJobDuration))
	if maxPrefetch == 0 {
		maxPrefetch = max(64, 4*slots)
	}
	return slots + max(0, min(maxPrefetch, slots*min(depth, maxPrefetch)))
}

// lessLoaded orders agents for placement: least loaded for its size first.
func (a *agent) lessLoaded(b *agent) bool {
	x, y := a.inflight()*b.row.Slots, b.inflight()*a.row.Slots
	return x < y || x == y && a.lastDispatchSeq < b.lastDispatchSeq
}

// newEnvelope addresses the newest session.
func (a *agent) newEnvelope() wire.Envelope {
	return wire.Envelope{Session: a.session, Node: a.node, Agent: string(a.key)}
}

// maxDurationSample bounds what one long job does to the average.
const maxDurationSample = time.Second

// typeDurations are how long jobs of each type occupy a slot, as moving averages over all agents. One
// that isn't there is not known yet.
type typeDurations map[string]time.Duration

// maxTrackedTypes bounds how many types are remembered; beyond it all are learned anew.
const maxTrackedTypes = 10_000

func (d typeDurations) observe(typ string, took time.Duration) {
	d.set(typ, movingAverage(d[typ], took))
}

// set stores the pace of a type, within maxTrackedTypes.
func (d typeDurations) set(typ string, duration time.Duration) {
	if _, known := d[typ]; !known && len(d) >= maxTrackedTypes {
		clear(d)
	}
	d[typ] = duration
}

// isShort reports whether jobs of a type may wait at an agent.
func (d typeDurations) isShort(typ string) bool {
	took, known := d[typ]
	return known && took < shortJobDuration
}

// movingAverage moves a moving average; zero is none yet.
func movingAverage(old, took time.Duration) time.Duration {
	if old == 0 {
		return took
	}
	return old + (took-old)/8
}

// observeDuration takes into account how long a job took that had come when the agent had this
// many in all: with more than it has slots, part of the time was waiting. It returns the rest.
func (a *agent) observeDuration(elapsed time.Duration, inflight int) time.Duration {
	took := elapsed
	if inflight > a.row.Slots {
		took = elapsed * time.Duration(a.row.Slots) / time.Duration(inflight)
	}
	took = min(max(took, time.Microsecond), maxDurationSample)
	a.avgJobDuration = movingAverage(a.avgJobDuration, took)
	return took
}

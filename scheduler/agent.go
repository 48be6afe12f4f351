package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/selector"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// agent is what the leader knows of one agent. It outlives the agent's sessions:
// as long as its lease runs, it keeps its attempts.
type agent struct {
	key job.Key
	id  string // in its namespace
	// row is what was last recorded or proposed of it.
	row       job.Agent
	classCost classCost
	// session and node are those of the newest session.
	session     string
	node        string
	connectedAt time.Time

	// connected means that the session is up; welcomed that its row is recorded
	// and it has been told so, which comes before any dispatch.
	connected bool
	welcomed  bool
	// unrecorded means that the row of the newest session was rejected.
	unrecorded bool
	// leaseExpired means that its absence past the lease is recorded; left that it said
	// goodbye.
	leaseExpired, left bool
	// sentOrder is the order that the session was told, by its index.
	sentOrder uint64
	// drainTimer ends when the agent is to go whether or not its jobs have ended.
	drainTimer timerq.Timer

	// class is nil while it gets no jobs. home is its place there, and pools are those in the
	// pools that it belongs to; facts are those by which these find it.
	class      *agentClass
	classEntry agentEntry
	pools      []*agentEntry
	facts      []selector.IndexKey
	// profile is an immutable copy of row as of the last enlistment, for use without the mutex.
	profile *job.Agent
	// lastDispatch is when it got its last job, in decisions: the longest idle of the
	// equally loaded goes first.
	lastDispatch uint64

	agentWorkload
	breaker circuitBreaker
	lease   agentLease
	seq     sequenceState
	// lastListID identifies the agent's latest list of attempts; see attemptTable.
	lastListID uint64
	replacementStats
	twin   twinSync
	local  localScheduleSync
	gauges map[string]float64
}

// agentWorkload is what an agent has, and what it is being given.
type agentWorkload struct {
	attempts []*attempt
	// finishing counts the held attempts whose result has come in and is being
	// recorded: their slots are free already.
	finishing int
	// reserved counts the decisions of which the feed has not told yet; open those of
	// them that are being recorded, and promised is the last entry that has recorded one.
	reserved, proposing int
	lastDispatchIndex   uint64
	// running counts the held attempts whose handler is known to run.
	running int
	// reservedKiB is how large the reserved ones are, unackedKiB how large what was sent
	// and is not acknowledged.
	reservedKiB, unackedKiB int
	// avgDuration is the moving average of how long one job occupies a slot; 0 is not
	// known yet.
	avgDuration time.Duration
}

// replacementStats is about two processes with one id.
type replacementStats struct {
	// replacements counts how often the agent's open session was replaced, the last time at
	// replacedAt, with no long time between.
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

// noteLongJob notes that a job is not short: nothing more shall wait behind it.
func (a *agent) noteLongJob() { a.avgDuration = max(a.avgDuration, shortJobDuration) }

// inflight is how many jobs the agent has, or is being given.
func (a *agent) inflight() int { return len(a.attempts) - a.finishing + a.reserved }

// maxInflight is how many jobs the agent may have at once.
func (a *agent) maxInflight(maxPrefetch int) int {
	if a.avgDuration <= 0 || a.avgDuration >= shortJobDuration {
		return a.row.Slots
	}
	slots, depth := a.row.Slots, max(1, int(prefetchDuration/a.avgDuration))
	if maxPrefetch == 0 {
		maxPrefetch = max(64, 4*slots)
	}
	return slots + max(0, min(maxPrefetch, slots*min(depth, maxPrefetch)))
}

// lessLoaded orders agents for placement: least loaded for its size first.
func (a *agent) lessLoaded(b *agent) bool {
	x, y := a.inflight()*b.row.Slots, b.inflight()*a.row.Slots
	return x < y || x == y && a.lastDispatch < b.lastDispatch
}

// envelope addresses the newest session.
func (a *agent) envelope() wire.Envelope {
	return wire.Envelope{Session: a.session, Node: a.node, Agent: string(a.key)}
}

// maxDurationSample bounds what one long job does to the average.
const maxDurationSample = time.Second

// typeDurations are how long jobs of each type occupy a slot, as moving averages over all agents. One
// that isn't there is not known yet.
type typeDurations map[string]time.Duration

// maxTrackedTypes bounds how many types are remembered; beyond it all are learned anew.
const maxTrackedTypes = 10_000

func (p typeDurations) observe(typ string, took time.Duration) {
	p.set(typ, movingAverage(p[typ], took))
}

// set stores the pace of a type, within maxTrackedTypes.
func (p typeDurations) set(typ string, pace time.Duration) {
	if _, known := p[typ]; !known && len(p) >= maxTrackedTypes {
		clear(p)
	}
	p[typ] = pace
}

// isShort reports whether jobs of a type may wait at an agent.
func (p typeDurations) isShort(typ string) bool {
	took, known := p[typ]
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
func (a *agent) observeDuration(sojourn time.Duration, inflight int) time.Duration {
	took := sojourn
	if inflight > a.row.Slots {
		took = sojourn * time.Duration(a.row.Slots) / time.Duration(inflight)
	}
	took = min(max(took, time.Microsecond), maxDurationSample)
	a.avgDuration = movingAverage(a.avgDuration, took)
	return took
}

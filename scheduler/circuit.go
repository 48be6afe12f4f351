package scheduler

import (
	"cmp"
	"math/bits"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// A circuit breaker judges a job type by its latest jobs, not by a period of time. A job uses up the
// default attempts in 15 seconds, and earlier successes would hide an outage for longer than that.
const (
	// The circuit opens when circuitFailures of the last circuitWindow jobs have failed.
	circuitWindow   = 20
	circuitFailures = 15
	// A type with little traffic cannot wait for that many. Its circuit opens when a job is out of
	// attempts, the last circuitStreak jobs have failed, and none has succeeded since its previous attempt.
	circuitStreak = 3
	// probeInterval is the time between probes. They may overlap, so that one that hangs blocks no others.
	probeInterval = 5 * time.Second
	// circuitSnooze is the delay for a job that fails during an outage.
	circuitSnooze = 30 * job.Second
	// circuitCooldown is the time between probes with at-most-once jobs, which become dead letters if
	// they fail. It is also the time without failures after which a suspended probe proves a recovery.
	circuitCooldown = 5 * time.Minute
)

// circuit is the state of one job type's circuit breaker. The leader acts on a change immediately, and
// then stores it in the type's row.
type circuit struct {
	key  model.Key
	open bool
	// reason explains the last change in this term, and changedAt is the log index at that time.
	reason    string
	changedAt job.Fence
	// recent has a bit for each of the latest jobs, which is set for a failure. The newest is the lowest.
	recent uint32
	// lastSuccess is the newest attempt that has succeeded.
	lastSuccess job.Fence
	// probeGroup may dispatch one job although the circuit is open.
	probeGroup *readyGroup
	// failedAt is the time of the last failure. riskedAt is when the circuit opened, or when an
	// at-most-once job was last dispatched.
	failedAt, riskedAt time.Duration
	timer              timerq.Timer
}

// shouldOpen reports whether the failure of att opens the circuit, under either of the rules that
// circuitFailures and circuitStreak describe.
func (c *circuit) shouldOpen(att *attempt) bool {
	failures := bits.OnesCount32(c.recent % (1 << circuitWindow)) // among the last circuitWindow jobs
	streak := bits.TrailingZeros32(^c.recent)                     // consecutive failures, counted from the newest job
	isLastChance := att.failureCount+1 >= att.maxAttempts && att.previousFence > c.lastSuccess
	return failures >= circuitFailures || (isLastChance && streak >= circuitStreak)
}

// hasFailedBefore reports whether the job has used an attempt, or was snoozed during an earlier outage.
func (c *circuit) hasFailedBefore(att *attempt) bool {
	wasSnoozedInOutage := att.snoozeCount > 0 && att.previousFence <= c.changedAt
	return att.failureCount > 0 || wasSnoozedInOutage
}

// chooseProbe returns the group's newest job or a random one, with equal probability. The newest job gets
// past a backlog of bad jobs, and a random one gets past new bad jobs.
func (c *circuit) chooseProbe(g *readyGroup, now time.Duration) (window.Job, bool) {
	jobs := g.jobWindow.Filter(func(j window.Job) bool { return !j.AtMostOnce || now >= c.riskedAt+circuitCooldown })
	if len(jobs) == 0 {
		return window.Job{}, false
	}

	// One draw makes both choices: half of its values select a random job, and the other half the newest.
	if i := rand.IntN(2 * len(jobs)); i < len(jobs) {
		return jobs[i], true
	}
	return slices.MaxFunc(jobs, func(a, b window.Job) int { return cmp.Compare(a.ID, b.ID) }), true
}

// circuitBreakers holds the circuits of the job types that have opted in.
type circuitBreakers struct {
	byType map[model.Key]*circuit
	// termStart is the log index at which this leader began to count failures.
	termStart job.Fence

	clock      termClock
	timers     *timerq.Queue
	feedCursor *feedCursor
}

// find returns the circuit of a group's type, or nil.
func (cb *circuitBreakers) find(k groupKey) *circuit {
	if len(cb.byType) == 0 { // building the key may allocate
		return nil
	}
	return cb.byType[k.typeKey()]
}

func (cb *circuitBreakers) isOpen(g *readyGroup) bool {
	c := cb.find(g.key)
	return c != nil && c.open
}

// blocks reports whether an open circuit keeps the group from dispatching.
func (cb *circuitBreakers) blocks(g *readyGroup) bool {
	c := cb.find(g.key)
	return c != nil && c.open && c.probeGroup != g
}

func (cb *circuitBreakers) countOpen() (n int) {
	for _, c := range cb.byType {
		if c.open {
			n++
		}
	}
	return n
}

// setOpen opens or closes c, and makes its timer fire immediately. handleCircuitTimer then stores the
// change, and recalls prefetched jobs or unblocks the waiting groups.
func (cb *circuitBreakers) setOpen(c *circuit, open bool, reason string) {
	c.open = open
	c.reason = reason
	c.changedAt = job.Fence(cb.feedCursor.logIndex)
	c.recent = 0
	c.probeGroup = nil
	c.riskedAt = cb.clock.now()
	cb.timers.Set(&c.timer, cb.clock.now())
}

// recordSuccess closes the type's circuit if it is open, and otherwise counts the job as a success.
func (cb *circuitBreakers) recordSuccess(att *attempt) {
	c := cb.find(att.queueAndType())
	switch {
	case c == nil, att.fence <= c.changedAt: // an attempt from before the outage does not prove a recovery
	case c.open:
		cb.setOpen(c, false, "a probe succeeded")
	default:
		c.recent <<= 1
		c.lastSuccess = max(c.lastSuccess, att.fence)
	}
}

// recordSuspension records that a job began a durable wait. That alone proves no recovery, because the job
// may not have reached the failing call. But the job may not complete for days.
func (cb *circuitBreakers) recordSuspension(att *attempt) {
	if c := cb.find(att.queueAndType()); c != nil && cb.clock.now() >= c.failedAt+circuitCooldown {
		cb.recordSuccess(att)
	}
}

// recordFailure records a retryable failure, and reports whether it is part of an outage: the circuit was
// open at some time during the attempt.
func (cb *circuitBreakers) recordFailure(att *attempt, failure *job.Failure) (inOutage bool) {
	c := cb.find(att.queueAndType())
	if c == nil || att.hasOwnTitle {
		return false
	}

	c.failedAt = cb.clock.now()
	if c.open || att.fence <= c.changedAt {
		return true
	}

	// Count each job once per term. Otherwise, the retries of bad jobs would look like an outage.
	if !c.hasFailedBefore(att) || att.previousFence <= cb.termStart {
		c.recent = c.recent<<1 | 1
	}
	if c.shouldOpen(att) {
		cb.setOpen(c, true, failure.Summary())
	}
	return c.open
}

// loadCircuit adds or removes a type's circuit to match its definition.
func (t *leaderTerm) loadCircuit(key model.Key) {
	row := t.scheduler.machine.Type(key)
	c := t.gates.circuits.byType[key]
	enabled := row != nil && row.CircuitBreaker

	switch {
	case enabled && c == nil:
		c = &circuit{
			key:      key,
			open:     row.CircuitOpenedAt != 0,
			reason:   row.CircuitError,
			failedAt: t.clock.now(),
			riskedAt: t.clock.now(),
		}
		c.timer.Owner = c
		t.gates.circuits.byType[key] = c
		if c.open {
			t.timers.Set(&c.timer, t.clock.now()+probeInterval)
		}
	case !enabled && c != nil:
		t.timers.Stop(&c.timer)
		delete(t.gates.circuits.byType, key)
		t.gates.recheck()
	}
}

// handleCircuitTimer runs when a circuit changes, and then periodically until it is stored as closed.
func (t *leaderTerm) handleCircuitTimer(c *circuit, now time.Duration, fx *deferredEffects) {
	row := t.scheduler.machine.Type(c.key)
	isStored := row == nil || c.open == (row.CircuitOpenedAt != 0)
	if !isStored {
		namespace, name := c.key.Split()
		item := command.Item{
			Namespace: namespace,
			Command:   &command.SetCircuit{Name: name, Open: c.open, Reason: c.reason},
		}
		// Check again afterward, because the circuit may change while the command is in flight.
		checkAgain := func(command.Result, error, *deferredEffects) {
			if t.gates.circuits.byType[c.key] == c {
				t.timers.Set(&c.timer, t.clock.now()+probeInterval)
			}
		}
		fx.proposals = append(fx.proposals, pendingProposal{item: item, onResult: checkAgain})
	}

	switch {
	case !c.open:
		t.gates.recheck()
	case isStored:
		t.allowProbe(c, now)
		t.timers.Set(&c.timer, now+probeInterval)
	default: // the circuit has just opened
		t.recallForCircuit(c, fx)
	}
	t.readyGroups.recheckAfterPause()
}

// recallForCircuit recalls the prefetched jobs of c's type.
func (t *leaderTerm) recallForCircuit(c *circuit, fx *deferredEffects) {
	for _, att := range t.attempts.byJobID {
		if t.gates.circuits.find(att.queueAndType()) == c {
			att.recall("the circuit of the job's type opened", fx)
		}
	}
}

// allowProbe lets a random one of the type's groups dispatch a job.
func (t *leaderTerm) allowProbe(c *circuit, now time.Duration) {
	var candidates []*readyGroup
	for k, g := range t.readyGroups.groups {
		if k.typeKey() != c.key || t.gates.isPaused(k, g.constraints) || !g.hasAgents() {
			continue
		}
		awaitsRefill := g.jobWindow.Len() == 0 && !g.jobWindow.HoldsAllJobs
		if _, ok := c.chooseProbe(g, now); ok || awaitsRefill {
			candidates = append(candidates, g)
		}
	}
	if len(candidates) == 0 {
		return
	}

	g := candidates[rand.IntN(len(candidates))]
	c.probeGroup = g
	if g.blockedBy == &t.gates.blocker {
		t.limiters.stopWaiting(g)
	}
	t.readyGroups.offerGroupToClasses(g)
}

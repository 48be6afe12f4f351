package scheduler

import (
	"math/bits"
	"math/rand/v2"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// A circuit breaker judges a job type by its latest jobs, not by a period of time. A job uses up the
// default attempts in 15 seconds, and earlier successes would hide an outage for longer than that.
const (
	// The circuit opens when circuitFailures of the last circuitWindow jobs have failed.
	circuitWindow   = 20
	circuitFailures = 15
	// A type with little traffic cannot wait for that many. Its circuit opens when a job is out of
	// attempts and the last circuitStreak jobs have failed.
	circuitStreak = 3
	// probeInterval is the time between probes. They may overlap, so that one that hangs blocks no others.
	probeInterval = 5 * time.Second
	// circuitSnooze is the delay for a job that fails during an outage.
	circuitSnooze = 30 * job.Second
	// circuitTimeout closes a circuit that has seen no failure for this long: there is nothing to probe
	// with, or the probes are inconclusive.
	circuitTimeout = 10 * time.Minute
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
	// probeGroup may dispatch one job although the circuit is open.
	probeGroup *readyGroup
	closesAt   time.Duration
	timer      timerq.Timer
}

func (c *circuit) shouldOpen(isLastAttempt bool) bool {
	failures, streak := bits.OnesCount32(c.recent%(1<<circuitWindow)), bits.TrailingZeros32(^c.recent)
	return failures >= circuitFailures || isLastAttempt && streak >= circuitStreak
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

// setOpen opens or closes c. The timer's handler does the rest.
func (cb *circuitBreakers) setOpen(c *circuit, open bool, reason string) {
	c.open, c.reason, c.changedAt = open, reason, job.Fence(cb.feedCursor.logIndex)
	c.recent, c.probeGroup = 0, nil
	cb.timers.Set(&c.timer, cb.clock.now())
}

func (cb *circuitBreakers) recordSuccess(att *attempt) {
	switch c := cb.find(att.queueAndType()); {
	case c == nil, att.fence <= c.changedAt: // an attempt from before the outage does not prove a recovery
	case c.open:
		cb.setOpen(c, false, "a probe succeeded")
	default:
		c.recent <<= 1
	}
}

// recordFailure records a retryable failure, and reports whether it is part of an outage: the circuit was
// open at some time during the attempt.
func (cb *circuitBreakers) recordFailure(att *attempt, failure *job.Failure) (inOutage bool) {
	c := cb.find(att.queueAndType())
	if c == nil {
		return false
	}
	c.closesAt = cb.clock.now() + circuitTimeout
	if c.open || att.fence <= c.changedAt {
		return true
	}
	// Count each job once. Otherwise, the retries of a few bad jobs would look like an outage.
	if att.failureCount == 0 || att.previousFence <= max(c.changedAt, cb.termStart) {
		c.recent = c.recent<<1 | 1
	}
	if c.shouldOpen(att.failureCount+1 >= att.maxAttempts) {
		cb.setOpen(c, true, failure.Message)
	}
	return c.open
}

// loadCircuit adds or removes a type's circuit to match its definition.
func (t *leaderTerm) loadCircuit(key model.Key) {
	row, c := t.scheduler.machine.Type(key), t.gates.circuits.byType[key]
	switch enabled := row != nil && row.CircuitBreaker; {
	case enabled && c == nil:
		c = &circuit{key: key, open: row.CircuitOpenedAt != 0, reason: row.CircuitError, closesAt: t.clock.now() + circuitTimeout}
		c.timer.Owner, t.gates.circuits.byType[key] = c, c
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
	if c.open && now >= c.closesAt {
		t.gates.circuits.setOpen(c, false, "no attempt has failed for "+job.DurationOf(circuitTimeout).String())
	}
	row := t.scheduler.machine.Type(c.key)
	isStored := row == nil || c.open == (row.CircuitOpenedAt != 0)
	if !isStored {
		namespace, name := c.key.Split()
		item := command.Item{Namespace: namespace, Command: &command.SetCircuit{Name: name, Open: c.open, Reason: c.reason}}
		// Check again afterward, because the circuit may change while the command is in flight.
		fx.proposals = append(fx.proposals, pendingProposal{item, func(command.Result, error, *deferredEffects) {
			if t.gates.circuits.byType[c.key] == c {
				t.timers.Set(&c.timer, t.clock.now()+probeInterval)
			}
		}})
	}
	switch {
	case !c.open:
		t.gates.recheck()
	case isStored:
		t.allowProbe(c, now)
		t.timers.Set(&c.timer, now+probeInterval)
	default:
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

// allowProbe lets one of the type's groups dispatch a job. The group and the job are random, so that bad
// jobs at the head of a queue cannot hide a recovery.
func (t *leaderTerm) allowProbe(c *circuit, now time.Duration) {
	var candidates []*readyGroup
	for k, g := range t.readyGroups.groups {
		switch isEmpty := g.jobWindow.Len() == 0 && g.jobWindow.HoldsAllJobs; {
		case isEmpty, k.typeKey() != c.key:
		case t.gates.isPaused(k, g.constraints):
			c.closesAt = now + circuitTimeout // the pause, not a recovery, is why nothing fails
		case g.hasAgents():
			if _, ok := g.jobWindow.RandomRetryable(); ok || g.jobWindow.Len() == 0 { // an empty window will be refilled
				candidates = append(candidates, g)
			}
		}
	}
	if len(candidates) == 0 {
		return
	}
	g := candidates[rand.IntN(len(candidates))] //nolint:gosec // not a secret
	c.probeGroup = g
	if g.blockedBy == &t.gates.blocker {
		t.limiters.stopWaiting(g)
	}
	t.readyGroups.offerGroupToClasses(g)
}

package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// An attempt's lease grows with the time that it has run, so that an outage does not destroy work that would take
// longer to redo than to wait for. The agent learns of an extension only after it has been committed, so every
// future leader honors the lease on which the agent relies. See docs/decisions/0050-growing-leases.md.

// attemptLease is the lease of one attempt. The agent's lease applies instead if it is longer.
type attemptLease struct {
	// jobLeaseDuration is never shorter than a lease that the agent has received.
	jobLeaseDuration time.Duration
	dispatchedAt     job.Time
	// hasExplicitLease is set if the job has chosen its lease, which then does not grow.
	hasExplicitLease bool
	hasGrown         bool
	isExtending      bool
}

// nextLease returns the length to which the lease should now grow, or zero. It at least doubles the lease, so
// that an attempt needs only a few log entries.
func (l *attemptLease) nextLease(agentLease job.Duration, now job.Time) job.Duration {
	current := max(agentLease, job.DurationOf(l.jobLeaseDuration))
	next := min(now.Sub(l.dispatchedAt), job.MaxAutomaticLease)
	isWorthwhile := next > current && next >= min(2*current, job.MaxAutomaticLease)
	if l.hasExplicitLease || l.isExtending || !isWorthwhile {
		return 0
	}
	return next
}

// extendLeases proposes longer leases for the attempts in the agent's latest heartbeat.
func (t *leaderTerm) extendLeases(a *agent, fx *deferredEffects) {
	if len(a.attempts) == 0 {
		return
	}

	now := t.scheduler.machine.Now()
	for _, att := range a.attempts {
		lease := att.nextLease(t.settings.Lease, now)
		if lease == 0 || att.phase != phaseRunning || att.lastAssignedListID != a.lastAssignedListID {
			continue
		}

		att.isExtending = true
		extend := &command.ExtendLease{Job: att.jobID, Fence: att.fence, Lease: lease}
		fx.queueProposal(extend, func(r command.Result, err error, _ *deferredEffects) {
			att.isExtending = false
			if err == nil && r.Err == nil {
				att.jobLeaseDuration = lease.Duration()
				att.hasGrown = true
			}
		})
	}
}

// grownLeases returns the leases to send with a heartbeat's acknowledgment. Each acknowledgment repeats them,
// because any may be lost.
func (a *agent) grownLeases() (leases []wire.AttemptLease) {
	for _, att := range a.attempts {
		if att.hasGrown && !att.phase.finishingOrFinished() {
			leases = append(leases, wire.AttemptLease{
				Job:         att.jobID,
				Fence:       att.fence,
				LeaseMillis: att.jobLeaseDuration.Milliseconds(),
			})
		}
	}
	return leases
}

// recordKeptRunning stores an agent's report of the handlers that it could not stop.
func (a *agent) recordKeptRunning(attempts []wire.AssignedAttempt, fx *deferredEffects) {
	for _, kept := range sliceutil.First(attempts, wire.MaxKeptRunning) {
		fx.queueProposal(&command.MarkKeptRunning{Job: kept.Job, Fence: kept.Fence, AgentKey: string(a.key)}, nil)
	}
}

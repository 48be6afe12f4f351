package scheduler

import (
	"context"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/obs"
)

// The leader's per-agent counters exist only in memory. An accounting bug could therefore leak a
// slot, unnoticed, until the next leader change. The audit guards against such bugs with two
// checks:
//
//   - On each heartbeat, it recomputes the agent's counters.
//   - Every Config.AuditInterval, it compares the attempts in memory with the stored jobs.
//
// Each mismatch is repaired, logged and counted. A mismatch always indicates a bug in this package,
// so tests fail if the audit finds a mismatch.

// auditAgentCounters recomputes the agent's counters and repairs the first one that is wrong.
func (t *leaderTerm) auditAgentCounters(a *agent) {
	freed, running := 0, 0
	for _, att := range a.attempts {
		if att.slotFreed {
			freed++
		}
		if att.startedAt != 0 {
			running++
		}
	}
	// An agent's reservation is released when the dispatch appears in the event feed. So if the
	// feed has delivered all of this agent's dispatches, a remaining reservation is a leak.
	feedCaughtUp := a.uncommittedDispatches == 0 && a.lastDispatchLogIndex <= t.feedCursor.logIndex
	switch {
	case feedCaughtUp && a.reservedDispatches != 0:
		t.reportAuditRepair(a, "reserved", a.reservedDispatches, 0)
		for a.reservedDispatches > 0 {
			t.credits.decrementReservation(a)
		}
	case a.finishingAttempts != freed:
		t.reportAuditRepair(a, "freed", a.finishingAttempts, freed)
		a.finishingAttempts = freed
	case a.startedAttempts != running:
		t.reportAuditRepair(a, "running", a.startedAttempts, running)
		a.startedAttempts = running
	default:
		return
	}
	t.credits.updateAvailability(a)
}

// reportAuditRepair logs that the audit corrected one of an agent's counters, and increments a
// metric. The last two arguments are the counter's wrong value and its correct value.
func (t *leaderTerm) reportAuditRepair(a *agent, counter string, counted, is int) {
	t.scheduler.metrics.auditRepairs.WithLabelValues(counter).Inc()
	detail := fmt.Sprintf("corrected the %s count from %d to %d", counter, counted, is)
	t.log.Error("repaired incorrect agent accounting", obs.Agent(a.id), obs.Session(a.sessionID), obs.Reason(detail))
	if f := t.scheduler.cfg.OnAuditRepair; f != nil {
		f("agent " + a.id + ": " + detail)
	}
}

// auditMismatch identifies an attempt that exists in memory or in the store, but not in both.
type auditMismatch struct {
	jobID job.ID
	fence job.Fence
	// onlyInStore is set if the attempt is stored but missing from memory.
	onlyInStore bool
}

// auditAndLowerLeaseLoop periodically compares the attempts in memory with the stored jobs. After
// each audit, it also tries to lower Settings.LongestLease. That value can be lowered once no agent
// can still hold such a long lease.
func (t *leaderTerm) auditAndLowerLeaseLoop(ctx context.Context) error {
	var before map[auditMismatch]bool
	for ctxutil.Sleep(ctx, t.scheduler.cfg.AuditInterval) {
		now, err := t.auditAttempts(ctx, before)
		if err != nil && ctx.Err() == nil {
			t.log.WarnContext(ctx, "cannot audit attempts", obs.Err(err))
		}
		before = now
		if err := t.lowerLongestLease(ctx); err != nil && ctx.Err() == nil {
			t.log.ErrorContext(ctx, "cannot lower the recorded maximum lease duration", obs.Err(err))
		}
	}
	return nil
}

// auditAttempts compares the attempts in memory with the stored jobs. It repairs a mismatch only if
// two consecutive audits find it, because a lagging event feed can cause a temporary mismatch.
//
// It returns the newly found mismatches. Pass them as the "before" argument of the next call.
func (t *leaderTerm) auditAttempts(ctx context.Context, before map[auditMismatch]bool) (map[auditMismatch]bool, error) {
	rows, err := t.loadActiveJobs(ctx)
	if err != nil {
		return nil, err
	}
	found := make(map[auditMismatch]bool)
	t.withLockThenRunEffects(ctx, func(fx *deferredEffects) {
		for _, att := range t.attempts.byJobID {
			row := rows[att.jobID]
			if row != nil && row.Fence == att.fence && row.Agent == att.agent.id {
				continue
			}
			m := auditMismatch{jobID: att.jobID, fence: att.fence}
			if !before[m] {
				found[m] = true
				continue
			}
			t.reportAuditRepair(att.agent, "held", 1, 0)
			t.sendDropOrder(att, "the cluster has no record of this attempt", fx)
			t.removeAttempt(att)
		}
		for id, row := range rows {
			if att := t.attempts.byJobID[id]; att != nil && att.fence == row.Fence {
				continue
			}
			m := auditMismatch{jobID: id, fence: row.Fence, onlyInStore: true}
			if !before[m] {
				found[m] = true
				continue
			}
			a := t.getOrAddAgent(row.AgentKey())
			t.reportAuditRepair(a, "held", 0, 1)
			att := t.attempts.add(a, row)
			att.dispatchSessionID, att.dispatchSeq = a.sessionID, t.sequencer.next(a)
			t.startAckTimeout(att, t.clock.now())
			t.attempts.armDeadlineTimer(att)
			t.credits.updateAvailability(a)
		}
	})
	return found, nil
}

// loadActiveJobs reads all active jobs from the store, without their payloads.
func (t *leaderTerm) loadActiveJobs(ctx context.Context) (map[job.ID]*model.Job, error) {
	all := make(map[job.ID]*model.Job)
	if err := t.scheduler.machine.Flush(ctx); err != nil {
		return nil, err
	}
	err := t.scheduler.machine.EachActiveJob(ctx, func(row *model.Job) error {
		stripped := *row
		spec := stripped.MutableSpec()
		spec.Payload, spec.PayloadBytes = nil, nil // the payloads could use a lot of memory
		all[row.ID] = &stripped
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read active jobs: %w", err)
	}
	return all, nil
}

const defaultAuditInterval = time.Minute

package scheduler

import (
	"context"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/obs"
)

// What the leader counts for an agent is soft: nothing would notice a mistake, and a slot
// that is counted as taken for ever is lost until the leader changes. So it is compared
// with what it stands for: the counters with each heartbeat, what agents hold with what
// is recorded every Config.AuditInterval. A difference is repaired, logged and counted. There
// is none unless this package has a mistake, so tests fail when there is one.

// auditAgent compares the agent's counters with what they count.
func (t *term) auditAgent(a *agent) {
	freed, running := 0, 0
	for _, att := range a.attempts {
		if att.slotFreed {
			freed++
		}
		if att.startedAt != 0 {
			running++
		}
	}
	// The feed has told of everything that was decided, or nothing is being decided.
	feedCaughtUp := a.proposingCount == 0 && a.lastDispatchIndex <= t.feed.index
	switch {
	case feedCaughtUp && a.reservedCount != 0:
		t.reportRepair(a, "reserved", a.reservedCount, 0)
		for a.reservedCount > 0 {
			t.credits.unreserve(a)
		}
	case a.finishingCount != freed:
		t.reportRepair(a, "freed", a.finishingCount, freed)
		a.finishingCount = freed
	case a.runningCount != running:
		t.reportRepair(a, "running", a.runningCount, running)
		a.runningCount = running
	default:
		return
	}
	t.credits.updateAvailability(a)
}

// reportRepair tells of a difference in one of the counters, or in whether the agent
// holds an attempt.
func (t *term) reportRepair(a *agent, counter string, counted, is int) {
	t.scheduler.metrics.auditRepairs.WithLabelValues(counter).Inc()
	detail := fmt.Sprintf("%s was %d and is %d", counter, counted, is)
	t.log.Error("an agent was counted wrong; repaired", obs.Agent(a.id), obs.Session(a.session), obs.Reason(detail))
	if f := t.scheduler.cfg.OnRepair; f != nil {
		f("agent " + a.id + ": " + detail)
	}
}

// auditMismatch is an attempt that only one side knows.
type auditMismatch struct {
	job   job.ID
	fence job.Fence
	// onlyInStore means that the log knows it, and this term does not.
	onlyInStore bool
}

// auditLoop compares what agents hold, and what leases they may have, with what is
// recorded.
func (t *term) auditLoop(ctx context.Context) error {
	var before map[auditMismatch]bool
	for ctxutil.Sleep(ctx, t.scheduler.cfg.AuditInterval) {
		now, err := t.auditAttempts(ctx, before)
		if err != nil && ctx.Err() == nil {
			t.log.WarnContext(ctx, "attempts not compared with what is recorded", obs.Err(err))
		}
		before = now
		if err := t.lowerLongestLease(ctx); err != nil && ctx.Err() == nil {
			t.log.ErrorContext(ctx, "lease not narrowed", obs.Err(err))
		}
	}
	return nil
}

// auditAttempts returns the differences that there are now. What was one before as well is none
// of a feed that is behind: it is repaired.
func (t *term) auditAttempts(ctx context.Context, before map[auditMismatch]bool) (map[auditMismatch]bool, error) {
	rows, err := t.loadActiveJobs(ctx)
	if err != nil {
		return nil, err
	}
	found := make(map[auditMismatch]bool)
	t.withLock(ctx, func(fx *effects) {
		for _, att := range t.attempts.byID {
			row := rows[att.id]
			if row != nil && row.Fence == att.fence && row.Agent == att.agent.id {
				continue
			}
			d := auditMismatch{job: att.id, fence: att.fence}
			if !before[d] {
				found[d] = true
				continue
			}
			t.reportRepair(att.agent, "held", 1, 0)
			t.sendDrop(att, "the attempt is not recorded", fx)
			t.removeAttempt(att)
		}
		for id, row := range rows {
			if att := t.attempts.byID[id]; att != nil && att.fence == row.Fence {
				continue
			}
			d := auditMismatch{job: id, fence: row.Fence, onlyInStore: true}
			if !before[d] {
				found[d] = true
				continue
			}
			a := t.getOrAddAgent(row.AgentKey())
			t.reportRepair(a, "held", 0, 1)
			att := t.attempts.add(a, row)
			att.session, att.seq = a.session, t.sequence.next(a)
			t.startAckTimeout(att, t.clock.now())
			t.attempts.armTimer(att)
			t.credits.updateAvailability(a)
		}
	})
	return found, nil
}

// loadActiveJobs reads all attempts that are recorded.
func (t *term) loadActiveJobs(ctx context.Context) (map[job.ID]*job.Job, error) {
	all := make(map[job.ID]*job.Job)
	if err := t.scheduler.machine.Flush(ctx); err != nil {
		return nil, err
	}
	err := t.scheduler.machine.EachActive(ctx, func(row *job.Job) error {
		stripped := *row
		spec := stripped.MutableSpec()
		spec.Payload, spec.PayloadBytes = nil, nil // all of them together may be large
		all[row.ID] = &stripped
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("active jobs: %w", err)
	}
	return all, nil
}

// defaultAuditInterval is the default of Config.AuditInterval.
const defaultAuditInterval = time.Minute

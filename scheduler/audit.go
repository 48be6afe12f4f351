package scheduler

import (
	"context"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// What the leader counts for an agent is soft: nothing would notice a mistake, and a slot
// that is counted as taken for ever is lost until the leader changes. So it is compared
// with what it stands for: the counters with each heartbeat, what agents hold with what
// is recorded every Config.AuditEvery. A difference is repaired, logged and counted. There
// is none unless this package has a mistake, so tests fail when there is one.

// auditAgent compares the agent's counters with what they count.
func (t *term) auditAgent(a *agent) {
	freed, running := 0, 0
	for _, att := range a.held {
		if att.freed {
			freed++
		}
		if att.begunAt != 0 {
			running++
		}
	}
	// The feed has told of everything that was decided, or nothing is being decided.
	told := a.open == 0 && a.promised <= t.seen
	switch {
	case told && a.reserved != 0:
		t.repaired(a, "reserved", a.reserved, 0)
		for a.reserved > 0 {
			t.unreserve(a)
		}
	case a.freed != freed:
		t.repaired(a, "freed", a.freed, freed)
		a.freed = freed
	case a.running != running:
		t.repaired(a, "running", a.running, running)
		a.running = running
	default:
		return
	}
	t.update(a)
}

// repaired tells of a difference in one of the counters, or in whether the agent
// holds an attempt.
func (t *term) repaired(a *agent, what string, counted, is int) {
	t.s.metrics.repairs.WithLabelValues(what).Inc()
	detail := fmt.Sprintf("%s was %d and is %d", what, counted, is)
	t.log.Error("an agent was counted wrong; repaired", obs.Agent(a.id), obs.Session(a.session), obs.Reason(detail))
	if f := t.s.cfg.OnRepair; f != nil {
		f("agent " + a.id + ": " + detail)
	}
}

// difference is an attempt that only one side knows.
type difference struct {
	job   job.ID
	fence job.Fence
	// recorded means that the log knows it, and this term does not.
	recorded bool
}

// auditLoop compares what agents hold, and what leases they may have, with what is
// recorded.
func (t *term) auditLoop(ctx context.Context) error {
	var before map[difference]bool
	for leader.Sleep(ctx, t.s.cfg.AuditEvery) {
		now, err := t.audit(ctx, before)
		if err != nil && ctx.Err() == nil {
			t.log.WarnContext(ctx, "attempts not compared with what is recorded", obs.Err(err))
		}
		before = now
		if err := t.narrow(ctx); err != nil && ctx.Err() == nil {
			t.log.ErrorContext(ctx, "lease not narrowed", obs.Err(err))
		}
	}
	return nil
}

// audit returns the differences that there are now. What was one before as well is none
// of a feed that is behind: it is repaired.
func (t *term) audit(ctx context.Context, before map[difference]bool) (map[difference]bool, error) {
	rows, err := t.activeRows(ctx)
	if err != nil {
		return nil, err
	}
	found := make(map[difference]bool)
	t.do(ctx, func(fx *effects) {
		for _, att := range t.attempts {
			row := rows[att.id]
			if row != nil && row.Fence == att.fence && row.Agent == att.agent.id {
				continue
			}
			d := difference{job: att.id, fence: att.fence}
			if !before[d] {
				found[d] = true
				continue
			}
			t.repaired(att.agent, "held", 1, 0)
			t.dropFrom(att, "the attempt is not recorded", fx)
			t.forget(att)
		}
		for id, row := range rows {
			if att := t.attempts[id]; att != nil && att.fence == row.Fence {
				continue
			}
			d := difference{job: id, fence: row.Fence, recorded: true}
			if !before[d] {
				found[d] = true
				continue
			}
			a := t.agentOf(row.AgentKey())
			t.repaired(a, "held", 0, 1)
			att := t.hold(a, row)
			att.session, att.number = a.session, t.nextNumber(a)
			t.await(att, t.now())
			t.arm(att)
			t.update(a)
		}
	})
	return found, nil
}

// activeRows reads all attempts that are recorded.
func (t *term) activeRows(ctx context.Context) (map[job.ID]*job.Job, error) {
	all := make(map[job.ID]*job.Job)
	if err := t.s.machine.Flush(ctx); err != nil {
		return nil, err
	}
	err := t.s.machine.EachActive(ctx, func(row *job.Job) error {
		lean := *row
		own := lean.MutableSpec()
		own.Payload, own.PayloadBytes = nil, nil // all of them together may be large
		all[row.ID] = &lean
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("active jobs: %w", err)
	}
	return all, nil
}

// auditEvery is the default of Config.AuditEvery.
const auditEvery = time.Minute

package scheduler

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/chanutil"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// When many jobs become due at the same time, they are processed in chunks of at most these sizes.
const (
	dueJobsPageSize        = 5000
	maxJobsPerReadyCommand = 500
	// maxBytesPerReadyCommand limits the size of the rows that one MarkPending command loads into memory.
	maxBytesPerReadyCommand = 2 << 20
)

// maxDueLoopSleep is the longest that runWhenDue sleeps at a time. A timer is not adjusted when the
// wall clock changes, so the loop must wake up regularly to notice such a change.
const maxDueLoopSleep = 30 * time.Second

// wallClockAlarm wakes runWhenDue when a newly added job becomes due. runWhenDue does not know
// about jobs that were added after its last database query, so the event feed sets the alarm for
// each of them. The alarm keeps only the earliest time.
type wallClockAlarm struct {
	mu             sync.Mutex
	earliestWakeAt job.Time // zero if there is none
	wakeup         chan struct{}
}

// wakeNoLaterThan ensures that runWhenDue wakes up and queries the database at or before the given
// time.
func (a *wallClockAlarm) wakeNoLaterThan(at job.Time) {
	if at == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.earliestWakeAt == 0 || at < a.earliestWakeAt {
		a.earliestWakeAt = at
		chanutil.Notify(a.wakeup)
	}
}

// takeWakeTime returns the wake-up time and clears it.
func (a *wallClockAlarm) takeWakeTime() job.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	at := a.earliestWakeAt
	a.earliestWakeAt = 0
	return at
}

func (a *wallClockAlarm) peekWakeTime() job.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.earliestWakeAt
}

// dueJobProcessor makes delayed jobs ready, and expires jobs that did not start in time. The
// processor reads the next due time and the next start deadline from the database, and sleeps until
// then. If a job with an earlier time is added, the event feed wakes the processor.
type dueJobProcessor struct {
	machine stateMachine
	propose leader.ProposeFunc
	log     *slog.Logger

	dueAlarm, expiryAlarm wallClockAlarm
}

// dueLoop makes delayed jobs ready when they are due.
func (p *dueJobProcessor) dueLoop(ctx context.Context) error {
	return p.runWhenDue(ctx, &p.dueAlarm, p.markDueJobsReady)
}

// expiryLoop expires jobs that have not started by their deadline.
func (p *dueJobProcessor) expiryLoop(ctx context.Context) error {
	return p.runWhenDue(ctx, &p.expiryAlarm, p.expireAndReleaseDependents)
}

// watchExpiry schedules a wake-up at the job's start deadline. It does nothing if the job has no
// deadline or has already started once.
func (p *dueJobProcessor) watchExpiry(row *model.Job) {
	if row.ExpiresAt != 0 && !row.EverStarted() {
		p.expiryAlarm.wakeNoLaterThan(row.ExpiresAt)
	}
}

// runWhenDue calls the given callback immediately, and again whenever work is due. The callback
// returns the next time at which it has work, or zero if it has none. runWhenDue sleeps until that
// time, or wakes earlier if the alarm is set to an earlier time.
func (p *dueJobProcessor) runWhenDue(ctx context.Context, a *wallClockAlarm, act func(context.Context) (next job.Time, err error)) error {
	tm := time.NewTimer(0)
	defer tm.Stop()
	<-tm.C
	for {
		// Clear the alarm. No wakeup is lost, because the query below sees the jobs that set the
		// alarm: each job enters the state machine before it sets the alarm, and flushStoreAndRun
		// flushes the state machine to the database before the query runs.
		a.takeWakeTime()
		next, err := p.flushStoreAndRun(ctx, act)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the term is over
		}
		if err != nil {
			p.log.ErrorContext(ctx, "cannot process due jobs", obs.Err(err))
			next = p.machine.Now().Add(job.Second)
		}
		for waiting := true; waiting; {
			wait := maxDueLoopSleep
			if at := a.peekWakeTime(); at != 0 && (next == 0 || at < next) {
				next = at
			}
			if next != 0 {
				wait = min(wait, next.Sub(p.machine.Now()).Duration())
			}
			tm.Reset(max(0, wait))
			select {
			case <-ctx.Done():
				return nil
			case <-tm.C:
				waiting = next == 0 || next > p.machine.Now()
			case <-a.wakeup:
			}
		}
	}
}

func (p *dueJobProcessor) flushStoreAndRun(ctx context.Context, act func(context.Context) (job.Time, error)) (job.Time, error) {
	if err := p.machine.Flush(ctx); err != nil {
		return 0, err
	}
	return act(ctx)
}

// markDueJobsReady proposes MarkPending commands for all due jobs. It returns the time at which the next
// job is due.
func (p *dueJobProcessor) markDueJobsReady(ctx context.Context) (job.Time, error) {
	for {
		ids, next, err := p.machine.DueJobIDs(ctx, p.machine.Now(), dueJobsPageSize)
		if err != nil || len(ids) == 0 {
			return next, err
		}
		items := make([]command.Item, 0, len(ids)/maxJobsPerReadyCommand+1)
		for rest := ids; len(rest) > 0; {
			n := p.nextReadyCommandJobCount(rest)
			items = append(items, command.Item{Command: &command.MarkPending{Jobs: rest[:n:n]}})
			rest = rest[n:]
		}
		if err := p.proposeAndFlush(ctx, items); err != nil {
			return 0, err
		}
		if len(ids) < dueJobsPageSize {
			return next, nil
		}
	}
}

// nextReadyCommandJobCount returns how many jobs from the start of ids fit in one MarkPending command.
func (p *dueJobProcessor) nextReadyCommandJobCount(ids []job.ID) int {
	return p.machine.JobsFittingInCommand(ids[:min(len(ids), maxJobsPerReadyCommand)], 0, maxBytesPerReadyCommand)
}

// expireAndReleaseDependents expires the jobs whose start deadline has passed. It also proposes a
// NotifyDependents command for each finished job that still has dependents to release. It returns the time
// of the next check.
func (p *dueJobProcessor) expireAndReleaseDependents(ctx context.Context) (job.Time, error) {
	for {
		now := p.machine.Now()
		ids, next, err := p.machine.JobIDsDueForCheck(ctx, now, dueJobsPageSize)
		if err != nil || len(ids) == 0 {
			return next, err
		}
		items := make([]command.Item, 0, len(ids))
		for _, id := range ids {
			row, err := p.machine.Job(ctx, id)
			if err != nil {
				p.log.WarnContext(ctx, "cannot read job to check its expiry", obs.JobID(id), obs.Err(err))
				continue
			}
			if row.NotifyingDependents() {
				items = append(items, command.Item{Command: &command.NotifyDependents{Job: id}})
			}
			// The deadline applies only to the first attempt, not to retries.
			if row.State.Waiting() && !row.EverStarted() && row.ExpiresAt != 0 && row.ExpiresAt <= now {
				items = append(items, command.Item{Command: &command.Expire{Job: id}})
			}
		}
		if len(items) == 0 {
			return next, nil
		}
		if err := p.proposeAndFlush(ctx, items); err != nil {
			return 0, err
		}
		if len(ids) < dueJobsPageSize {
			return next, nil
		}
	}
}

// proposeAndFlush proposes the items and flushes the store, so that the next query sees their
// effects.
func (p *dueJobProcessor) proposeAndFlush(ctx context.Context, items []command.Item) error {
	for rest := items; len(rest) > 0; {
		n := min(len(rest), maxProposalItems)
		if _, err := p.propose(ctx, rest[:n]...); err != nil {
			return err
		}
		rest = rest[n:]
	}
	return p.machine.Flush(ctx)
}

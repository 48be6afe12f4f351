package scheduler

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// When many jobs become due at the same time, they are processed in chunks of at most these sizes.
const (
	dueJobsPageSize        = 5000
	maxJobsPerReadyCommand = 500
	// maxBytesPerReadyCommand limits the size of the rows that one MarkPending command loads into memory.
	maxBytesPerReadyCommand = 2 << 20
)

// maxHandlerBytesPerPage limits the payloads of the failure handlers in one proposal.
const maxHandlerBytesPerPage = 2 << 20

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

// wait blocks until the alarm's time has come, and clears the alarm. It returns false if ctx is done.
func (a *wallClockAlarm) wait(ctx context.Context, now func() job.Time) bool {
	for ctx.Err() == nil {
		left := a.clearIfDue(now())
		if left <= 0 {
			return true
		}

		select {
		case <-ctx.Done():
		case <-a.wakeup:
		case <-time.After(min(left, maxDueLoopSleep)):
		}
	}
	return false
}

// clearIfDue returns the time until the alarm is due, and clears the alarm if no time is left.
func (a *wallClockAlarm) clearIfDue(now job.Time) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()

	wakeAt := a.earliestWakeAt
	if wakeAt == 0 {
		return maxDueLoopSleep
	}
	if wakeAt <= now {
		a.earliestWakeAt = 0
	}
	return wakeAt.Sub(now).Duration()
}

// dueJobProcessor makes delayed jobs ready, and expires jobs that did not start in time. The
// processor reads the next due time and the next start deadline from the database, and sleeps until
// then. If a job with an earlier time is added, the event feed wakes the processor.
type dueJobProcessor struct {
	machine  stateMachine
	admitter *admission.Admitter
	propose  leader.ProposeFunc
	log      *slog.Logger

	dueAlarm, expiryAlarm wallClockAlarm
}

// dueLoop makes delayed jobs ready when they are due.
func (p *dueJobProcessor) dueLoop(ctx context.Context) {
	p.runWhenDue(ctx, &p.dueAlarm, p.findDueJobs)
}

// expiryLoop expires jobs that have not started by their deadline.
func (p *dueJobProcessor) expiryLoop(ctx context.Context) {
	p.runWhenDue(ctx, &p.expiryAlarm, p.findExpiredJobs)
}

// watchExpiry schedules a wake-up at the job's start deadline. It does nothing if the job has no
// deadline or has already started once.
func (p *dueJobProcessor) watchExpiry(row *model.Job) {
	if row.CleaningUp() {
		p.expiryAlarm.wakeNoLaterThan(row.Steps.CleanupDeadline())
	}
	if hasStartDeadline(row) {
		p.expiryAlarm.wakeNoLaterThan(row.ExpiresAt)
	}
}

// watchFailure wakes expiryLoop if the event's job may need a failure handler. An event that was read from
// the store may lack its row. There is then no way to tell, so the loop is woken anyway.
func (p *dueJobProcessor) watchFailure(e *model.Event) {
	if model.StartsFailureHandler(e.State) && (e.Row == nil || e.Row.AwaitsFailureHandler()) {
		p.expiryAlarm.wakeNoLaterThan(e.Time)
	}
}

// dueWorkFinder returns the commands for one page of the work that is due, and the time at which more is
// due, or zero.
type dueWorkFinder func(ctx context.Context, now job.Time) (items []command.Item, next job.Time, err error)

// runWhenDue proposes the work that is due now, and again whenever the alarm's time has come.
func (p *dueJobProcessor) runWhenDue(ctx context.Context, alarm *wallClockAlarm, find dueWorkFinder) {
	for {
		next, err := p.proposeDueWork(ctx, find)
		if err != nil && ctx.Err() == nil {
			p.log.ErrorContext(ctx, "cannot process due jobs", obs.Err(err))
			next = p.machine.Now().Add(job.Second)
		}

		alarm.wakeNoLaterThan(next)
		if !alarm.wait(ctx, p.machine.Now) {
			return
		}
	}
}

// proposeDueWork proposes one page of work. It flushes the store first, so that the query sees the previous
// page's effects and every job that set the alarm before it was cleared.
func (p *dueJobProcessor) proposeDueWork(ctx context.Context, find dueWorkFinder) (job.Time, error) {
	if err := p.machine.Flush(ctx); err != nil {
		return 0, err
	}

	items, next, err := find(ctx, p.machine.Now())
	if err == nil && len(items) > 0 {
		_, err = p.propose(ctx, items...)
	}
	return next, err
}

// findDueJobs returns the MarkPending commands for delayed jobs that are due.
func (p *dueJobProcessor) findDueJobs(ctx context.Context, now job.Time) (items []command.Item, next job.Time, err error) {
	ids, next, err := p.machine.DueJobIDs(ctx, now, dueJobsPageSize)
	for len(ids) > 0 {
		page := sliceutil.First(ids, maxJobsPerReadyCommand)
		n := p.machine.JobsFittingInCommand(page, 0, maxBytesPerReadyCommand)
		items = append(items, command.Item{Command: &command.MarkPending{Jobs: ids[:n:n]}})
		ids = ids[n:]
	}
	return items, next, err
}

// findExpiredJobs returns the commands that expire jobs whose start deadline has passed, that release
// the remaining dependents of finished jobs, that stop children, and that create failure handlers.
func (p *dueJobProcessor) findExpiredJobs(ctx context.Context, now job.Time) (items []command.Item, next job.Time, err error) {
	ids, next, err := p.machine.JobIDsDueForCheck(ctx, now, maxProposalItems)
	handlerBytes, work := 0, 0
	for _, id := range ids {
		if handlerBytes > maxHandlerBytesPerPage || work > admission.MaxRequestCost {
			break
		}

		row, err := p.machine.Job(ctx, id)
		switch {
		case err != nil:
			p.log.WarnContext(ctx, "cannot read job to check its expiry", obs.JobID(id), obs.Err(err))
		case row.AwaitsFailureHandler():
			costBudget := budget.WithLimit(admission.MaxRequestCost)
			handler := p.admitter.WithBudget(costBudget).AdmitFailureHandler(row, now)
			items = append(items, command.Item{Command: handler})
			handlerBytes += model.SpecSize(&handler.Spec)
			work += costBudget.Used()
			// Query again immediately. This job may have more work due, and the limits above may end the page
			// before every job has been checked.
			next = now
		case row.NotifyingDependents():
			items = append(items, command.Item{Command: &command.NotifyDependents{Job: id}})
		case row.CancellingChildren(), row.StepDeadline() != 0:
			items = append(items, command.Item{Command: &command.StopChildren{Job: id}})
		case row.State.Waiting() && hasStartDeadline(row) && row.ExpiresAt <= now:
			items = append(items, command.Item{Command: &command.Expire{Job: id}})
		}
	}
	return items, next, err
}

// hasStartDeadline reports whether the job can still expire. The deadline does not apply to retries.
func hasStartDeadline(row *model.Job) bool { return row.ExpiresAt != 0 && !row.EverStarted() }

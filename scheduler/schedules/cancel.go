package schedules

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// cancelPageSize is the number of jobs or runs that one proposal cancels.
const cancelPageSize = 200

// replacedByTickReason returns the cancellation reason for jobs and runs that a new tick replaces.
func replacedByTickReason(row *model.Schedule) string {
	return "replaced by the next tick of schedule " + row.Name
}

// listedInProgress returns the jobs and runs in row.OpenJobs that a tick replaces under cancel_running.
// Work that awaits its turn overlaps nothing, so the tick queues behind it.
func listedInProgress(row *model.Schedule) []job.ID {
	return slices.DeleteFunc(slices.Clone(row.OpenJobs), func(id job.ID) bool { return awaitsTurn(row, id) })
}

func awaitsTurn(row *model.Schedule, id job.ID) bool { return slices.Contains(row.Waiting, id) }

// cancelUnlistedJobsLoop helps to enforce the cancel_running policy for schedules that have many
// unfinished jobs.
//
// A schedule's row lists only a limited number of unfinished jobs. The schedule can have more, for
// example if it allowed overlap earlier. A tick cancels only the listed jobs, because querying the
// database for the rest would delay other schedules. This loop cancels the rest in the background.
// The subscription notifies the loop whenever a tick is queued.
func (t *leaderTerm) cancelUnlistedJobsLoop(ctx context.Context, queued *feed.Subscription) error {
	for _, row := range t.machine.Schedules() {
		t.cancelUnlistedOpenJobs(ctx, row.Key())
	}

	for {
		events, err := queued.Next(ctx)
		if err != nil {
			return fmt.Errorf("reading the event feed: %w", err)
		}
		for i := range events {
			t.cancelUnlistedOpenJobs(ctx, events[i].Subject.Key())
		}
	}
}

// cancelUnlistedOpenJobs cancels all jobs and runs that a schedule has in progress, so that the
// schedule's queued tick can fire. It is needed only if there are more of them than the schedule's
// OpenJobs field listed at the tick. After an error, the schedule's next tick tries
// the cancellation again.
func (t *leaderTerm) cancelUnlistedOpenJobs(ctx context.Context, key model.Key) {
	row, err := t.machine.Schedule(key)
	if err != nil || row.Overlap != job.OverlapCancelRunning {
		return
	}
	inProgress := int(row.Open) - len(row.Waiting)
	if row.Queued == 0 || inProgress <= len(listedInProgress(row)) {
		return
	}

	err = t.machine.Flush(ctx) // cancelInPages queries the database, which must first have the latest changes
	if err == nil {
		err = t.cancelInPages(ctx, row)
	}
	if err != nil && ctx.Err() == nil {
		t.log.WarnContext(ctx, "failed to cancel the open jobs of a schedule", obs.Schedule(string(key)), obs.Err(err))
	}
}

// cancelInPages cancels the jobs and then the runs that a schedule has in progress, with one proposal per page.
func (t *leaderTerm) cancelInPages(ctx context.Context, row *model.Schedule) error {
	type pageReader = func(context.Context, *model.Schedule, job.ID) ([]command.Command, job.ID, error)
	for _, readPage := range []pageReader{t.jobsToCancel, t.runsToCancel} {
		for cursor, more := job.ID(0), true; more; {
			cancels, next, err := readPage(ctx, row, cursor)
			if err != nil {
				return err
			}
			cursor = next
			more = next != 0
			if len(cancels) == 0 {
				continue
			}

			// Stop if the schedule has changed or its queued tick has fired since row was read. This page
			// could then include a new tick's job, which must not be cancelled.
			current, _ := t.machine.Schedule(row.Key())
			if current == nil || current.Rev != row.Rev || current.Ticks.Fired != row.Ticks.Fired {
				return nil
			}

			items := make([]command.Item, len(cancels))
			for i, cancel := range cancels {
				items[i] = command.Item{Namespace: row.Namespace, Command: cancel}
			}
			if _, err := t.propose(ctx, items...); err != nil {
				return err
			}
		}
	}
	return nil
}

// jobsToCancel returns the cancellations for one page of a schedule's jobs in progress. It also
// returns the cursor of the next page, or zero after the last page.
//
// It skips any job whose ID is lower than the schedule's ID. Such a job is older than the schedule,
// so it must belong to an earlier schedule that had the same name and was deleted.
func (t *leaderTerm) jobsToCancel(
	ctx context.Context, row *model.Schedule, after job.ID,
) (cancels []command.Command, next job.ID, err error) {
	open := []job.State{job.Scheduled, job.Pending, job.Dispatched, job.Running}
	jobs, next, err := t.machine.Query().ListJobsWithoutTimeout(ctx, model.JobFilter{
		Namespace: row.Namespace,
		States:    open,
		Schedules: []string{row.Name},
	}, after, cancelPageSize)

	for _, j := range jobs {
		// A job that awaited its turn at the tick is spared even if its turn has come since then.
		spared := j.AwaitsTurn || awaitsTurn(row, j.ID)
		if j.ID > row.ID && !j.Stopping() && !spared {
			cancels = append(cancels, &command.Cancel{Job: j.ID, Reason: replacedByTickReason(row)})
		}
	}
	return cancels, next, err
}

// runsToCancel is like jobsToCancel, but for workflow runs. It does not filter by the schedule's
// workflow. The schedule may have been edited, so its older runs can belong to a different
// workflow.
func (t *leaderTerm) runsToCancel(
	ctx context.Context, row *model.Schedule, after job.ID,
) (cancels []command.Command, next job.ID, err error) {
	open := []job.RunState{job.RunPending, job.RunRunning, job.RunPaused}
	runs, next, err := t.machine.Query().Runs(ctx, query.RunFilter{Namespace: row.Namespace, States: open}, after, cancelPageSize)

	for _, r := range runs {
		owned := r.ID > row.ID && r.Cause.Kind == record.RunCauseSchedule && r.Cause.Name == row.Name
		if owned && !r.AwaitsTurn && !awaitsTurn(row, r.ID) {
			message := model.RunMessage{Kind: model.RunCancel, Text: replacedByTickReason(row)}
			cancels = append(cancels, &command.SendRunMessage{Run: r.ID, Message: message})
		}
	}
	return cancels, next, err
}

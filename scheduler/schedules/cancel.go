package schedules

import (
	"context"
	"fmt"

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

// cancelUnlistedJobsLoop helps to enforce the cancel_running policy for schedules that have many
// unfinished jobs.
//
// A schedule's row lists only a limited number of unfinished jobs. The schedule can have more, for
// example after a backfill. A tick cancels only the listed jobs, because querying the database for
// the rest would delay other schedules. This loop cancels the rest in the background. The
// subscription notifies the loop whenever a tick is queued.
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

// cancelUnlistedOpenJobs cancels all unfinished jobs and workflow runs of a schedule, so that the
// schedule's queued tick can fire. It is needed only if there are more of them than the schedule's
// OpenJobs field listed at the tick. After an error, the schedule's next tick tries
// the cancellation again.
func (t *leaderTerm) cancelUnlistedOpenJobs(ctx context.Context, key model.Key) {
	row, err := t.machine.Schedule(key)
	if err != nil || row.Overlap != job.OverlapCancelRunning {
		return
	}
	// A job that got its turn after the tick is listed now, but the tick may not have cancelled it.
	if row.Queued == 0 || row.Open <= int64(len(row.OpenJobs)) && t.allStopping(ctx, row.OpenJobs) {
		return
	}
	err = t.machine.Flush(ctx)
	for _, list := range []func(context.Context, *model.Schedule, job.ID) ([]command.Command, job.ID, error){t.jobsToCancel, t.runsToCancel} {
		for after, more := job.ID(0), true; more && err == nil; more = after != 0 {
			var cancels []command.Command
			cancels, after, err = list(ctx, row, after)
			if err != nil || len(cancels) == 0 {
				continue
			}
			// Stop if the schedule has changed or its queued tick has fired since the schedule was
			// read above. This page could then include a new tick's job, which must not be
			// cancelled.
			if now, readErr := t.machine.Schedule(key); readErr != nil || now.Rev != row.Rev || now.Ticks.Fired != row.Ticks.Fired {
				return
			}
			items := make([]command.Item, len(cancels))
			for i, c := range cancels {
				items[i] = command.Item{Namespace: row.Namespace, Command: c}
			}
			_, err = t.propose(ctx, items...)
		}
	}
	if err != nil && ctx.Err() == nil {
		t.log.WarnContext(ctx, "failed to cancel the open jobs of a schedule", obs.Schedule(string(key)), obs.Err(err))
	}
}

// allStopping reports whether each of the given jobs and runs has been asked to stop.
func (t *leaderTerm) allStopping(ctx context.Context, ids []job.ID) bool {
	for _, id := range ids {
		if j, err := t.machine.Job(ctx, id); err == nil && !j.State.Terminal() && !j.Stopping() {
			return false
		}
		if r, err := t.machine.WorkflowRun(ctx, id); err == nil && r.Outcome == 0 && !r.CancelInInbox {
			return false
		}
	}
	return true
}

// jobsToCancel returns the cancellations for one page of a schedule's unfinished jobs. It also
// returns the cursor of the next page, or zero after the last page.
//
// It skips any job whose ID is lower than the schedule's ID. Such a job is older than the schedule,
// so it must belong to an earlier schedule that had the same name and was deleted.
func (t *leaderTerm) jobsToCancel(ctx context.Context, row *model.Schedule, after job.ID) (cancels []command.Command, next job.ID, err error) {
	open := []job.State{job.Scheduled, job.Pending, job.Dispatched, job.Running}
	jobs, next, err := t.machine.Query().ListJobsWithoutTimeout(ctx, model.JobFilter{Namespace: row.Namespace, States: open, Schedules: []string{row.Name}}, after, cancelPageSize)
	for _, j := range jobs {
		if j.ID > row.ID && !j.Stopping() {
			cancels = append(cancels, &command.Cancel{Job: j.ID, Reason: replacedByTickReason(row)})
		}
	}
	return cancels, next, err
}

// runsToCancel is like jobsToCancel, but for workflow runs. It does not filter by the schedule's
// workflow. The schedule may have been edited, so its older runs can belong to a different
// workflow.
func (t *leaderTerm) runsToCancel(ctx context.Context, row *model.Schedule, after job.ID) (cancels []command.Command, next job.ID, err error) {
	open := []job.RunState{job.RunPending, job.RunRunning, job.RunPaused}
	runs, next, err := t.machine.Query().Runs(ctx, query.RunFilter{Namespace: row.Namespace, States: open}, after, cancelPageSize)
	for _, r := range runs {
		if r.ID > row.ID && r.Cause.Kind == record.RunCauseSchedule && r.Cause.Name == row.Name {
			cancels = append(cancels, &command.SendRunMessage{Run: r.ID, Message: model.RunMessage{Kind: model.RunCancel, Text: replacedByTickReason(row)}})
		}
	}
	return cancels, next, err
}

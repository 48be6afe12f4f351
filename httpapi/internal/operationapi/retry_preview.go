package operationapi

import (
	"context"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// subtractSkippedJobs removes from a preview the jobs that match the filter, but that a retry cannot start.
func (h *Handler) subtractSkippedJobs(ctx context.Context, preview *api.OperationPreview, filter model.JobFilter) error {
	subtract := func(candidates model.JobFilter, isKept func(*model.Job) bool) (int64, error) {
		skipped, isExact, err := h.countAllExcept(ctx, candidates, isKept)
		preview.Matched = max(0, preview.Matched-skipped)
		preview.MatchedIsLowerBound = preview.MatchedIsLowerBound || !isExact
		return skipped, err
	}

	// A retry skips the jobs that belong to a run or a parent, except the children that a parent waits for.
	owned := filter
	owned.Owned = true
	var err error
	preview.Owned, err = subtract(owned, func(j *model.Job) bool { return h.isAwaitedChild(ctx, j) })
	if err != nil {
		return err
	}
	if err := h.subtractSkippedDeadLetters(ctx, preview, filter); err != nil || !slices.Contains(filter.States, job.Scheduled) {
		return err
	}

	filter.States = []job.State{job.Scheduled}
	_, err = subtract(filter, func(j *model.Job) bool { return waitsOnlyForDelay(j, h.Machine.Now()) })
	return err
}

// subtractSkippedDeadLetters is like subtractSkippedJobs for the dead letters that are not owned. It also counts the
// undecided sagas. It examines jobs only for countJobsTimeout, and takes the others to be retried.
func (h *Handler) subtractSkippedDeadLetters(ctx context.Context, preview *api.OperationPreview, filter model.JobFilter) error {
	filter.States = slices.DeleteFunc(slices.Clone(filter.States), func(s job.State) bool { return !s.DeadLetter() })
	if len(filter.States) == 0 {
		return nil
	}

	found := api.DeadLetterResult{DryRun: true}
	var unmatched int64
	_, _, err := h.countAllExcept(ctx, filter, func(j *model.Job) bool {
		if !h.classifyForRetry(ctx, j, &found) {
			unmatched++
		}
		return false
	})

	preview.Matched = max(0, preview.Matched-(unmatched-found.Owned))
	preview.CancelledSagas = found.CancelledSagas
	preview.UndecidedSagas = found.UndecidedSagas
	preview.NeedStep = found.NeedStep
	return err
}

// waitsOnlyForDelay reports whether a retry can start a scheduled job.
func waitsOnlyForDelay(j *model.Job, now job.Time) bool {
	awaitsStep := j.IsSuspended() && !model.HasBackoff(j.Steps.Waits)
	return !awaitsStep && j.Paused == nil && j.JobAhead == 0 && !j.IsHeld(now)
}

// countAllExcept counts the jobs that match a filter and for which isExcepted is false. If it cannot examine them
// all within countJobsTimeout, it also counts the remaining ones, and isExact is false.
func (h *Handler) countAllExcept(
	ctx context.Context, filter model.JobFilter, isExcepted func(*model.Job) bool,
) (count int64, isExact bool, err error) {
	deadline := time.Now().Add(countJobsTimeout)
	count, isExact, err = h.Machine.Query().CountJobsWithin(ctx, filter, countJobsTimeout)
	for after := job.ID(0); err == nil && count > 0; {
		var jobs []*model.Job
		jobs, after, err = h.Machine.Query().ListJobsWithoutTimeout(ctx, filter, after, MaxDeadLettersPerCommand)
		for _, j := range jobs {
			if isExcepted(j) {
				count--
			}
		}
		if after == 0 {
			break
		}
		if time.Now().After(deadline) {
			isExact = false
			break
		}
	}
	return max(0, count), isExact, err
}

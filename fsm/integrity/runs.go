package integrity

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// checkWorkflows validates the workflows and checks that all of their versions are stored.
func (c *checker) checkWorkflows(ctx context.Context, view *dbView) error {
	c.workflowsToReconcile = make(map[model.Key]*model.Workflow)
	const repair = "delete it with `orrery workflow rm` and apply it again"
	versions := make(map[model.Key]int)
	err := database.EachNamedDoc(ctx, view, "workflow_versions", func(key model.Key, version *model.WorkflowVersion) error {
		if version.Key() != key || version.Version < 1 {
			return fmt.Errorf("workflow version %.40q does not match its key or has an invalid number", key)
		}

		problem := cmp.Or(
			problemIf(len(version.Source) > job.MaxDefinitionBytes, "has a version that is too large"),
			problemIf(!allTimesInRange(version.CreatedAt), problemBadTimestamp),
		)
		c.reportByKey("workflow", model.KeyOf(version.Namespace, version.Name), problem, repair)
		versions[model.KeyOf(version.Namespace, version.Name)]++
		return nil
	})
	if err != nil {
		return err
	}

	return database.EachNamedDoc(ctx, view, "workflows", func(key model.Key, workflow *model.Workflow) error {
		c.subtractBytes(workflow.Namespace, workflow.VersionBytes, true)
		if workflow.Key() != key || workflow.Rev > c.lastLogIndex {
			return fmt.Errorf("workflow %.40q does not match its key or has a revision beyond the last log entry", key)
		}

		want, previousGapEnd := workflow.Version, 0
		for _, gap := range workflow.VersionGaps {
			if gap.LastBefore < previousGapEnd || gap.FirstAfter <= gap.LastBefore || gap.FirstAfter > workflow.Version {
				return fmt.Errorf("workflow %.40q has invalid version numbers", key)
			}
			want -= gap.FirstAfter - gap.LastBefore - 1
			previousGapEnd = gap.FirstAfter
		}
		if versions[key] != want {
			return fmt.Errorf("expected %d versions of workflow %.40q, found %d", want, key, versions[key])
		}

		c.reportByKey("workflow", key, cmp.Or(
			problemIf(job.ValidateName(workflow.Name) != "", problemInvalidName),
			problemIf(!allTimesInRange(workflow.CreatedAt, workflow.UpdatedAt), problemBadTimestamp),
		), repair)
		unmatched := *workflow
		c.workflowsToReconcile[key] = &unmatched
		return nil
	})
}

// checkRuns validates the workflow runs and their items. It also helps to verify the run counts
// that workflows and schedules store. The checker has a copy of each count, and checkRuns
// decrements the copy for each matching run.
func (c *checker) checkRuns(ctx context.Context, v *dbView) error {
	var itemBytes map[job.ID]int64
	nextWindow := job.ID(math.MinInt64)
	const query = "SELECT id, namespace, workflow, state, coalesce(parent, 0), coalesce(wake, 0), doc FROM runs ORDER BY id"
	err := v.forEachRow(ctx, query, func(r database.RowScanner) error {
		var id, parent job.ID
		var wake job.Time
		var namespace, workflow string
		var state job.RunState
		run, err := database.DecodeRow[model.Run](r, &id, &namespace, &workflow, &state, &parent, &wake)
		switch {
		case err != nil:
			return err
		case run.ID != id, run.Namespace != namespace, run.Workflow != workflow, run.State != state,
			record.ParentRunID(run) != parent, record.RunWakeTime(run) != wake:
			return fmt.Errorf("the columns of run %d do not match its document", id)
		}

		if problem := c.runCorruption(run); problem != "" {
			return fmt.Errorf("run %d %s", id, problem)
		}
		c.reportByID("run", "rm", namespace, id, c.runAnomaly(run))

		if id >= nextWindow {
			itemBytes, err = c.checkRunItems(ctx, v, "run >= ? AND run < ?", nextWindow, id+itemWindow)
			if err != nil {
				return err
			}
			nextWindow = id + itemWindow
		}
		c.subtractRun(run, itemBytes[id])
		c.countRun(run)
		return c.retention.addRun(ctx, v, run)
	})
	if err != nil {
		return err
	}

	_, err = c.checkRunItems(ctx, v, "run >= ?", nextWindow)
	return err
}

// countRun matches a run with its idempotency key, and with the schedule and workflows that count it.
func (c *checker) countRun(run *model.Run) {
	if run.IdempotencyKey != "" {
		c.balance.AddKey(record.RunIdempotencyKey(run.Namespace, run.IdempotencyKey), run.ID)
	}

	if !run.State.Ended() {
		if run.Cause.Kind == record.RunCauseSchedule {
			c.subtractFromSchedule(model.KeyOf(run.Namespace, run.Cause.Name), run.ID, run.AwaitsTurn)
		} else if run.Parent != nil || run.ParentJob != nil {
			c.subtractStraggler(run.ID)
		}
	}

	if w := c.workflowsToReconcile[model.KeyOf(run.Namespace, run.Workflow)]; w != nil && w.OwnsRun(run) {
		model.AdjustRunCount(w, run, -1)
	}
	for _, retained := range run.UndeletableWorkflows() {
		if w := c.workflowsToReconcile[model.KeyOf(run.Namespace, retained.Name)]; w != nil && w.Matches(retained) {
			w.RetainingRunCount--
		}
	}
}

// itemWindow is the number of run IDs whose item sizes are in memory at a time.
const itemWindow = 1 << 16

// checkRunItems validates the items that match a condition, and returns their total size in each run.
func (c *checker) checkRunItems(ctx context.Context, v *dbView, where string, args ...any) (map[job.ID]int64, error) {
	bytesByRun := make(map[job.ID]int64)
	check := func(r database.RowScanner) error {
		var ref job.StepRef
		var state job.RunStepState
		item, err := database.DecodeRow[model.RunItem](r, &ref.Run, &ref.Step, &ref.Item, &state)
		switch {
		case err != nil:
			return err
		case item.StepRef != ref || item.State != state:
			return fmt.Errorf("the columns of item %d in run %d do not match its document", ref.Item, ref.Run)
		case ref.Item < model.ItemListRunItemNumber || max(item.Job, item.Child) > c.lastID || !allTimesInRange(item.FinishedAt):
			c.reportByID("run", "rm", "", ref.Run,
				fmt.Sprintf("has an out-of-range ID or timestamp in item %d of step %.200q", ref.Item, ref.Step))
		}

		bytesByRun[ref.Run] += record.StoredItemSize(item)
		return c.retention.addRunItem(ctx, v, item)
	}

	query := "SELECT run, step, item, state, doc FROM run_items WHERE " + where
	return bytesByRun, database.QueryRows(ctx, v, query, args, func(r database.RowScanner) (bool, error) { return true, check(r) })
}

// runCorruption describes the first corrupt value in a workflow run, or returns "" if there is
// none. See jobCorruption for what counts as corrupt.
func (c *checker) runCorruption(r *model.Run) string {
	switch {
	case outside(r.ID, 1, c.lastID) || record.ParentRunID(r) < 0 || record.ParentRunID(r) >= r.ID:
		return "contains an ID that was never issued"
	case outside(r.State, job.RunPending, job.RunTimedOut):
		return "has an unknown state"
	}
	return ""
}

// runAnomaly describes the first rule that a stored workflow run breaks, or returns "".
func (c *checker) runAnomaly(r *model.Run) string {
	switch {
	case outside(r.Depth, 0, job.MaxRunDepth):
		return "is nested too deeply"
	case !allTimesInRange(r.CreatedAt, r.StartedAt, r.FinishedAt, r.Deadline, r.PausedAt):
		return problemBadTimestamp
	}

	for i := range r.Steps {
		step := &r.Steps[i]
		hasBadTime := !allTimesInRange(step.StartedAt, step.FinishedAt, step.Until)
		if outside(step.State, job.StepRunning, job.StepTimedOut) || max(step.Job, step.Run) > c.lastID || hasBadTime {
			return "has a step with a state, ID or timestamp that is out of range"
		}
	}
	return ""
}

// reconcileRuns reports each workflow whose stored number of runs is wrong.
func (c *checker) reconcileRuns() {
	for _, key := range slices.Sorted(maps.Keys(c.workflowsToReconcile)) {
		excess := c.workflowsToReconcile[key]
		if excess.Runs == (job.RunCounts{}) && excess.OpenChildRunCount == 0 && excess.RetainingRunCount == 0 {
			continue
		}

		c.reportByKey("workflow", key, "has wrong run counts", restoreRepairAdvice)
		addCorrection(&c.Findings, "workflows", "name", []any{key}, func(w *model.Workflow) bool {
			for state, n := range excess.Runs {
				w.Runs[state] -= n
			}
			w.OpenChildRunCount -= excess.OpenChildRunCount
			w.RetainingRunCount -= excess.RetainingRunCount
			return true
		})
	}
}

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
		workflowKey := model.KeyOf(version.Namespace, version.Name)
		c.reportIfProblem("workflow", workflowKey, problem, repair)
		versions[workflowKey]++
		return nil
	})
	if err != nil {
		return err
	}

	return database.EachNamedDoc(ctx, view, "workflows", func(key model.Key, workflow *model.Workflow) error {
		c.subtractBytes(workflow.Namespace, workflow.VersionBytes, live)
		if workflow.Key() != key || workflow.Rev > c.lastLogIndex {
			return fmt.Errorf("workflow %.40q does not match its key or has a revision beyond the last log entry", key)
		}
		if err := checkVersionCount(workflow, versions[key]); err != nil {
			return err
		}

		problem := cmp.Or(
			problemIf(job.ValidateName(workflow.Name) != "", problemInvalidName),
			problemIf(!allTimesInRange(workflow.CreatedAt, workflow.UpdatedAt), problemBadTimestamp),
		)
		c.reportIfProblem("workflow", key, problem, repair)
		c.workflowsToReconcile[key] = new(*workflow)
		return nil
	})
}

// checkVersionCount checks that a workflow has one stored version for each number outside its gaps.
func checkVersionCount(workflow *model.Workflow, found int) error {
	want := workflow.Version
	previousGapEnd := 0
	for _, gap := range workflow.VersionGaps {
		inOrder := previousGapEnd <= gap.LastBefore && gap.LastBefore < gap.FirstAfter && gap.FirstAfter <= workflow.Version
		if !inOrder {
			return fmt.Errorf("workflow %.40q has invalid version numbers", workflow.Key())
		}
		want -= gap.FirstAfter - gap.LastBefore - 1
		previousGapEnd = gap.FirstAfter
	}

	if found != want {
		return fmt.Errorf("expected %d versions of workflow %.40q, found %d", want, workflow.Key(), found)
	}
	return nil
}

// checkRuns validates the workflow runs and their items. It also helps to verify the run counts
// that workflows and schedules store. The checker has a copy of each count, and checkRuns
// decrements the copy for each matching run.
func (c *checker) checkRuns(ctx context.Context, v *dbView) error {
	// To limit memory, the items are read for one window of run IDs at a time. The runs arrive in ID order.
	var itemBytes map[job.ID]int64     // for the runs in the current window
	windowEnd := job.ID(math.MinInt64) // the items of all lower IDs have been checked

	err := v.forEachRow(ctx, sqlRunRows, func(r database.RowScanner) error {
		run, err := decodeRun(r)
		if err != nil {
			return err
		}
		if problem := c.runCorruption(run); problem != "" {
			return fmt.Errorf("run %d %s", run.ID, problem)
		}
		c.reportIfProblemByID("run", "rm", run.Namespace, run.ID, c.runAnomaly(run))

		if run.ID >= windowEnd {
			windowStart := windowEnd
			windowEnd = run.ID + itemWindow
			itemBytes, err = c.checkRunItems(ctx, v, "run >= ? AND run < ?", windowStart, windowEnd)
			if err != nil {
				return err
			}
		}

		c.subtractRunBytes(run, itemBytes[run.ID])
		c.subtractFromRunCounts(run)
		return c.retention.addRun(ctx, v, run)
	})
	if err != nil {
		return err
	}

	// Items beyond the last window belong to no stored run, but they must still be valid.
	_, err = c.checkRunItems(ctx, v, "run >= ?", windowEnd)
	return err
}

const sqlRunRows = "SELECT id, namespace, workflow, state, coalesce(parent, 0), coalesce(wake, 0), doc FROM runs ORDER BY id"

// decodeRun decodes a row of sqlRunRows, and checks that its columns match its document.
func decodeRun(r database.RowScanner) (*model.Run, error) {
	var id, parent job.ID
	var wake job.Time
	var namespace, workflow string
	var state job.RunState
	run, err := database.DecodeRow[model.Run](r, &id, &namespace, &workflow, &state, &parent, &wake)
	if err != nil {
		return nil, err
	}

	columnsMatch := run.ID == id && run.Namespace == namespace && run.Workflow == workflow && run.State == state &&
		record.ParentRunID(run) == parent && record.RunWakeTime(run) == wake
	if !columnsMatch {
		return nil, fmt.Errorf("the columns of run %d do not match its document", id)
	}
	return run, nil
}

// subtractFromRunCounts subtracts a run from the schedule and the workflows that count it. It also adds
// the run's idempotency key to the balance, from which checkIdempotencyKeys subtracts the stored keys.
func (c *checker) subtractFromRunCounts(run *model.Run) {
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

	workflow := c.workflowsToReconcile[model.KeyOf(run.Namespace, run.Workflow)]
	if workflow != nil && workflow.OwnsRun(run) {
		model.AdjustRunCount(workflow, run, -1)
	}
	for _, retained := range run.UndeletableWorkflows() {
		used := c.workflowsToReconcile[model.KeyOf(run.Namespace, retained.Name)]
		if used != nil && used.Matches(retained) {
			used.RetainingRunCount--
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
		if err != nil {
			return err
		}
		if item.StepRef != ref || item.State != state {
			return fmt.Errorf("the columns of item %d in run %d do not match its document", ref.Item, ref.Run)
		}

		hasValidIDs := ref.Item >= model.ItemListRunItemNumber && max(item.Job, item.Child) <= c.lastID
		if !hasValidIDs || !allTimesInRange(item.FinishedAt) {
			c.reportIfProblemByID("run", "rm", "", ref.Run,
				fmt.Sprintf("has an out-of-range ID or timestamp in item %d of step %.200q", ref.Item, ref.Step))
		}

		bytesByRun[ref.Run] += record.StoredItemSize(item)
		return c.retention.addRunItem(ctx, v, item)
	}

	query := "SELECT run, step, item, state, doc FROM run_items WHERE " + where
	err := database.QueryRows(ctx, v, query, args, func(r database.RowScanner) (more bool, _ error) {
		return true, check(r)
	})
	return bytesByRun, err
}

// runCorruption describes the first corrupt value in a workflow run, or returns "" if there is
// none. See jobCorruption for what counts as corrupt.
func (c *checker) runCorruption(run *model.Run) string {
	switch {
	case outside(run.ID, 1, c.lastID) || outside(record.ParentRunID(run), 0, run.ID-1):
		return "contains an ID that was never issued"
	case outside(run.State, job.RunPending, job.RunTimedOut):
		return "has an unknown state"
	}
	return ""
}

// runAnomaly describes the first rule that a stored workflow run breaks, or returns "".
func (c *checker) runAnomaly(run *model.Run) string {
	switch {
	case outside(run.Depth, 0, job.MaxRunDepth):
		return "is nested too deeply"
	case !allTimesInRange(run.CreatedAt, run.StartedAt, run.FinishedAt, run.Deadline, run.PausedAt):
		return problemBadTimestamp
	}

	for i := range run.Steps {
		step := &run.Steps[i]
		inRange := !outside(step.State, job.StepRunning, job.StepTimedOut) &&
			max(step.Job, step.Run) <= c.lastID &&
			allTimesInRange(step.StartedAt, step.FinishedAt, step.Until)
		if !inRange {
			return "has a step with a state, ID or timestamp that is out of range"
		}
	}
	return ""
}

// reconcileRuns reports each workflow whose stored number of runs is wrong. Every run has been subtracted,
// so a correct count is now zero.
func (c *checker) reconcileRuns() {
	for _, key := range slices.Sorted(maps.Keys(c.workflowsToReconcile)) {
		excess := c.workflowsToReconcile[key]
		if excess.Runs == (job.RunCounts{}) && excess.OpenChildRunCount == 0 && excess.RetainingRunCount == 0 {
			continue
		}

		c.reportIfProblem("workflow", key, "has wrong run counts", restoreRepairAdvice)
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

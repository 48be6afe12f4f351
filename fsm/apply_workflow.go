package fsm

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/textutil"
)

// ErrNoWorkflow returns the error for a workflow that does not exist.
func ErrNoWorkflow(name string) *job.Error {
	return job.Errorf(job.NotFound, "workflow_not_found", "workflow %q not found", name).
		WithHint("list the available workflows with GET /v1/workflows")
}

// ErrNoWorkflowVersion returns the error for a version that a workflow does not have.
func ErrNoWorkflowVersion(w *model.Workflow, version int) *job.Error {
	return job.Errorf(job.NotFound, "version_not_found", "workflow %s has no version %d; the newest is %d", w.Name, version, w.Version)
}

// workflowIfMatch returns the workflow with the given name, or nil if there is none. It returns a
// rejection if the precondition cond is not met.
func (a *entryApplier) workflowIfMatch(name string, cond command.Precondition) (*model.Workflow, *job.Error) {
	w := a.tables.Workflows.Row(a.namespacedKey(name))
	rev := copyOrZero(w).Rev
	switch {
	case cond.Holds(rev):
		return w, nil
	case w == nil:
		return nil, ErrNoWorkflow(name)
	default:
		return nil, errRevisionConflict("workflow", name, rev)
	}
}

// setWorkflow creates a new version of a workflow, unless the latest version has the same source
// and runs as the same identity.
func (a *entryApplier) setWorkflow(c *command.SetWorkflow, r *command.Result) *job.Error {
	old, err := a.workflowIfMatch(c.Name, c.Precondition)
	if err != nil {
		return err
	}
	next := &model.Workflow{Namespace: a.namespace, Name: c.Name, CreatedAt: a.now, CreatedAfterID: a.lastIssuedID}
	if r.Existing = old != nil; old != nil {
		newest := load(a.tables.WorkflowVersions.Get, model.WorkflowVersionKey(old.Key(), old.Version))
		if newest != nil && bytes.Equal(newest.Source, c.Source) && newest.RunAs == c.RunAs {
			return nil
		}
		*next = *old
	}
	generated := model.IsGeneratedWorkflow(c.Name)
	if !generated {
		if err := a.chargeWorkflowVersion(next, int64(len(c.Source))); err != nil {
			return err
		}
	}
	model.AdvanceWorkflowVersion(next, int(a.activeSettings.RestoreIndex)) //nolint:gosec // see maxRestorableID
	if !next.HasTriggers {
		next.TriggerCursor = a.index // new triggers ignore events that occurred before this log entry
	}
	next.Description, next.HasTriggers = c.Description, c.HasTriggers
	next.Rev, next.UpdatedAt, next.UpdatedBy = a.index, a.now, a.actor
	a.tables.Workflows.Put(next.Key(), next)
	v := &model.WorkflowVersion{Namespace: a.namespace, Name: c.Name, Version: next.Version, Source: c.Source, CreatedAt: a.now, CreatedBy: a.actor, RunAs: c.RunAs, LogIndex: a.index}
	a.tables.WorkflowVersions.Put(v.Key(), v)
	if !generated {
		a.events.emit(job.WorkflowSet, next.Key(), fmt.Sprintf("version %d", next.Version))
	}
	return nil
}

// chargeWorkflowVersion counts a new version of w toward its namespace's limits.
func (a *entryApplier) chargeWorkflowVersion(w *model.Workflow, size int64) *job.Error {
	if w.Version == 0 {
		if err := a.checkWorkflowCount(); err != nil {
			return err
		}
	}
	if exceeded := a.checkStoredBytes(a.namespace, storageNewInput); exceeded != nil {
		return exceeded
	}
	w.VersionBytes += size
	a.tables.StoredBytes.Add(a.namespace, size, true)
	return nil
}

func (a *entryApplier) checkWorkflowCount() *job.Error {
	var count tables.RowCount
	a.tables.Workflows.Each(func(_ model.Key, w *model.Workflow) {
		if !model.IsGeneratedWorkflow(w.Name) {
			count.Add(w.Namespace, 1)
		}
	})
	return a.checkRowShare(&count, job.MaxWorkflows, "too_many_workflows", "create another workflow", "delete a workflow that you no longer need")
}

// deleteWorkflow deletes a workflow and all its versions. It rejects the command if the workflow
// has unfinished runs. It also rejects the command if a rollback may still need the definition.
func (a *entryApplier) deleteWorkflow(c *command.DeleteWorkflow) *job.Error {
	cond := c.Precondition
	cond.MustExist = true
	old, err := a.workflowIfMatch(c.Name, cond)
	if err != nil {
		return err
	}
	if n := old.Runs.Open() + old.OpenChildRunCount; n > 0 {
		return job.Errorf(job.Conflict, "workflow_has_active_runs", "workflow %s has %s", c.Name, textutil.FormatCount(n, "unfinished run")).
			WithHint("cancel each unfinished run or wait until it finishes; the count includes runs that were started as children of other runs; terminate a run whose compensations or finally steps do not finish")
	}
	if n := old.RetainingRunCount; n > 0 {
		return job.Errorf(job.Conflict, "workflow_has_active_runs", "%s may still need the definition of workflow %s for a rollback", textutil.FormatCount(n, "run"), c.Name).
			WithHint("retry or delete the runs of this workflow and its parent workflows whose rollback is incomplete, such as those that failed with compensation_failed; wait for the other runs of its parent workflows to finish, or cancel them")
	}
	a.removeWorkflow(old)
	a.removeOwner("workflow", a.namespace, c.Name)
	a.events.emit(job.WorkflowDeleted, old.Key(), "")
	return nil
}

func (a *entryApplier) removeWorkflow(w *model.Workflow) {
	for v := w.Version; v > 0; v = w.VersionBefore(v) {
		a.tables.WorkflowVersions.Remove(model.WorkflowVersionKey(w.Key(), v))
	}
	a.tables.StoredBytes.Add(w.Namespace, -w.VersionBytes, true)
	a.tables.Workflows.Remove(w.Key())
}

// generatedWorkflows returns the workflows that were generated for a namespace's rollouts, sorted by name.
func (a *entryApplier) generatedWorkflows(namespace string) []*model.Workflow {
	return rowsWhere(a.tables.Workflows, func(w *model.Workflow) bool { return w.Namespace == namespace && model.IsGeneratedWorkflow(w.Name) })
}

// retainWorkflowForRollback keeps a workflow from being deleted while a rollback may still need it.
// r is a run that has finished. Its workflow is added to the RetainedWorkflows of the top-level run
// in two cases: r is a child run with uncompensated work at any depth, or r is the top-level run and
// a compensation failed. Loop iterations are skipped, because they use their parent's workflow.
func (a *entryApplier) retainWorkflowForRollback(r *model.Run) {
	needed := r.HasFailedCompensation()
	if r.Parent != nil {
		needed = r.LoopStep == "" && r.Flags.Has(model.HasUncompensatedWork|model.RollbackIncomplete)
	}
	if !needed {
		return
	}
	root := a.findRun(r.ID) // the stored row may have changed since r was stored
	for root != nil && root.Parent != nil {
		root = a.findRun(root.Parent.Run)
	}
	if root == nil {
		return
	}
	if w := a.workflowOf(r); w == nil || slices.ContainsFunc(root.RetainedWorkflows, w.Matches) {
		return
	}
	next := new(*root)
	next.RetainedWorkflows = append(slices.Clip(root.RetainedWorkflows), model.RetainedWorkflow{Name: r.Workflow, Run: r.ID})
	a.storeRun(root, next)
}

// countRetainingRun updates the RetainingRunCount of workflows after a run has changed. That field
// counts the runs that prevent a workflow from being deleted (see Run.UndeletableWorkflows). The
// arguments are the run before and after the change. The first is nil for a new run, and the second
// is nil for a deleted run.
func (a *entryApplier) countRetainingRun(old, next *model.Run) {
	before, after := old.UndeletableWorkflows(), next.UndeletableWorkflows()
	unchanged := min(len(before), len(after)) // the list is append-only, so the shorter slice is a prefix of the longer one
	adjust := func(list []model.RetainedWorkflow, n int64) {
		for _, x := range list {
			if w := a.tables.Workflows.Row(model.KeyOf(cmp.Or(next, old).Namespace, x.Name)); w != nil && w.Matches(x) {
				w = new(*w)
				w.RetainingRunCount += n
				a.tables.Workflows.Put(w.Key(), w)
			}
		}
	}
	adjust(before[unchanged:], -1)
	adjust(after[unchanged:], 1)
}

// advanceTriggerCursors records how far workflow triggers have processed the event feed, and which
// triggers failed to start a run.
func (a *entryApplier) advanceTriggerCursors(c *command.AdvanceTriggerCursor) *job.Error {
	behind := rowsWhere(a.tables.Workflows, func(w *model.Workflow) bool { return w.HasTriggers && w.TriggerCursor < c.ThroughIndex })
	for _, w := range behind {
		next := new(*w)
		next.TriggerCursor = c.ThroughIndex
		a.tables.Workflows.Put(next.Key(), next)
	}
	for _, x := range c.Errors {
		w := a.tables.Workflows.Row(x.Workflow)
		if w == nil {
			continue
		}
		next := new(*w)
		next.TriggerError, next.TriggerErrorAt = record.TruncateEventDetail(x.Text), a.now
		a.tables.Workflows.Put(next.Key(), next)
		if !x.SuppressEvent {
			a.events.emit(job.WorkflowTriggerFailed, next.Key(), x.Text)
		}
	}
	return nil
}

package fsm

import (
	"bytes"
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// ErrNoWorkflow says that there is no such workflow.
func ErrNoWorkflow(name string) *job.Error {
	return job.Errorf(job.NotFound, "workflow_not_found", "there is no workflow %q", name).
		WithHint("GET /v1/workflows lists those that there are")
}

// ErrNoVersion returns the error for a version that a workflow does not have.
func ErrNoVersion(w *job.Workflow, version int) *job.Error {
	return job.Errorf(job.NotFound, "version_not_found", "workflow %s has no version %d; the newest is %d", w.Name, version, w.Version)
}

// workflowWhen reads a workflow for a command that changes it, nil when there is none; the error is a
// refusal when the condition does not hold.
func (a *apply) workflowWhen(name string, when command.Condition) (*job.Workflow, error) {
	w, _ := a.workflows.Peek(a.named(name))
	rev := uint64(0)
	if w != nil {
		rev = w.Rev
	}
	switch {
	case when.Holds(rev):
		return w, nil
	case w == nil:
		return nil, refuse(ErrNoWorkflow(name))
	default:
		return nil, refuse(job.Errorf(job.Conflict, "revision_conflict", "workflow %s was changed meanwhile, its revision is %d", name, rev).
			WithHint("read it again, and repeat your change on what it is now"))
	}
}

// setWorkflow makes the next version of a workflow.
func (a *apply) setWorkflow(c *command.SetWorkflow, r *command.Result) error {
	old, err := a.workflowWhen(c.Name, c.When)
	if err != nil {
		return err
	}
	next := &job.Workflow{Namespace: a.namespace, Name: c.Name, CreatedAt: a.now, CreatedAfterID: a.lastID}
	if r.Existing = old != nil; old != nil {
		newest, err := a.definitions.Get(context.Background(), job.VersionKey(old.Key(), old.Version))
		if err != nil {
			return err
		}
		if newest != nil && bytes.Equal(newest.Source, c.Source) {
			return nil
		}
		*next = *old
	} else if a.countWorkflows() >= job.MaxWorkflows {
		return refuse(job.Errorf(job.Overloaded, "too_many_workflows", "there are %d workflows, and there can't be more", job.MaxWorkflows).
			WithHint("remove one that is not needed any more"))
	}
	next.AddVersion(int(a.inForce.RestoreIndex)) //nolint:gosec // see maxKnown
	if !next.HasTriggers {
		next.TriggerIndex = a.index // what happened before it listened doesn't count
	}
	next.Description, next.HasTriggers, next.TriggerBytes = c.Description, c.Triggered, c.TriggerBytes
	next.Rev, next.UpdatedAt, next.UpdatedBy = a.index, a.now, a.actor
	a.workflows.Put(next.Key(), next)
	v := &job.WorkflowVersion{Namespace: a.namespace, Name: c.Name, Version: next.Version, Source: c.Source, CreatedAt: a.now, CreatedBy: a.actor}
	a.definitions.Put(v.Key(), v)
	a.emit(job.WorkflowSet, next.Key(), fmt.Sprintf("version %d", next.Version))
	return nil
}

func (a *apply) countWorkflows() (n int) {
	a.workflows.Each(func(job.Key, *job.Workflow) { n++ })
	return n
}

// deleteWorkflow removes a workflow with all versions.
func (a *apply) deleteWorkflow(c *command.DeleteWorkflow) error {
	when := c.When
	when.Exists = true
	old, err := a.workflowWhen(c.Name, when)
	if err != nil {
		return err
	}
	if n := old.Runs.Open() + old.OpenChildren; n > 0 {
		return refuse(job.Errorf(job.Conflict, "runs_open", "workflow %s has %d runs that have not ended", c.Name, n).
			WithHint("cancel them or wait until they finish; the count includes child runs of other runs"))
	}
	for v := old.Version; v > 0; v = old.VersionBefore(v) {
		a.definitions.Remove(job.VersionKey(old.Key(), v))
	}
	a.workflows.Remove(old.Key())
	a.emit(job.WorkflowDeleted, old.Key(), "")
	return nil
}

// seenEvents notes how far triggers have come, and which could not begin a run.
func (a *apply) seenEvents(c *command.SeenEvents) error {
	var behind []*job.Workflow
	a.workflows.Each(func(_ job.Key, w *job.Workflow) {
		if w.HasTriggers && w.TriggerIndex < c.Through {
			behind = append(behind, w)
		}
	})
	for _, w := range behind {
		next := new(*w)
		next.TriggerIndex = c.Through
		a.workflows.Put(next.Key(), next)
	}
	for _, x := range c.Faults {
		w, _ := a.workflows.Peek(x.Workflow)
		if w == nil {
			continue
		}
		next := new(*w)
		next.TriggerError, next.TriggerErrorAt = detail(x.Text), a.now
		a.workflows.Put(next.Key(), next)
		if !x.Quiet {
			a.emit(job.WorkflowTriggerFailed, next.Key(), x.Text)
		}
	}
	return nil
}

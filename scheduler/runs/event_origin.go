package runs

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// eventOrigin holds the job and the run that caused an event. Deleted rows are left out.
type eventOrigin struct {
	// job is the job that the event is about, or nil.
	job *model.Job
	// run is the run that the event is about, that owns the job, or that emitted a custom event. It may be nil.
	run *model.Run
	// workflows names the workflows of run and its ancestors.
	workflows []string
}

// originOf reads the origin of an event. After an error, the event must not start a run: both
// safeguards against loops, causedByWorkflow and the limits of the chain, depend on the origin.
// The error is a leader.ReadError if a retry may succeed.
func (t *leaderTerm) originOf(ctx context.Context, event *model.Event) (*eventOrigin, error) {
	origin := &eventOrigin{job: event.Row}
	if origin.job == nil && event.Job != 0 {
		j, err := t.Machine.Job(ctx, event.Job)
		if ignoreNotFound(err) != nil {
			return nil, t.Definitions.classifyReadError(err)
		}
		origin.job = j
	}

	runID := event.Run
	switch {
	case event.Subject.Kind == job.KindRun:
		runID = event.Subject.ID
	case runID == 0 && origin.job != nil && origin.job.RunStep != nil:
		runID = origin.job.RunStep.Run
	}
	run, err := t.findRun(ctx, runID)
	if err != nil {
		return nil, err
	}
	origin.run = run

	for run != nil {
		origin.workflows = append(origin.workflows, run.Workflow)
		if run.Parent == nil {
			break
		}
		run, err = t.findRun(ctx, run.Parent.Run)
		if err != nil {
			return nil, err
		}
	}
	return origin, nil
}

// causedByWorkflow reports whether the named workflow caused an event. Such an event must not
// trigger the same workflow, or the workflow would loop forever. A workflow causes the events
// about:
//
//   - its own runs
//   - the jobs and child runs that its steps start
//   - its trigger errors
//
// Custom events are exempt. A workflow cannot avoid the events above, but it emits a custom event
// on purpose. If that creates a cycle, the limits of the run's chain stop it.
func causedByWorkflow(e *model.Event, origin *eventOrigin, name string) bool {
	if e.Type.IsCustom() {
		return false
	}
	isAboutRunOrTrigger := e.Subject.Kind == job.KindRun || e.Type == job.WorkflowTriggerFailed
	if isAboutRunOrTrigger && e.Subject.Name == name {
		return true
	}
	return slices.Contains(origin.workflows, name)
}

// isItemRunEvent reports whether an event is about the internal child run that executes one loop
// item. Triggers and waits must ignore such events. The child run has the same workflow name as its
// parent, so it would be mistaken for a run of the whole workflow.
func (t *leaderTerm) isItemRunEvent(ctx context.Context, e *model.Event) (bool, error) {
	if e.Subject.Kind != job.KindRun {
		return false, nil
	}
	r, err := t.findRun(ctx, e.Subject.ID)
	return r != nil && r.LoopStep != "", err
}

// isUnstartedRun reports whether the origin is a run that only records an event that its trigger could not handle.
// Such a run starts no trigger, because a full quota would make each of those runs fail in turn.
func (o *eventOrigin) isUnstartedRun() bool {
	return o.run != nil && len(o.run.Event) > 0 && o.run.Retries == 0
}

// findRun returns a run, or nil if the ID is zero or the run was deleted.
func (t *leaderTerm) findRun(ctx context.Context, id job.ID) (r *model.Run, err error) {
	if id != 0 {
		r, err = t.Machine.WorkflowRun(ctx, id)
	}
	return r, t.Definitions.classifyReadError(ignoreNotFound(err))
}

package retryplan

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// A saga block that has been rolled back either stays closed, with all its outcomes, or starts again as a whole.

// restartSagas fills Restarted for a retry from a step, and moves the cut to the start of those blocks.
func (p *planner) restartSagas(src Source) {
	for _, saga := range slices.Backward(p.Job.Sagas().RolledBack) {
		if saga.Caught && p.cut > saga.After && !slices.Contains(saga.Steps, p.From) {
			continue
		}

		p.Restarted = append(p.Restarted, saga.Name)
		for _, name := range saga.Steps {
			if step := src.Step(p.Job, name); step != nil {
				p.cut = min(p.cut, step.Number)
			}
		}
	}
}

// isAbandoned reports whether a step is in an undecided block whose error the handler has caught.
func (p *planner) isAbandoned(name string) bool {
	sagas := p.Job.Sagas()
	step := sagas.Step(name)
	return step != nil && slices.Contains(sagas.Abandoned, step.Saga)
}

// checkSagas refuses a retry that would continue a block that has been undone, or repeat a step that has not.
func checkSagas(plan *JobPlan) *Refusal {
	j, sagas := plan.Job, plan.Job.Sagas()
	if j.ResumesRollback() {
		// An ancestor's options name the step of the requested job, which may be the compensation that failed.
		step := j.Steps.ChildStep(plan.Step())
		retriesCompensation := !plan.Chosen && step != nil && step.Kind == job.StepCompensation
		if plan.Options == (Options{}) || retriesCompensation {
			return nil
		}
		return refuseUntilRollback(j.ID, fact.RetryDuringRollback.Reject(j.ID))
	}

	closed := j.EndedByRollback()
	if closed == nil {
		closed = model.RolledBackStep(sagas, plan.Only)
	}
	if closed != nil && plan.From == "" {
		return refuseUnlessFrom(j.ID, closed.Steps[0], fact.RetryAfterRollback.Reject(j.ID, closed.Name, closed.Steps[0]))
	}

	for _, step := range sagas.Steps {
		if step.Compensation != "" && plan.Discards(step.Name) {
			return refuseUntilRollback(j.ID, fact.RetryRepeatsSagaStep.Reject(j.ID, step.Name))
		}
	}
	return nil
}

// resumesCancelledSaga returns Plan.ResumesCancelledSaga. It examines only the steps that their children have failed,
// because the job itself has cancelled the children of its other steps.
func (c *checker) resumesCancelledSaga(plan *JobPlan) bool {
	if plan.Job.ResumesRollback() {
		return false
	}

	for _, change := range plan.Finished {
		children := change.Step.Children
		if change.Fate != Reopen || children == nil || children.Child == 0 {
			continue
		}
		for i := 0; i < children.Stored && c.budget > 0; i++ {
			c.budget--
			record := c.src.Child(plan.Job.ID, change.Step.Name, (children.Index+i)%children.Stored)
			if record == nil || record.State == job.Completed {
				continue
			}
			child := c.src.Job(record.ID)
			if child != nil && child.State.DeadLetter() && (child.HasCancelledSaga() || c.resumesCancelledSaga(Resume(c.src, child))) {
				return true
			}
		}
	}
	return false
}

func refuseUntilRollback(id job.ID, err *job.Error) *Refusal {
	err.Job = id
	return &Refusal{Job: id, Err: err}
}

package retryplan

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// CodeNeedsStep is the error code of a Refusal.
const CodeNeedsStep = "retry_needs_step"

// maxCheckedChildren limits the work of one check. The remaining children are checked with CheckChild when
// their parent's handler reaches them.
const maxCheckedChildren = 100

// Refusal is the error for a retry that would fail in the same way or repeat completed work. A retry of
// Job, which may be a descendant of the requested job, from Step or an earlier step can help.
type Refusal struct {
	Job  job.ID
	Step string
	// Run is set if retrying that workflow run first would also help.
	Run job.ID
	Err *job.Error
}

// Error returns the message of r.Err.
func (r *Refusal) Error() string { return r.Err.Message }

// Unwrap returns r.Err.
func (r *Refusal) Unwrap() error { return r.Err }

type checker struct {
	src    Source
	budget int
}

// check returns the deepest obstacle to p, because a retry from there also rewinds the ancestors.
func (c *checker) check(p *JobPlan) *Refusal {
	cause := c.failedStep(p)
	if cause != nil {
		if refusal := c.checkFailedChild(cause); refusal != nil {
			return refusal
		}
		if p.From == "" && !p.Removes(cause.Name) {
			return refuseHandled(p.Job.ID, cause.Name)
		}
	}
	for _, change := range slices.Concat(p.Finished, p.Unfinished) {
		if step := &change.Step; change.Fate == Reopen && step.Children != nil && step.Name != p.From {
			if refusal := c.checkChildren(p.Job.ID, step); refusal != nil {
				return refusal
			}
		}
	}
	return nil
}

// failedStep returns the recorded failure that the retry must overcome, or nil.
func (c *checker) failedStep(p *JobPlan) *job.Step {
	name := p.From
	if cause := handlerError(p.Job); name == "" && cause != nil && cause.Kind != job.DivergedKind {
		name = cause.Step
	}
	if step := c.src.Step(p.Job, name); step != nil && step.Error != nil {
		return step
	}
	return nil
}

// checkFailedChild checks the child that failed a step, unless another child could still win.
func (c *checker) checkFailedChild(step *job.Step) *Refusal {
	if step.Children == nil || step.Kind == job.StepRace && step.Children.Count > 1 {
		return nil
	}
	if child := c.src.Job(step.Children.Child); child != nil && child.State.Terminal() {
		return c.check(Resume(c.src, child))
	}
	return nil
}

func (c *checker) checkChildren(parent job.ID, step *job.Step) *Refusal {
	for i := step.Children.Index; i < step.Children.Stored && c.budget > 0; i++ {
		c.budget--
		record := c.src.Child(parent, step.Name, i)
		if record == nil || record.State == job.Completed {
			continue
		}
		if refusal := CheckChild(c.src, parent, step.Name, record); refusal != nil {
			return refusal
		}
		// A child that has cleaned up after its cancellation would only be cancelled again.
		child := c.src.Job(record.ID)
		if child != nil && child.CleaningUp() {
			err := job.Errorf(job.Conflict, CodeNeedsStep, "job %d, a child in step %q of job %d, is still cleaning up", child.ID, step.Name, parent)
			return &Refusal{Job: parent, Step: step.Name, Err: err.WithHint("wait for it with `orrery job wait %d`", child.ID)}
		}
		if child != nil && !child.State.DeadLetter() {
			if refusal := c.check(Resume(c.src, child)); refusal != nil {
				return refusal
			}
		}
	}
	return nil
}

// CheckChild returns a refusal if a child cannot be resumed, and a new child could repeat its completed work.
func CheckChild(src Source, parent job.ID, step string, c *job.Child) *Refusal {
	if !c.HasProgress || c.Workflow == "" && src.Job(c.ID) != nil {
		return nil
	}
	var run *model.Run
	if c.Workflow != "" {
		run = src.Run(c.ID)
	}
	r := &Refusal{Job: parent, Step: step}
	switch {
	case run == nil:
		r.Err = job.Errorf(job.Conflict, CodeNeedsStep, "child %d in step %q of job %d has been deleted, and a new child would repeat its completed steps", c.ID, step, parent).
			WithHint("to repeat them, run `orrery job retry %d --from %q`", parent, step)
	case c.State.Terminal() && !run.State.Ended(), run.State == job.RunCompleted, run.HasUnprocessedRetry(): // an operator has resumed it
		return nil
	default:
		r.Run = run.ID
		r.Err = job.Errorf(job.Conflict, CodeNeedsStep, "run %d in step %q of job %d did not complete, and a new run would repeat its completed steps", c.ID, step, parent).
			WithHint("first resume it with `orrery run retry %d`, or start a new run with `orrery job retry %d --from %q`", c.ID, parent, step)
	}
	r.Err.Job = parent
	return r
}

func refuseHandled(id job.ID, step string) *Refusal {
	err := job.Errorf(job.Conflict, CodeNeedsStep, "job %d ran more steps after step %q failed, so a plain retry would end with the same error", id, step).
		WithHint("if those steps reversed earlier work, as a refund does, retry from the first step that they reversed; otherwise run `orrery job retry %d --from %q`", id, step)
	err.Job = id
	return &Refusal{Job: id, Step: step, Err: err}
}

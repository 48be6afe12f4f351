package retryplan

import (
	"math"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// Fate is what a retry does to a step.
type Fate uint8

// The fates of a step.
const (
	// Keep leaves the outcome in the history.
	Keep Fate = iota
	// Reopen lets a step continue, with its idempotency key and its completed children.
	Reopen
	// Discard removes a step and its children, so that it runs again as a new step.
	Discard
)

// Change is the fate of one step.
type Change struct {
	Step job.Step
	Fate Fate
}

// JobPlan describes what a retry does to one job.
type JobPlan struct {
	Job *model.Job
	Options
	// Restarts is set if the operator chose From. In an ancestor, From is the step that waits for the child.
	Restarts bool
	// Finished holds the end of the history, in order. All earlier steps are kept.
	Finished []Change
	// Unfinished holds the steps that have no outcome. Their fate is Reopen or Discard.
	Unfinished []Change
	// Reacted is the number of the latest outcome that a remaining step may depend on.
	Reacted int
}

// Rewinds reports whether the retry can repeat completed work. It then changes the idempotency keys, and
// drops the buffered signals, which could approve work that their senders have not seen.
func (p *JobPlan) Rewinds() bool {
	isDiscarded := func(c Change) bool { return c.Fate == Discard }
	return p.Restarts || slices.ContainsFunc(p.Finished, isDiscarded) || slices.ContainsFunc(p.Unfinished, isDiscarded)
}

// Removes reports whether the named step leaves the history.
func (p *JobPlan) Removes(step string) bool {
	return slices.ContainsFunc(p.Finished, func(c Change) bool { return c.Step.Name == step && c.Fate != Keep })
}

// planner decides the fates of one job's steps.
type planner struct {
	*JobPlan
	// cut is the number of the first outcome that From invalidates.
	cut int
}

func planJob(src Source, j *model.Job, o Options, isRequested bool) *JobPlan {
	p := planner{&JobPlan{Job: j, Options: o, Restarts: isRequested && o.From != ""}, math.MaxInt}
	if j.Ledger == nil || j.Steps == nil {
		return p.JobPlan
	}
	if o.From != "" {
		p.findCut(src)
	}
	p.Reacted = min(j.Ledger.Reacted, p.cut-1)
	for _, step := range model.UnfinishedSteps(j.Steps) {
		p.Unfinished = append(p.Unfinished, p.decide(&step))
	}
	// Reactions follow their causes, so a walk from the end knows them before it reaches a failure.
	for step := range model.StepsBackward(j, src.Step) {
		if step.Number <= p.Reacted && !o.UseRecorded {
			break
		}
		p.Finished = append(p.Finished, p.decide(step))
	}
	slices.Reverse(p.Finished)
	return p.JobPlan
}

func (p *planner) findCut(src Source) {
	from := src.Step(p.Job, p.From)
	if from != nil && model.DeliveredCancellation(from) && p.Job.Steps.Cleanup != nil {
		from = src.Step(p.Job, p.Job.Steps.Cleanup.Step) // a cancellation is withdrawn from all steps or none
	}
	if from != nil {
		p.cut = from.Number
	}
}

func (p *planner) decide(step *job.Step) Change {
	if step.After >= p.cut {
		return Change{*step, Discard}
	}
	// A step that the handler cancelled is a casualty of a failure, not a reaction to it.
	if step.Error == nil || step.Error.Kind != job.StepCancelledKind {
		p.Reacted = max(p.Reacted, step.After)
	}
	isOpen := step.Number == 0
	switch {
	case step.Name == p.From && step.Children != nil && (isOpen || step.Error != nil):
		return Change{*step, Reopen}
	case step.Name == p.From:
		return Change{*step, Discard}
	case isOpen, p.reopens(step):
		return Change{*step, Reopen}
	}
	return Change{*step, Keep}
}

// reopens reports whether a finished step is a failure that the retry gives another chance.
func (p *planner) reopens(step *job.Step) bool {
	if step.Error == nil || step.Number <= p.Reacted {
		return false
	}
	cause := handlerError(p.Job)
	switch {
	case model.DeliveredCancellation(step) && p.From != "":
		return step.Number >= p.cut
	case cause == nil: // a reaction may have been running, and was never recorded
		return false
	case model.DeliveredCancellation(step):
		return cause.Kind == job.JobCancelledKind
	case step.Kind == job.StepSignal && step.Error.Kind != job.StepCancelledKind:
		return cause.Step == step.Name // a timeout is a normal outcome, unless it failed the job
	}
	return true
}

// handlerError returns the error with which j's handler ended the job, or nil if something else ended it.
func handlerError(j *model.Job) *job.Failure {
	if len(j.Attempts) == 0 {
		return nil
	}
	last := &j.Attempts[len(j.Attempts)-1]
	switch {
	case last.Error == nil, last.FinishedAt != j.FinishedAt:
		return nil
	case last.Outcome == job.OutcomeFailed, last.Error.Kind == job.JobCancelledKind:
		return last.Error
	}
	return nil
}

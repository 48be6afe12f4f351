package jobs

import (
	"cmp"
	"errors"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/retryplan"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// retrySource implements retryplan.Source. A row that cannot be read aborts the entry.
type retrySource struct{ a *DurableStepApplier }

// RetrySource returns the rows from which a retry is planned.
func (a *DurableStepApplier) RetrySource() retryplan.Source { return retrySource{a} }

func (s retrySource) Job(id job.ID) *model.Job { return s.a.jobs.Find(id) }

func (s retrySource) Run(id job.ID) *model.Run { return s.a.runs.Find(id) }

func (s retrySource) Step(j *model.Job, name string) *job.Step { return s.a.history.Finished(j, name) }

func (s retrySource) Child(parent job.ID, step string, index int) *job.Child {
	return s.a.history.FindChild(parent, step, index)
}

// planRetry plans a retry of the finished job j, and checks that the actor may override recorded steps.
func (a *DurableStepApplier) planRetry(j *model.Job, o retryplan.Options) (*retryplan.Plan, *job.Error) {
	plan, err := retryplan.Build(retrySource{a}, j, o)
	if rejection, ok := errors.AsType[*job.Error](err); ok {
		return nil, rejection
	}
	if o == (retryplan.Options{}) {
		return plan, nil
	}
	for _, p := range plan.Jobs {
		if err := a.PrincipalNamed(a.Actor).Check(access.Operate, access.JobTarget(p.Job.Namespace, p.Job.Spec)); err != nil {
			return nil, err
		}
	}
	return plan, nil
}

// rewind returns a copy of p.Job whose steps have been changed according to p.
func (a *DurableStepApplier) rewind(p *retryplan.JobPlan) *model.Job {
	j := new(*p.Job)
	if j.Ledger == nil || j.Steps == nil {
		return j
	}
	a.skipBackoffs(j)
	j.Ledger.Reacted = p.Renumber(p.Reacted)
	j.Ledger.Unhandled = 0
	j.Ledger.CaughtUp = false
	j.Ledger.ForceCancel = false
	if p.Rewinds() {
		j.Ledger.Epoch++
		j.Steps.Signals = nil
		j.Checkpoint = nil // it may describe work that is about to be repeated
	}
	for _, c := range p.Unfinished {
		a.rewindUnfinished(j, c, p)
	}
	a.rewriteHistory(j, p)
	if cleanup := j.Steps.Cleanup; cleanup != nil {
		// A job that failed before it received its cancellation still has to clean up.
		hasFailed := j.State.DeadLetter() || entry.CopyOrZero(j.Error).Kind == job.CleanupTimeoutKind
		isStillRequested := cleanup.Until != 0 && hasFailed && p.From == ""
		if cleanup.Step == "" && !isStillRequested || p.Removes(cleanup.Step) {
			j.Steps.Cleanup = &job.Cleanup{Timeout: cleanup.Timeout}
		} else {
			a.restartCleanupDeadline(j) // the retry resumes the cleanup
		}
	}
	return j
}

func (a *DurableStepApplier) rewindUnfinished(j *model.Job, c retryplan.Change, p *retryplan.JobPlan) {
	switch s := j.Steps.ChildStep(c.Step.Name); {
	case c.Fate == retryplan.Discard:
		removeWait(j, c.Step.Name)
		removeChildStep(j, c.Step.Name)
		a.history.discardChildren(j, &c.Step, retriedReason(j))
	case s != nil:
		next := reopenedChildStep(&c.Step, p)
		if s.Reopened || s.Children.Created < s.Children.Count { // an earlier retry is still in progress
			next.Reuse = cmp.Or(next.Reuse, s.Reuse)
		}
		next.After = p.Renumber(s.After)
		next.Waits = s.Waits
		*s = next
	default:
		j.Steps.AbandonedWaits = slices.Clone(j.Steps.AbandonedWaits) // skipBackoffs has copied the others
		for _, waits := range [][]job.StepWait{j.Steps.Waits, j.Steps.AbandonedWaits} {
			if i := slices.IndexFunc(waits, func(w job.StepWait) bool { return w.Step == c.Step.Name }); i >= 0 {
				waits[i].After = p.Renumber(c.Step.After)
			}
		}
	}
}

// rewriteHistory removes the end of the history, and appends the steps that p keeps, with new numbers.
func (a *DurableStepApplier) rewriteHistory(j *model.Job, p *retryplan.JobPlan) {
	first := slices.IndexFunc(p.Finished, func(c retryplan.Change) bool { return c.Fate != retryplan.Keep || p.UseRecorded })
	if first < 0 {
		return
	}
	if !p.UseRecorded {
		j.Ledger.MustReach = ""
	}
	for range p.Finished[first:] {
		a.history.pop(j)
	}
	for _, c := range p.Finished[first:] {
		step := c.Step
		step.After = p.Renumber(min(step.After, p.Reacted))
		switch {
		case c.Fate == retryplan.Keep:
			if p.UseRecorded {
				step.Digest = ""
			}
			a.history.store(j, step)
		case c.Fate == retryplan.Discard:
			a.history.discardChildren(j, &step, retriedReason(j))
		case step.Children != nil:
			j.Steps.ChildSteps = append(j.Steps.ChildSteps, reopenedChildStep(&step, p))
		case step.Epoch != j.Ledger.Epoch && hasRunFunction(&step):
			// The function may have had an effect despite its error, so it keeps its idempotency key.
			w := job.StepWait{
				Step:      step.Name,
				After:     step.After,
				StartedAt: a.Now,
				Until:     a.LeaderClock,
				Retry:     &job.StepRetry{Epoch: step.Epoch},
			}
			j.Steps.AbandonedWaits = append(j.Steps.AbandonedWaits, w)
		}
	}
}

// hasRunFunction reports whether a failed step is known to be a function. A step of any kind is recorded
// as a function if it is cancelled before the cluster has stored it.
func hasRunFunction(step *job.Step) bool {
	isCancelled := step.Error.Kind == job.StepCancelledKind || step.Error.Kind == job.JobCancelledKind
	return step.Kind == job.StepFunction && (!isCancelled || step.Attempts > 0)
}

func retriedReason(j *model.Job) string {
	return fact.ParentRetried.Text(j.ID)
}

// reopenedChildStep returns a step that waits for the handler to send its children again; see addPage.
func reopenedChildStep(step *job.Step, p *retryplan.JobPlan) job.ChildStep {
	s := job.ChildStep{
		Name:      step.Name,
		Kind:      step.Kind,
		State:     job.ChildStepWaiting,
		StartedAt: step.StartedAt,
		After:     step.After,
		Digest:    step.Digest,
		Children:  job.Children{Count: step.Children.Count, Stored: step.Children.Stored},
		Reopened:  true,
	}
	switch {
	case p.Chosen && p.Only == s.Name:
		s.Reuse = job.ReuseResumable
	case p.UseRecorded, s.Digest == "" && p.Job.Ledger.Rewritten: // an earlier retry has cleared the digest
		s.Reuse = job.ReuseRecorded
	}
	return s
}

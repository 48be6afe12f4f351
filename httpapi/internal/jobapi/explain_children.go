package jobapi

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// explainChildSteps explains the steps of a suspended job that wait for children, and one descendant that
// holds them up.
func (h *Handler) explainChildSteps(ctx context.Context, viewer access.Principal, e *Explainer, j *model.Job, now job.Time) {
	steps := model.AwaitedChildSteps(j.Steps)
	if len(steps) == 0 {
		return
	}

	for _, step := range sliceutil.First(steps, maxExplainedWaits) {
		timeout := ""
		if step.Until != 0 {
			timeout = "; the step times out at " + describeDeadline(step.Until, now)
		} else if at := model.ChildStepDeadline(step); at != 0 {
			timeout = "; the timer expires at " + describeDeadline(at, now)
		}
		e.addReason(api.ReasonChildren, "the job is %s%s", model.DescribeChildWait(step), timeout)
		for _, w := range step.Waits {
			e.suggestSignal(j, w)
		}
	}
	if more := len(steps) - maxExplainedWaits; more > 0 {
		e.addReason(api.ReasonChildren, "%d more steps are waiting for children", more)
	}

	awaited := h.newTreeReader(viewer, j).awaitedDescendant(ctx, j)
	switch {
	case awaited.run != nil:
		reason := api.Reasonf(api.ReasonChildren, "run %d of workflow %s has not finished", awaited.run.ID, awaited.run.Workflow)
		e.Reasons = append(e.Reasons, reason.About(job.Subject{Kind: "run", ID: awaited.run.ID}))
		e.addNextStep("%s explains the state of that run", job.ActionExplainRun.On(awaited.run.ID))
	case awaited.job != j:
		var inner Explainer
		h.ExplainJobState(ctx, viewer, &inner, awaited.job, now)
		e.addReasonsOf(awaited.job, inner.Reasons)
		e.Suggestions = append(e.Suggestions, inner.Suggestions...)
		e.addNextStep("%s shows the descendant that the job is waiting for", job.ActionShowJob.On(awaited.job.ID))
		e.Stuck = inner.Stuck && !awaited.optional
		e.Warnings = inner.Warnings
	}
}

// descendant is the end of a chain of jobs that each wait for the next.
type descendant struct {
	job      *model.Job
	run      *job.Child // the run that job waits for, if any
	optional bool       // a race or a timeout can end the wait without it
}

// awaitedDescendant follows unfinished children down from j, as far as the viewer may view them.
func (r *treeReader) awaitedDescendant(ctx context.Context, j *model.Job) descendant {
	steps := model.AwaitedChildSteps(j.Steps)
	if len(steps) == 0 || j.State != job.Scheduled || j.Paused != nil {
		return descendant{job: j}
	}

	step := steps[0]
	limit := min(step.Children.Failed+2, rest.MaxPageItems) // failures come first
	children := r.selectChildren(ctx, j.ID, step.Name, &step.Children, limit)
	i := slices.IndexFunc(children, func(c job.Child) bool { return !c.State.Terminal() })
	if i < 0 {
		return descendant{job: j}
	}

	unfinished := &children[i]
	if unfinished.Workflow != "" && r.mayViewRecord(unfinished) {
		return descendant{job: j, run: unfinished}
	}
	child := r.visibleJob(ctx, unfinished)
	if child == nil {
		return descendant{job: j}
	}

	awaited := r.awaitedDescendant(ctx, child)
	awaited.optional = awaited.optional || step.Kind == job.StepRace || step.Until != 0
	return awaited
}

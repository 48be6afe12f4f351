package jobapi

import (
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// maxExplainedWaits is the number of a job's waits that are described individually.
const maxExplainedWaits = 10

func describeDeadline(at, now job.Time) string {
	return fmt.Sprintf("%s (in %s)", at, max(0, at.Sub(now)).Short())
}

// explainSuspension explains a job whose steps are sleeping, or waiting for a signal or for their next attempt.
func (e *Explainer) explainSuspension(j *model.Job, now job.Time) {
	waits := j.Steps.Waits
	for _, w := range sliceutil.First(waits, maxExplainedWaits) {
		e.addReason(api.ReasonStepWait, "step %q of the job's handler is %s",
			w.Step, model.DescribeWait(w, describeDeadline(w.Until, now)))
		e.suggestSignal(j, w)
	}
	if more := len(waits) - maxExplainedWaits; more > 0 {
		e.addReason(api.ReasonStepWait, "%d more steps are sleeping or waiting", more)
	}

	endsWait := slices.ContainsFunc(waits, func(w job.StepWait) bool { return w.Until == j.ReadyAt })
	endsChildStep := slices.ContainsFunc(j.Steps.ChildSteps, func(s job.ChildStep) bool {
		return model.ChildStepDeadline(&s) == j.ReadyAt
	})
	if j.ReadyAt > now && !endsWait && !endsChildStep {
		e.addReason(api.ReasonNotDue, "the job was rescheduled; it will be ready at %s", describeDeadline(j.ReadyAt, now))
	}

	if model.HasBackoff(waits) {
		e.suggestJobAction(j, job.ActionRetryJob, "retries the failed steps now")
	} else if len(waits) > 0 {
		e.suggestJobAction(j, job.ActionPromoteJob, "ends the sleeps and waits, and runs the job now")
	}
}

func (e *Explainer) suggestSignal(j *model.Job, w job.StepWait) {
	if w.Signal != "" {
		e.addNextStep("%s sends the signal", job.ActionSignalJob.On(j.ID).With("signal", w.Signal))
	}
}

// explainCleanup explains a cleanup that is in progress, or that did not finish.
func (e *Explainer) explainCleanup(j *model.Job, now job.Time) {
	deadline := j.Steps.CleanupDeadline()
	if deadline == 0 || j.CancelRequested || j.IsRollingBack() {
		return
	}

	switch {
	case j.CleaningUp():
		e.addReason(api.ReasonStopping, "the job was cancelled, and its handler may clean up until %s", describeDeadline(deadline, now))
		e.suggestJobAction(j, job.ActionForceCancelJob, "stops the job without finishing the cleanup")
	case j.State.DeadLetter():
		e.addReason(api.ReasonFailure, "the job was cancelled, and then failed before its cleanup was complete")
	case cleanupTimedOut(j):
		e.addReason(api.ReasonFailure, "%s", j.Error.Message)
	}
}

func cleanupTimedOut(j *model.Job) bool {
	return j.State == job.Cancelled && j.Error != nil && j.Error.Kind == job.CleanupTimeoutKind
}

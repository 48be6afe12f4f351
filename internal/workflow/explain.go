package workflow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// maxExplainedSteps limits the number of steps that Explain describes individually.
const maxExplainedSteps = 20

// Explain returns sentences that describe a run to the user. For an unfinished run, the sentences
// say what the run is waiting for. For a finished run, they say how it ended. They also suggest
// commands to try next. The result is never empty.
func Explain(d *Definition, r *model.Run, env Env) (lines []api.Reason) {
	addLine := func(kind api.ReasonKind, format string, args ...any) {
		lines = append(lines, api.Reasonf(kind, format, args...))
	}
	if r.HasUnprocessedRetry() {
		return []api.Reason{api.Reasonf(api.ReasonReady, "The run was retried, and is waiting for the leader to process the retry.")}
	}

	v := newRunView(d, r, env)
	switch r.State {
	case job.RunPending:
		if r.Phase == model.RunPhaseRollbackQueued {
			addLine(api.ReasonQueued, "A rollback of this run was requested, and the rollback is queued.")
		} else if r.Phase == model.RunPhaseRetryQueued {
			addLine(api.ReasonQueued, "The run was retried, and the retry is queued.")
		}
		if r.LoopStep != "" {
			addLine(api.ReasonQueued, "The run is waiting for another rollout to release the lock %s.", r.ConcurrencyKey)
			break
		}
		lines = append(lines, explainAdmission(d, r)...)
		if r.PausedAt != 0 {
			addLine(api.ReasonPaused, "The run is also paused. Resume it with %s.", job.ActionResumeRun.On(r.ID).AsCommand())
		}
		return lines
	case job.RunPaused:
		addLine(api.ReasonPaused, "The run was paused%s (at %s) and starts no new steps. Resume it with %s.",
			describeActor(r.PausedBy, r.Reason), r.PausedAt, job.ActionResumeRun.On(v.rootView().run.ID).AsCommand())
	case job.RunStopping:
		addLine(api.ReasonStopping, "The run %s. It starts no new steps and is waiting for its running steps to finish.",
			describeOutcome(cmp.Or(r.Outcome, job.RunCancelled)))
	case job.RunCompensating:
		if r.Phase == model.RunPhaseRecovering {
			addLine(api.ReasonStopping, "The run is repeating the failed compensations of its child runs.")
			break
		}
		addLine(api.ReasonStopping, "The run %s, so it is compensating its completed steps in reverse order.", describeOutcome(r.Outcome))
	case job.RunFinishing:
		addLine(api.ReasonStopping, "The main steps have finished, and the finally steps are running.")
	case job.RunCompleted, job.RunFailed, job.RunCancelled, job.RunTimedOut:
		return d.explainFinishedRun(r)
	case job.RunRunning:
	}

	openCount := 0
	v.explainOpenSteps("", &lines, &openCount)
	if openCount > maxExplainedSteps {
		addLine(api.ReasonInProgress, "More steps are in progress.")
	}
	if openCount == 0 && r.State != job.RunPaused {
		addLine(api.ReasonReady, "The run is waiting for the leader to process its next state change.")
	}
	if r.Deadline > 0 && r.State != job.RunPaused {
		addLine(api.ReasonDeadline, "The run times out at %s.", r.Deadline)
	}
	if r.Parent == nil && isCleaningUp(r) {
		addLine(api.ReasonStopping, "Cancelling the run does not stop compensations or finally steps. To end it without them, use %s.",
			job.ActionTerminateRun.On(r.ID).AsCommand())
	}
	return lines
}

// explainFinishedRun says how r ended, and how to retry it if that is possible.
func (d *Definition) explainFinishedRun(r *model.Run) []api.Reason {
	lines := []api.Reason{api.Reasonf(api.ReasonFinished, "The run finished in the state %s.", r.State)}
	if cause := r.Error; cause != nil {
		lines = append(lines, api.Reasonf(api.ReasonFailure, "%s%s", formatStepPrefix(cause.Step, cause.Item), cause.Summary()))

		// Cancelling a queued retry keeps the error of a failed compensation, which does not mention the cancellation.
		if r.State == job.RunCancelled && isFailedRollback(cause) {
			lines = append(lines,
				api.Reasonf(api.ReasonFailure, "Its retry was cancelled before it started%s.", describeActor("", r.Reason)))
		}
	}

	mayRetry := r.Parent == nil && r.State != job.RunCompleted && d.CheckRetry(r, new(model.RunMessage)) == nil
	if mayRetry {
		lines = append(lines, api.Reasonf(api.ReasonFinished, "%s", d.retryAdvice(r)))
	}
	return lines
}

// isCleaningUp reports whether r is executing compensations or finally steps.
func isCleaningUp(r *model.Run) bool {
	return r.Phase.IsCleanup() ||
		slices.ContainsFunc(r.Steps, func(st model.RunStep) bool { return st.Outcome != 0 && !st.State.Ended() })
}

// retryAdvice returns a sentence that explains how to retry the finished run r.
func (d *Definition) retryAdvice(r *model.Run) job.Advice {
	if r.Flags.Has(model.RollbackIncomplete) {
		return job.Advisef("A rollback is incomplete. To repeat the failed compensations, use %s.",
			job.ActionRetryRun.On(r.ID).AsCommand())
	}
	if r.Error != nil {
		if s := d.stepsByID[r.Error.Step]; s != nil && s.kind == "fail" {
			return job.Advisef("A plain retry would return to the fail step. To repeat an earlier step or a whole race, use %s.",
				job.ActionRetryRunFrom.On(r.ID).AsCommand())
		}
		if r.Error.Kind == job.ResultDiscardedCode {
			return job.Advisef("Fix the step whose output was discarded. To repeat that step, use %s.",
				job.ActionRetryRunFrom.On(r.ID).AsCommand())
		}
	}
	return job.Advisef("To retry it from the point where it stopped, use %s.", job.ActionRetryRun.On(r.ID).AsCommand())
}

// explainOpenSteps appends a sentence to *lines for each unfinished step of v and of its
// iterations. The sentences for v's own steps start with prefix. It counts the steps in *open, and
// returns false once the count exceeds maxExplainedSteps.
func (v *runView) explainOpenSteps(prefix string, lines *[]api.Reason, open *int) bool {
	for i := range v.run.Steps {
		st := &v.run.Steps[i]
		s := v.def.ownStep(st.ID)
		if s == nil {
			continue
		}

		if s.hasFailed(st) && v.isWorking(s.parentGroup) && *open < maxExplainedSteps {
			*open++
			*lines = append(*lines, api.Reasonf(api.ReasonFailure,
				"%sStep %q failed, so the enclosing step %q is waiting for its other steps to finish.", prefix, s.id, s.parentGroup.id))
		}
		waitsForNestedSteps := st.Outcome == 0 && (len(s.branches) > 0 || st.Catch > 0)
		if st.State.Ended() || waitsForNestedSteps {
			continue
		}

		*open++
		if *open > maxExplainedSteps {
			return false
		}
		*lines = append(*lines, v.explainOpenStep(s, st).Prefixed("%s", prefix))
		if s.loopBody() != nil && !v.explainIterations(s, lines, open) {
			return false
		}
	}
	return true
}

// explainIterations calls explainOpenSteps for each running iteration of s.
func (v *runView) explainIterations(s *step, lines *[]api.Reason, open *int) bool {
	return v.eachIteration(s, func(iteration *runView) bool {
		run := iteration.run
		where := fmt.Sprintf("In iteration %d of %q (run %d): ", run.LoopIndex+1, s.id, run.ID)
		if s.runsPerAgent() {
			where = fmt.Sprintf("On agent %s (run %d): ", run.Agent.ID, run.ID)
		}

		if run.State == job.RunPending {
			*lines = append(*lines, api.Reasonf(api.ReasonQueued,
				"%swaiting for another rollout to release the lock %s.", where, run.ConcurrencyKey))
			*open++
		}
		return *open <= maxExplainedSteps && iteration.explainOpenSteps(where, lines, open)
	})
}

func describeOutcome(outcome job.RunState) string {
	switch outcome {
	case job.RunCancelled:
		return "was cancelled"
	case job.RunTimedOut:
		return "timed out"
	default:
		return "failed"
	}
}

func formatStepPrefix(step string, item int64) string {
	noun := "Step"
	if compensated, ok := strings.CutPrefix(step, job.CompensationPrefix); ok {
		noun, step = "Compensation of step", compensated
	}
	switch {
	case step == "":
		return ""
	case item > 0:
		return fmt.Sprintf("%s %q, item %d: ", noun, step, item)
	}
	return fmt.Sprintf("%s %q: ", noun, step)
}

// explainOpenStep returns a sentence that describes the status of an unfinished step.
func (v *runView) explainOpenStep(s *step, st *model.RunStep) api.Reason {
	name := formatStepPrefix(s.id, 0)
	if s == v.def.recoveryStep && v.status.Recovery != nil {
		name = formatStepPrefix(v.status.Recovery.Step, v.status.Recovery.Item)
	}
	if st.Outcome != 0 {
		return api.Reasonf(api.ReasonStopping, "%sits outcome is %s, and it is waiting for its finally steps, which cannot be cancelled.",
			name, st.Outcome)
	}

	until := ""
	if st.Until > 0 {
		until = " until " + st.Until.String()
	}
	switch handler := s.handler.(type) {
	case *delayStep:
		return api.Reasonf(api.ReasonStepWait, "%swaiting%s.", name, until)
	case *waitStep:
		if handler.event != nil {
			return api.Reasonf(api.ReasonStepWait, "%swaiting for the event %s%s.",
				name, strings.Join(handler.event.Types, " or "), until)
		}
		send := job.ActionSignalRun.On(v.rootView().run.ID).With("signal", st.Signal).With("request", v.requestID(s))
		return api.Reasonf(api.ReasonStepWait, "%swaiting for the signal %s%s. Send it with %s.",
			name, st.Signal, until, send.AsCommand())
	case *approvalStep:
		approvers := "any approver"
		if len(handler.By) > 0 {
			approvers = strings.Join(handler.By, ", ")
		} else if len(handler.Roles) > 0 {
			approvers = "a user with the role " + strings.Join(handler.Roles, " or ")
		}
		return api.Reasonf(api.ReasonStepWait, "%swaiting for approval from %s (%d of %d received)%s. The request is %q. To approve it, use %s.",
			name, approvers, len(st.Votes), handler.Count, until, st.Reason, v.approveAction(s).AsCommand())
	}

	stopping := ""
	if st.Stopping != 0 {
		stopping = " The step is being stopped."
	}
	switch {
	case st.State == job.StepWaiting:
		return api.Reasonf(api.ReasonStepWait, "%s%s. The step runs again at %s.", name, st.Reason, st.Until)
	case st.Loop != nil && s.runsPerAgent():
		return api.Reasonf(api.ReasonChildren, "%s%s%s", name, v.describeRollout(s), stopping)
	case st.Loop != nil:
		loop := st.Loop
		return api.Reasonf(api.ReasonChildren, "%s%d of %d items completed, %d failed and %d running.%s%s",
			name, loop.Completed, loop.Total, loop.Failed, loop.Running, v.describeFirstRunningItem(s), stopping)
	case st.Job != 0:
		return api.Reasonf(api.ReasonChildren, "%swaiting for job %d. For details, use %s.%s",
			name, st.Job, job.ActionExplainJob.On(st.Job).AsCommand(), stopping).
			About(job.Subject{Kind: "job", ID: st.Job})
	case st.Run != 0:
		return api.Reasonf(api.ReasonChildren, "%swaiting for child run %d. For details, use %s.%s",
			name, st.Run, job.ActionExplainRun.On(st.Run).AsCommand(), stopping).
			About(job.Subject{Kind: "run", ID: st.Run})
	}
	return api.Reasonf(api.ReasonInProgress, "%srunning on the leader, or queued if the leader is already running its maximum number of call and notify steps (see --memory).%s", name, stopping)
}

// describeFirstRunningItem returns a sentence that identifies the job or child workflow of the first
// running item of s. The sentence is empty if there is none.
func (v *runView) describeFirstRunningItem(s *step) (text job.Advice) {
	v.env.EachItem(s.id, job.StepRunning, func(item *model.RunItem) bool {
		if item.Job != 0 {
			text = job.Advisef(" Item %d is job %d. For details, use %s.",
				item.Item, item.Job, job.ActionExplainJob.On(item.Job).AsCommand())
		} else if item.Child != 0 && s.loopBody() == nil {
			text = job.Advisef(" Item %d is run %d. For details, use %s.",
				item.Item, item.Child, job.ActionExplainRun.On(item.Child).AsCommand())
		}
		return false
	})
	return text
}

// explainAdmission describes the other runs that a pending run is waiting for.
func explainAdmission(d *Definition, r *model.Run) []api.Reason {
	if r.AwaitsTurn || r.ConcurrencyKey == "" && r.Schedule != "" {
		return []api.Reason{api.Reasonf(api.ReasonQueued, "The run awaits its turn, because the overlap policy of schedule %s allows one run at a time. %s lists the unfinished runs.",
			r.Schedule, job.ActionShowSchedule.On(r.Schedule).AsCommand())}
	}

	concurrency := cmp.Or(d.Concurrency, &Concurrency{Limit: 1})
	lines := []api.Reason{api.Reasonf(api.ReasonQueued, "The run is waiting for other runs with the concurrency key %q to finish. The workflow's concurrency limit is %d.",
		r.ConcurrencyKey, concurrency.Limit)}
	if concurrency.WhenFull == job.CancelOldest {
		lines = append(lines, api.Reasonf(api.ReasonQueued, "The cancel_oldest policy waits for cancelled runs to stop. It does not cancel runs of a workflow version that has a different policy."))
	}
	return lines
}

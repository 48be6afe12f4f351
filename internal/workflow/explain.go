package workflow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// maxExplainedSteps limits the number of steps that Explain describes individually.
const maxExplainedSteps = 20

// Explain returns sentences that describe a run to the user. For an unfinished run, the sentences
// say what the run is waiting for. For a finished run, they say how it ended. They also suggest
// commands to try next. The result is never empty.
func Explain(d *Definition, r *model.Run, w Env) (lines []string) {
	addLine := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	if r.HasUnprocessedRetry() {
		return []string{"The run was retried, and is waiting for the leader to process the retry."}
	}
	v := newRunView(d, r, w)
	switch r.State {
	case job.RunPending:
		if r.Phase == model.RunPhaseRollbackQueued {
			addLine("A rollback of this run was requested, and the rollback is queued.")
		} else if r.Phase == model.RunPhaseRetryQueued {
			addLine("The run was retried, and the retry is queued.")
		}
		if r.LoopStep != "" {
			addLine("The run is waiting for another rollout to release the lock %s.", r.ConcurrencyKey)
			break
		}
		concurrency := cmp.Or(d.Concurrency, &Concurrency{Limit: 1})
		addLine("The run is waiting for other runs with the concurrency key %q to finish. The workflow's concurrency limit is %d.", r.ConcurrencyKey, concurrency.Limit)
		if concurrency.WhenFull == job.CancelOldest {
			addLine("The cancel_oldest policy waits for cancelled runs to stop. It does not cancel runs of a workflow version that has a different policy.")
		}
		if r.PausedAt != 0 {
			addLine("The run is also paused. Resume it with `orrery run resume %d`.", r.ID)
		}
		return lines
	case job.RunPaused:
		addLine("The run was paused%s (at %s) and starts no new steps. Resume it with `orrery run resume %d`.", describeActor(r.PausedBy, r.Reason), r.PausedAt, v.rootView().run.ID)
	case job.RunStopping:
		addLine("The run %s. It starts no new steps and is waiting for its running steps to finish.", describeOutcome(cmp.Or(r.Outcome, job.RunCancelled)))
	case job.RunCompensating:
		if r.Phase == model.RunPhaseRecovering {
			addLine("The run is repeating the failed compensations of its child runs.")
			break
		}
		addLine("The run %s, so it is compensating its completed steps in reverse order.", describeOutcome(r.Outcome))
	case job.RunFinishing:
		addLine("The main steps have finished, and the finally steps are running.")
	case job.RunCompleted, job.RunFailed, job.RunCancelled, job.RunTimedOut:
		addLine("The run finished in the state %s.", r.State)
		if e := r.Error; e != nil {
			addLine("%s%s", formatStepPrefix(e.Step, e.Item), e.Message)
			if r.State == job.RunCancelled && e.Kind == model.CompensationFailedErrorKind { // see cancelQueuedRetry
				addLine("Its retry was cancelled before it started%s.", describeActor("", r.Reason))
			}
		}
		if r.Parent == nil && r.State != job.RunCompleted && d.CheckRetry(r, new(model.RunMessage)) == nil {
			lines = append(lines, d.retryAdvice(r))
		}
		return lines
	case job.RunRunning:
	}
	open := 0
	v.explainOpenSteps("", &lines, &open)
	if open > maxExplainedSteps {
		addLine("More steps are in progress.")
	}
	if open == 0 && r.State != job.RunPaused {
		addLine("The run is waiting for the leader to process its next state change.")
	}
	if r.Deadline > 0 && r.State != job.RunPaused {
		addLine("The run times out at %s.", r.Deadline)
	}
	if r.Parent == nil && isCleaningUp(r) {
		addLine("Cancelling the run does not stop compensations or finally steps. To end it without them, use `orrery run terminate %d`.", r.ID)
	}
	return lines
}

// isCleaningUp reports whether r is executing compensations or finally steps.
func isCleaningUp(r *model.Run) bool {
	return r.Phase.IsCleanup() ||
		slices.ContainsFunc(r.Steps, func(st model.RunStep) bool { return st.Outcome != 0 && !st.State.Ended() })
}

// retryAdvice returns a sentence that explains how to retry the finished run r.
func (d *Definition) retryAdvice(r *model.Run) string {
	if r.Flags.Has(model.RollbackIncomplete) {
		return fmt.Sprintf("A rollback is incomplete. To repeat the failed compensations, use `orrery run retry %d`.", r.ID)
	}
	if r.Error != nil {
		if s := d.stepsByID[r.Error.Step]; s != nil && s.kind == "fail" {
			return fmt.Sprintf("A plain retry would return to the fail step. To repeat an earlier step or a whole race, use `orrery run retry %d --from STEP`.", r.ID)
		}
	}
	return fmt.Sprintf("To retry it from the point where it stopped, use `orrery run retry %d`.", r.ID)
}

// explainOpenSteps appends a sentence to *lines for each unfinished step of v and of its
// iterations. The sentences for v's own steps start with prefix. It counts the steps in *open, and
// returns false once the count exceeds maxExplainedSteps.
func (v *runView) explainOpenSteps(prefix string, lines *[]string, open *int) bool {
	for i := range v.run.Steps {
		st := &v.run.Steps[i]
		s := v.def.ownStep(st.ID)
		if s == nil {
			continue
		}
		if s.hasFailed(st) && v.isWorking(s.parentGroup) && *open < maxExplainedSteps {
			*open++
			*lines = append(*lines, fmt.Sprintf("%sStep %q failed, so the enclosing step %q is waiting for its other steps to finish.", prefix, s.id, s.parentGroup.id))
		}
		if runsNestedSteps := len(s.branches) > 0 || st.Catch > 0; st.State.Ended() || st.Outcome == 0 && runsNestedSteps {
			continue
		}
		*open++
		if *open > maxExplainedSteps {
			return false
		}
		*lines = append(*lines, prefix+v.explainOpenStep(s, st))
		if s.loopBody() != nil && !v.eachIteration(s, func(it *runView) bool {
			where := fmt.Sprintf("In iteration %d of %q (run %d): ", it.run.LoopIndex+1, s.id, it.run.ID)
			if s.runsPerAgent() {
				where = fmt.Sprintf("On agent %s (run %d): ", it.run.Agent.ID, it.run.ID)
			}
			if it.run.State == job.RunPending {
				*lines = append(*lines, fmt.Sprintf("%swaiting for another rollout to release the lock %s.", where, it.run.ConcurrencyKey))
				*open++
			}
			return *open <= maxExplainedSteps && it.explainOpenSteps(where, lines, open)
		}) {
			return false
		}
	}
	return true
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
func (v *runView) explainOpenStep(s *step, st *model.RunStep) string {
	name := formatStepPrefix(s.id, 0)
	if s == v.def.recoveryStep && v.status.Recovery != nil {
		name = formatStepPrefix(v.status.Recovery.Step, v.status.Recovery.Item)
	}
	if st.Outcome != 0 {
		return fmt.Sprintf("%sits outcome is %s, and it is waiting for its finally steps, which cannot be cancelled.", name, st.Outcome)
	}
	until := ""
	if st.Until > 0 {
		until = " until " + st.Until.String()
	}
	switch a := s.handler.(type) {
	case *delayStep:
		return name + "waiting" + until + "."
	case *waitStep:
		if a.event != nil {
			return name + "waiting for the event " + strings.Join(a.event.Types, " or ") + until + "."
		}
		return fmt.Sprintf("%swaiting for the signal %s%s. Send it with `orrery run signal %d %[2]s`.", name, st.Signal, until, v.rootView().run.ID)
	case *approvalStep:
		approvers := "any approver"
		if len(a.By) > 0 {
			approvers = strings.Join(a.By, ", ")
		} else if len(a.Roles) > 0 {
			approvers = "a user with the role " + strings.Join(a.Roles, " or ")
		}
		return fmt.Sprintf("%swaiting for approval from %s (%d of %d received)%s. Approve %s.", name, approvers, len(st.Votes), a.Count, until, v.describeRequest(s))
	}
	stopping := ""
	if st.Stopping != 0 {
		stopping = " The step is being stopped."
	}
	switch {
	case st.State == job.StepWaiting:
		return name + st.Reason + ". The step runs again at " + st.Until.String() + "."
	case st.Loop != nil && s.runsPerAgent():
		return name + v.describeRollout(s) + stopping
	case st.Loop != nil:
		l := st.Loop
		return fmt.Sprintf("%s%d of %d items completed, %d failed and %d running.%s%s", name, l.Completed, l.Total, l.Failed, l.Running, v.describeFirstRunningItem(s), stopping)
	case st.Job != 0:
		return fmt.Sprintf("%swaiting for job %d. For details, use `orrery job explain %[2]d`.%s", name, st.Job, stopping)
	case st.Run != 0:
		return fmt.Sprintf("%swaiting for child run %d. For details, use `orrery run explain %[2]d`.%s", name, st.Run, stopping)
	}
	return name + "running on the leader, or queued if the leader is already running its maximum number of call and notify steps (see --memory)." + stopping
}

// describeFirstRunningItem returns a sentence that identifies the job or child workflow of the first
// running item of s. It returns "" if there is none.
func (v *runView) describeFirstRunningItem(s *step) (text string) {
	v.env.EachItem(s.id, job.StepRunning, func(it *model.RunItem) bool {
		if it.Job != 0 {
			text = fmt.Sprintf(" Item %d is job %d. For details, use `orrery job explain %[2]d`.", it.Item, it.Job)
		} else if it.Child != 0 && s.loopBody() == nil {
			text = fmt.Sprintf(" Item %d is run %d. For details, use `orrery run explain %[2]d`.", it.Item, it.Child)
		}
		return false
	})
	return text
}

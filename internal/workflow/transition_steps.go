package workflow

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// expressionErrorKind is the kind of the errors of expressions.
const expressionErrorKind = "expression"

// Bounds of what one turn begins, so that what is recorded of it stays small; the next turn begins at once.
const (
	maxStartBytes = 256 << 10
	// MaxStartsPerTransition is how many jobs and runs Advance starts in one transition.
	MaxStarts = 1000
)

// evaluator is a turn while it is made.
type evaluator struct {
	*runView
	transition *Transition
	now        job.Time
	// stepIsMutable marks the steps that were copied and may be modified. changedSteps lists them
	// in order.
	stepCopied   []bool
	changedSteps []*step
	// endedItems are the items that have ended in this turn.
	endedItems map[job.StepRef]bool
	// failedGroups marks the groups in which a failure prevents further starts. firstFailedStep is
	// the first step whose failure fails the run, and failedFinallyStep the first such step in
	// finally.
	failedGroups                  []bool
	failedStep, failedFinallyStep *job.RunStep
	// startBytesLeft and startsLeft limit what this transition may still start. needsNextTransition
	// is set if work remains that can be done immediately.
	bytesLeft, startsLeft int
	hasMore               bool
}

// mutableStep returns a step that may be changed.
func (ev *evaluator) mutableStep(s *step) *job.RunStep {
	if ev.stepCopied[s.index] && ev.stepStates[s.index] != nil {
		return ev.stepStates[s.index]
	}
	st := &job.RunStep{ID: s.id}
	if old := ev.stepStates[s.index]; old != nil {
		*st = *old
		if old.Loop != nil {
			st.Loop = new(*old.Loop)
		}
	}
	ev.stepStates[s.index] = st
	if !ev.stepCopied[s.index] {
		ev.stepCopied[s.index] = true
		ev.changedSteps = append(ev.changedSteps, s)
	}
	return st
}

// atStartLimit reports whether the turn has begun as much as it may; then another one follows at once.
func (ev *evaluator) atStartLimit() bool {
	if ev.bytesLeft > 0 && ev.startsLeft > 0 && ev.totalBudget.Used() < yieldSteps && ev.totalBudget.Err() == nil {
		return false
	}
	ev.hasMore = true
	return true
}

func (ev *evaluator) chargeStart(n int) {
	ev.bytesLeft -= n + 256
	ev.startsLeft--
}

// submitJob has a job do a step, or the item of the scope.
func (ev *evaluator) submitJob(s *step, sc *scope, tmpl *job.Template) {
	ev.chargeStart(len(tmpl.Payload))
	ev.transition.Jobs = append(ev.transition.Jobs, StepJob{Step: s.id, Item: sc.itemNumber(), Template: tmpl})
}

// startChild has a run do a step, or the item of the scope.
func (ev *evaluator) startChild(s *step, sc *scope, c ChildRun) *evalError {
	if ev.run.Depth >= job.MaxRunDepth {
		return evalErrorf("runs are nested more than %d deep; does a workflow begin itself?", job.MaxRunDepth)
	}
	ev.chargeStart(len(c.Input))
	c.Step, c.Item = s.id, sc.itemNumber()
	ev.transition.Runs = append(ev.transition.Runs, c)
	return nil
}

// startStep begins a step.
func (ev *evaluator) startStep(s *step) {
	st := ev.mutableStep(s)
	*st = job.RunStep{ID: s.id, State: job.StepRunning, StartCount: st.StartCount + 1, ConsecutiveFailures: st.ConsecutiveFailures, StartedAt: ev.now, Loop: st.Loop}
	if s.timeout > 0 {
		st.Until = ev.now.Add(s.timeout)
	}
	if s.loop != nil {
		ev.startLoop(s, st)
		if s.loop.agents != nil {
			ev.totalBudget.Spend(yieldSteps / 4) // Env.ConnectedAgentIDs has evaluated a selector for every agent
		}
		return
	}
	sc := &scope{runView: ev.runView}
	if s.compensates != nil {
		sc.output = ev.outputOf(s.compensates, 0)
	}
	if evalErr := s.handler.start(ev, s, sc, st); evalErr != nil {
		ev.endStep(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: expressionErrorKind, Message: evalErr.text})
		return
	}
	if runErr := ev.checkOutputSize(s, st.Output, 0); runErr != nil {
		st.State, st.Output, st.Error = job.StepFailed, nil, runErr
	}
	if st.State.Ended() {
		ev.endStep(s, st, st.State, st.Error)
	}
}

// endStep has a step end.
func (ev *evaluator) endStep(s *step, st *job.RunStep, state job.RunStepState, runErr *job.RunError) {
	st.State, st.Error, st.Stopping = state, truncateErrorTo(runErr, maxTextBytes), 0
	st.EndedAt, st.Until = ev.now, 0
	ev.status.EndedStepCount++
	st.EndOrder = ev.status.EndedStepCount
	if state.Unsuccessful() {
		ev.propagateFailure(s, st)
	}
}

// skipStep ends a step without running it. runErr is the failure that caused the skip, or nil.
func (ev *evaluator) skipStep(s *step, reason string, runErr *job.RunError) {
	st := ev.mutableStep(s)
	ev.endStep(s, st, job.StepSkipped, runErr)
	st.Reason = reason
}

// failStep has a step end that could not be done, or tries it again.
func (ev *evaluator) failStep(s *step, st *job.RunStep, state job.RunStepState, runErr *job.RunError) {
	if runErr == nil {
		runErr = &job.RunError{Kind: "run", Message: "it ended as " + state.String()}
	}
	if runErr.Step == "" {
		runErr = new(*runErr)
		runErr.Step = s.id
	}
	if st.Stopping != 0 {
		if st.Error != nil {
			runErr = st.Error
		}
		ev.endStep(s, st, st.Stopping, runErr)
		return
	}
	if st.ConsecutiveFailures++; st.ConsecutiveFailures < s.maxAttempts && (ev.status.State == job.RunRunning || ev.status.State == job.RunPaused || ev.status.State == job.RunFinishing) {
		st.State, st.Error = job.StepWaiting, runErr
		st.Until = ev.now.Add(max(s.retry.Delay(st.ConsecutiveFailures), job.Millisecond))
		st.Reason = "failed and is tried again: " + truncateText(runErr.Message)
		return
	}
	ev.endStep(s, st, state, runErr)
}

// completeStep has a step end that was done, or repeats it.
func (ev *evaluator) completeStep(s *step, st *job.RunStep, output job.JSON) {
	if runErr := ev.checkOutputSize(s, output, len(output)); runErr != nil {
		ev.endStep(s, st, job.StepFailed, runErr)
		return
	}
	if failure := ev.checkOutput(s, output); failure != "" {
		ev.endStep(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: "output", Message: failure})
		return
	}
	st.Output, st.ConsecutiveFailures = output, 0
	if _, ok := s.handler.(*approvalStep); !ok {
		st.Reason = ""
	}
	if s.repeat != nil && st.Stopping == 0 {
		result, failure := s.repeat.until.evalBool(&scope{runView: ev.runView, output: output})
		switch {
		case failure != nil:
			ev.endStep(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: expressionErrorKind, Message: failure.text})
			return
		case !result && st.StartCount >= s.repeat.maxTimes:
			ev.endStep(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: "repeat", Message: "it was done " + strconv.Itoa(st.StartCount) + " times, and " + s.repeat.until.shortText() + " never came true"})
			return
		case !result && ev.status.State != job.RunStopping:
			st.State, st.Reason = job.StepWaiting, "is repeated until "+s.repeat.until.shortText()
			st.Until = ev.now.Add(s.repeat.delay)
			return
		}
	}
	ev.endStep(s, st, job.StepCompleted, nil)
}

// checkOutputSize returns an error if an output is too large or too deeply nested, or if the run cannot grow
// by the given number of bytes. It returns nil if the output fits.
func (v *runView) checkOutputSize(s *step, output job.JSON, growth int) *job.RunError {
	switch {
	case len(output) > job.MaxStepOutputBytes:
		return OutputTooLargeError(s.id)
	case output.Depth() > maxOutputDepth:
		runErr := OutputTooLargeError(s.id)
		runErr.Message = fmt.Sprintf("its output is nested %d levels deep; the limit is %d", output.Depth(), maxOutputDepth)
		return runErr
	case len(output) > 1024 && v.size()+growth > job.MaxRunSize:
		runErr := OutputTooLargeError(s.id)
		runErr.Message = "with its output the run would have more than 4 MiB; keep such data elsewhere and hand on its address"
		return runErr
	}
	return nil
}

// checkOutputSchema says what is wrong with an output, as far as that is declared; "" is nothing.
func (ev *evaluator) checkOutput(s *step, output job.JSON) string {
	if s.outputSchema == nil {
		return ""
	}
	check := s.outputSchema.schema.CheckWithin
	if inlineBudget(ev.env) != nil {
		check = s.outputSchema.schema.TryCheck
	}
	fieldErrs := check(orNull(output), ev.totalBudget)
	if len(fieldErrs) == 0 {
		return ""
	}
	return "it returned something else than it has to: " + describePointer(fieldErrs[0].Pointer, "the output ") + fieldErrs[0].Detail
}

// size returns the bytes of the run that count toward job.MaxRunSize.
func (v *runView) size() (n int) {
	for _, st := range v.stepStates {
		if st != nil {
			n += model.RunStepSize(st)
		}
	}
	return n
}

// propagateFailure finds out what a step that has ended badly keeps from beginning: groups around it, or the run.
func (ev *evaluator) propagateFailure(s *step, st *job.RunStep) {
	for ; !s.continueOnError && s.compensates == nil; s = s.parentGroup {
		if s.parentGroup == nil {
			cause := &ev.failedStep
			if s.isFinally {
				cause = &ev.failedFinallyStep
			}
			if *cause == nil || st.EndOrder < (*cause).EndOrder {
				*cause = st
			}
			return
		}
		ev.failedGroups[s.parentGroup.index] = true
		group := ev.stepStates[s.parentGroup.index]
		if st.State == job.StepCancelled && group != nil && (group.Stopping == job.StepTimedOut || group.State == job.StepTimedOut) {
			return // the cause is the group's timeout, which is reported when the group ends
		}
	}
}

// stopStep asks a step and its nested steps to stop. The step will end in finalState.
func (ev *evaluator) stopStep(s *step, st *job.RunStep, finalState job.RunStepState, runErr *job.RunError, reason string) {
	if st.Stopping != 0 {
		return
	}
	ev.discardStarts(s, st)
	stop := Cancellation{Step: s.id, Job: st.Job, Run: st.Run, Reason: reason}
	switch {
	case st.State == job.StepWaiting:
		ev.endStep(s, st, finalState, runErr)
		return
	case len(s.branches) > 0:
		for i := range s.branches {
			for _, inner := range s.branches[i].steps {
				if x := ev.stepStates[inner.index]; x != nil && !x.State.Ended() {
					ev.stopStep(inner, ev.mutableStep(inner), job.StepCancelled, nil, reason)
				}
			}
		}
	case s.loop != nil:
		if st.Loop != nil && st.Loop.Running > 0 {
			ev.transition.Cancel = append(ev.transition.Cancel, Cancellation{Step: s.id, Reason: reason})
		}
	case st.Job == 0 && st.Run == 0: // a call, or a request: nobody hears of its end
		ev.endStep(s, st, finalState, runErr)
		return
	default:
		ev.transition.Cancel = append(ev.transition.Cancel, stop)
	}
	st.Stopping, st.Error, st.Until = finalState, runErr, 0
}

// discardUncommittedStarts leaves out what this very turn was to begin for a step that is asked to stop.
func (ev *evaluator) discardStarts(s *step, st *job.RunStep) {
	var items []int64
	discard := func(step string, item int64) bool {
		if step == s.id && item > 0 {
			items = append(items, item)
		}
		return step == s.id
	}
	ev.transition.Jobs = slices.DeleteFunc(ev.transition.Jobs, func(j StepJob) bool { return discard(j.Step, j.Item) })
	ev.transition.Runs = slices.DeleteFunc(ev.transition.Runs, func(c ChildRun) bool { return discard(c.Step, c.Item) })
	for _, n := range items {
		st.Loop.Running--
		ev.recordItem(s, st, job.RunItem{State: job.StepCancelled, Error: &job.RunError{Step: s.id, Item: n, Kind: "stopped", Message: "it was stopped before it began"}}, n)
	}
}

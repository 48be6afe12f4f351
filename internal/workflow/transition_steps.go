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
	// MaxStarts is how many jobs and runs Advance starts in one transition.
	MaxStarts = 1000
)

// evaluator is a turn while it is made.
type evaluator struct {
	*runView
	transition *Transition
	now        job.Time
	// stepCopied says which steps are copies that may be changed; changed lists them in order.
	stepCopied   []bool
	changedSteps []*step
	// endedItems are the items that have ended in this turn.
	endedItems map[job.StepRef]bool
	// failedGroups says in which groups nothing more begins because something in them has failed. cause is the
	// first step that has failed and for which the run has to, failedFinallyStep the first in finally.
	failedGroups                  []bool
	failedStep, failedFinallyStep *job.RunStep
	// bytesLeft and left are what may still be begun. again means that there is more to do at once.
	bytesLeft, startsLeft int
	hasMore               bool
}

// mutableStep returns a step that may be changed.
func (t *evaluator) mutableStep(s *step) *job.RunStep {
	if t.stepCopied[s.index] && t.stepStates[s.index] != nil {
		return t.stepStates[s.index]
	}
	st := &job.RunStep{ID: s.id}
	if old := t.stepStates[s.index]; old != nil {
		*st = *old
		if old.Loop != nil {
			st.Loop = new(*old.Loop)
		}
	}
	t.stepStates[s.index] = st
	if !t.stepCopied[s.index] {
		t.stepCopied[s.index] = true
		t.changedSteps = append(t.changedSteps, s)
	}
	return st
}

// atStartLimit reports whether the turn has begun as much as it may; then another one follows at once.
func (t *evaluator) atStartLimit() bool {
	if t.bytesLeft > 0 && t.startsLeft > 0 && t.totalBudget.Used() < yieldSteps && t.totalBudget.Err() == nil {
		return false
	}
	t.hasMore = true
	return true
}

func (t *evaluator) chargeStart(n int) {
	t.bytesLeft -= n + 256
	t.startsLeft--
}

// submitJob has a job do a step, or the item of the scope.
func (t *evaluator) submitJob(s *step, sc *scope, tmpl *job.Template) {
	t.chargeStart(len(tmpl.Payload))
	t.transition.Jobs = append(t.transition.Jobs, StepJob{Step: s.id, Item: sc.itemNumber(), Template: tmpl})
}

// startChild has a run do a step, or the item of the scope.
func (t *evaluator) startChild(s *step, sc *scope, c ChildRun) *evalError {
	if t.run.Depth >= job.MaxRunDepth {
		return evalErrorf("runs are nested more than %d deep; does a workflow begin itself?", job.MaxRunDepth)
	}
	t.chargeStart(len(c.Input))
	c.Step, c.Item = s.id, sc.itemNumber()
	t.transition.Runs = append(t.transition.Runs, c)
	return nil
}

// startStep begins a step.
func (t *evaluator) startStep(s *step) {
	st := t.mutableStep(s)
	*st = job.RunStep{ID: s.id, State: job.StepRunning, StartCount: st.StartCount + 1, ConsecutiveFailures: st.ConsecutiveFailures, StartedAt: t.now, Loop: st.Loop}
	if s.timeout > 0 {
		st.Until = t.now.Add(s.timeout)
	}
	if s.loop != nil {
		t.startLoop(s, st)
		if s.loop.agents != nil {
			t.totalBudget.Spend(yieldSteps / 4) // Env.Agents has evaluated a selector for every agent
		}
		return
	}
	sc := &scope{runView: t.runView}
	if s.compensates != nil {
		sc.output = t.outputOf(s.compensates, 0)
	}
	if evalErr := s.handler.start(t, s, sc, st); evalErr != nil {
		t.endStep(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: expressionErrorKind, Message: evalErr.text})
		return
	}
	if runErr := t.checkOutputSize(s, st.Output, 0); runErr != nil {
		st.State, st.Output, st.Error = job.StepFailed, nil, runErr
	}
	if st.State.Ended() {
		t.endStep(s, st, st.State, st.Error)
	}
}

// endStep has a step end.
func (t *evaluator) endStep(s *step, st *job.RunStep, state job.RunStepState, runErr *job.RunError) {
	st.State, st.Error, st.Stopping = state, truncateErrorTo(runErr, maxTextBytes), 0
	st.EndedAt, st.Until = t.now, 0
	t.status.EndedSteps++
	st.EndOrder = t.status.EndedSteps
	if state.Unsuccessful() {
		t.propagateFailure(s, st)
	}
}

// skipStep ends a step that is not done. why is the error for which it isn't, nil when that is in order.
func (t *evaluator) skipStep(s *step, reason string, runErr *job.RunError) {
	st := t.mutableStep(s)
	t.endStep(s, st, job.StepSkipped, runErr)
	st.Reason = reason
}

// failStep has a step end that could not be done, or tries it again.
func (t *evaluator) failStep(s *step, st *job.RunStep, state job.RunStepState, runErr *job.RunError) {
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
		t.endStep(s, st, st.Stopping, runErr)
		return
	}
	if st.ConsecutiveFailures++; st.ConsecutiveFailures < s.maxAttempts && (t.status.State == job.RunRunning || t.status.State == job.RunPaused || t.status.State == job.RunFinishing) {
		st.State, st.Error = job.StepWaiting, runErr
		st.Until = t.now.Add(max(s.retry.Delay(st.ConsecutiveFailures), job.Millisecond))
		st.Reason = "failed and is tried again: " + truncateText(runErr.Message)
		return
	}
	t.endStep(s, st, state, runErr)
}

// completeStep has a step end that was done, or repeats it.
func (t *evaluator) completeStep(s *step, st *job.RunStep, output job.JSON) {
	if runErr := t.checkOutputSize(s, output, len(output)); runErr != nil {
		t.endStep(s, st, job.StepFailed, runErr)
		return
	}
	if failure := t.checkOutput(s, output); failure != "" {
		t.endStep(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: "output", Message: failure})
		return
	}
	st.Output, st.ConsecutiveFailures = output, 0
	if _, ok := s.handler.(*approvalStep); !ok {
		st.Reason = ""
	}
	if s.repeat != nil && st.Stopping == 0 {
		result, failure := s.repeat.until.evalBool(&scope{runView: t.runView, output: output})
		switch {
		case failure != nil:
			t.endStep(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: expressionErrorKind, Message: failure.text})
			return
		case !result && st.StartCount >= s.repeat.maxTimes:
			t.endStep(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: "repeat", Message: "it was done " + strconv.Itoa(st.StartCount) + " times, and " + s.repeat.until.shortText() + " never came true"})
			return
		case !result && t.status.State != job.RunStopping:
			st.State, st.Reason = job.StepWaiting, "is repeated until "+s.repeat.until.shortText()
			st.Until = t.now.Add(s.repeat.delay)
			return
		}
	}
	t.endStep(s, st, job.StepCompleted, nil)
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

// checkOutput says what is wrong with an output, as far as that is declared; "" is nothing.
func (t *evaluator) checkOutput(s *step, output job.JSON) string {
	if s.outputSchema == nil {
		return ""
	}
	check := s.outputSchema.schema.CheckWithin
	if inlineBudget(t.env) != nil {
		check = s.outputSchema.schema.TryCheck
	}
	fieldErrs := check(orNull(output), t.totalBudget)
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
func (t *evaluator) propagateFailure(s *step, st *job.RunStep) {
	for ; !s.continueOnError && s.compensates == nil; s = s.parentGroup {
		if s.parentGroup == nil {
			cause := &t.failedStep
			if s.isFinally {
				cause = &t.failedFinallyStep
			}
			if *cause == nil || st.EndOrder < (*cause).EndOrder {
				*cause = st
			}
			return
		}
		t.failedGroups[s.parentGroup.index] = true
		group := t.stepStates[s.parentGroup.index]
		if st.State == job.StepCancelled && group != nil && (group.Stopping == job.StepTimedOut || group.State == job.StepTimedOut) {
			return // the cause is the group's timeout, which is reported when the group ends
		}
	}
}

// stopStep asks a step to stop, with all within it. how is how it will have ended.
func (t *evaluator) stopStep(s *step, st *job.RunStep, finalState job.RunStepState, runErr *job.RunError, reason string) {
	if st.Stopping != 0 {
		return
	}
	t.discardStarts(s, st)
	stop := Cancellation{Step: s.id, Job: st.Job, Run: st.Run, Reason: reason}
	switch {
	case st.State == job.StepWaiting:
		t.endStep(s, st, finalState, runErr)
		return
	case len(s.branches) > 0:
		for i := range s.branches {
			for _, inner := range s.branches[i].steps {
				if x := t.stepStates[inner.index]; x != nil && !x.State.Ended() {
					t.stopStep(inner, t.mutableStep(inner), job.StepCancelled, nil, reason)
				}
			}
		}
	case s.loop != nil:
		if st.Loop != nil && st.Loop.Running > 0 {
			t.transition.Cancel = append(t.transition.Cancel, Cancellation{Step: s.id, Reason: reason})
		}
	case st.Job == 0 && st.Run == 0: // a call, or a request: nobody hears of its end
		t.endStep(s, st, finalState, runErr)
		return
	default:
		t.transition.Cancel = append(t.transition.Cancel, stop)
	}
	st.Stopping, st.Error, st.Until = finalState, runErr, 0
}

// discardStarts leaves out what this very turn was to begin for a step that is asked to stop.
func (t *evaluator) discardStarts(s *step, st *job.RunStep) {
	var items []int64
	discard := func(step string, item int64) bool {
		if step == s.id && item > 0 {
			items = append(items, item)
		}
		return step == s.id
	}
	t.transition.Jobs = slices.DeleteFunc(t.transition.Jobs, func(j StepJob) bool { return discard(j.Step, j.Item) })
	t.transition.Runs = slices.DeleteFunc(t.transition.Runs, func(c ChildRun) bool { return discard(c.Step, c.Item) })
	for _, n := range items {
		st.Loop.Running--
		t.recordItem(s, st, job.RunItem{State: job.StepCancelled, Error: &job.RunError{Step: s.id, Item: n, Kind: "stopped", Message: "it was stopped before it began"}}, n)
	}
}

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
	out   *Transition
	clock job.Time
	// copied says which steps are copies that may be changed; changed lists them in order.
	copied  []bool
	changed []*step
	// endedItems are the items that have ended in this turn.
	endedItems map[job.StepRef]bool
	// closedGroups says in which groups nothing more begins because something in them has failed. cause is the
	// first step that has failed and for which the run has to, finallyCause the first in finally.
	closedGroups        []bool
	cause, finallyCause *job.RunStep
	// bytesLeft and left are what may still be begun. again means that there is more to do at once.
	bytesLeft, startsLeft int
	hasMore               bool
}

// mutableStep returns a step that may be changed.
func (t *evaluator) mutableStep(s *step) *job.RunStep {
	if t.copied[s.index] && t.stepStates[s.index] != nil {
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
	if !t.copied[s.index] {
		t.copied[s.index] = true
		t.changed = append(t.changed, s)
	}
	return st
}

// atStartLimit reports whether the turn has begun as much as it may; then another one follows at once.
func (t *evaluator) atStartLimit() bool {
	if t.bytesLeft > 0 && t.startsLeft > 0 && t.total.Used() < yieldSteps && t.total.Err() == nil {
		return false
	}
	t.hasMore = true
	return true
}

func (t *evaluator) spend(n int) {
	t.bytesLeft -= n + 256
	t.startsLeft--
}

// submitJob has a job do a step, or the item of the scope.
func (t *evaluator) submitJob(s *step, sc *scope, made *job.Template) {
	t.spend(len(made.Payload))
	t.out.Jobs = append(t.out.Jobs, StepJob{Step: s.id, Item: sc.itemNumber(), Template: made})
}

// startChild has a run do a step, or the item of the scope.
func (t *evaluator) startChild(s *step, sc *scope, c ChildRun) *evalError {
	if t.r.Depth >= job.MaxRunDepth {
		return evalErrorf("runs are nested more than %d deep; does a workflow begin itself?", job.MaxRunDepth)
	}
	t.spend(len(c.Input))
	c.Step, c.Item = s.id, sc.itemNumber()
	t.out.Runs = append(t.out.Runs, c)
	return nil
}

// startStep begins a step.
func (t *evaluator) startStep(s *step) {
	st := t.mutableStep(s)
	*st = job.RunStep{ID: s.id, State: job.StepRunning, StartCount: st.StartCount + 1, ConsecutiveFailures: st.ConsecutiveFailures, StartedAt: t.clock, Loop: st.Loop}
	if s.timeout > 0 {
		st.Until = t.clock.Add(s.timeout)
	}
	if s.loop != nil {
		t.startLoop(s, st)
		if s.loop.agents != nil {
			t.total.Spend(yieldSteps / 4) // Env.Agents has evaluated a selector for every agent
		}
		return
	}
	sc := &scope{runView: t.runView}
	if s.compensates != nil {
		sc.output = t.outputOf(s.compensates, 0)
	}
	if wrong := s.handler.start(t, s, sc, st); wrong != nil {
		t.endStep(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: expressionErrorKind, Message: wrong.text})
		return
	}
	if why := t.checkOutputSize(s, st.Output, 0); why != nil {
		st.State, st.Output, st.Error = job.StepFailed, nil, why
	}
	if st.State.Ended() {
		t.endStep(s, st, st.State, st.Error)
	}
}

// endStep has a step end.
func (t *evaluator) endStep(s *step, st *job.RunStep, state job.RunStepState, why *job.RunError) {
	st.State, st.Error, st.Stopping = state, truncateErrorTo(why, maxText), 0
	st.EndedAt, st.Until = t.clock, 0
	t.head.EndedSteps++
	st.EndOrder = t.head.EndedSteps
	if state.Unsuccessful() {
		t.propagateFailure(s, st)
	}
}

// skipStep ends a step that is not done. why is the error for which it isn't, nil when that is in order.
func (t *evaluator) skipStep(s *step, reason string, why *job.RunError) {
	st := t.mutableStep(s)
	t.endStep(s, st, job.StepSkipped, why)
	st.Reason = reason
}

// failStep has a step end that could not be done, or tries it again.
func (t *evaluator) failStep(s *step, st *job.RunStep, state job.RunStepState, why *job.RunError) {
	if why == nil {
		why = &job.RunError{Kind: "run", Message: "it ended as " + state.String()}
	}
	if why.Step == "" {
		why = new(*why)
		why.Step = s.id
	}
	if st.Stopping != 0 {
		if st.Error != nil {
			why = st.Error
		}
		t.endStep(s, st, st.Stopping, why)
		return
	}
	if st.ConsecutiveFailures++; st.ConsecutiveFailures < s.maxAttempts && (t.head.State == job.RunRunning || t.head.State == job.RunPaused || t.head.State == job.RunFinishing) {
		st.State, st.Error = job.StepWaiting, why
		st.Until = t.clock.Add(max(s.retry.Delay(st.ConsecutiveFailures), job.Millisecond))
		st.Reason = "failed and is tried again: " + truncateText(why.Message)
		return
	}
	t.endStep(s, st, state, why)
}

// completeStep has a step end that was done, or repeats it.
func (t *evaluator) completeStep(s *step, st *job.RunStep, output job.JSON) {
	if why := t.checkOutputSize(s, output, len(output)); why != nil {
		t.endStep(s, st, job.StepFailed, why)
		return
	}
	if wrong := t.checkOutput(s, output); wrong != "" {
		t.endStep(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: "output", Message: wrong})
		return
	}
	st.Output, st.ConsecutiveFailures = output, 0
	if _, ok := s.handler.(*approvalStep); !ok {
		st.Reason = ""
	}
	if s.repeat != nil && st.Stopping == 0 {
		yes, wrong := s.repeat.until.evalBool(&scope{runView: t.runView, output: output})
		switch {
		case wrong != nil:
			t.endStep(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: expressionErrorKind, Message: wrong.text})
			return
		case !yes && st.StartCount >= s.repeat.maxTimes:
			t.endStep(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: "repeat", Message: "it was done " + strconv.Itoa(st.StartCount) + " times, and " + s.repeat.until.shortText() + " never came true"})
			return
		case !yes && t.head.State != job.RunStopping:
			st.State, st.Reason = job.StepWaiting, "is repeated until "+s.repeat.until.shortText()
			st.Until = t.clock.Add(s.repeat.delay)
			return
		}
	}
	t.endStep(s, st, job.StepCompleted, nil)
}

// checkOutputSize returns an error if an output is too large or too deeply nested, or if the run cannot grow
// by the given number of bytes. It returns nil if the output fits.
func (v *runView) checkOutputSize(s *step, output job.JSON, growth int) *job.RunError {
	switch {
	case len(output) > job.MaxOutput:
		return OutputTooLargeError(s.id)
	case output.Depth() > maxOutputDepth:
		why := OutputTooLargeError(s.id)
		why.Message = fmt.Sprintf("its output is nested %d levels deep; the limit is %d", output.Depth(), maxOutputDepth)
		return why
	case len(output) > 1024 && v.size()+growth > job.MaxRunSize:
		why := OutputTooLargeError(s.id)
		why.Message = "with its output the run would have more than 4 MiB; keep such data elsewhere and hand on its address"
		return why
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
	faults := check(orNull(output), t.total)
	if len(faults) == 0 {
		return ""
	}
	return "it returned something else than it has to: " + describePointer(faults[0].Pointer, "the output ") + faults[0].Detail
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
	for ; !s.continueOnError && s.compensates == nil; s = s.within {
		if s.within == nil {
			cause := &t.cause
			if s.isFinally {
				cause = &t.finallyCause
			}
			if *cause == nil || st.EndOrder < (*cause).EndOrder {
				*cause = st
			}
			return
		}
		t.closedGroups[s.within.index] = true
		group := t.stepStates[s.within.index]
		if st.State == job.StepCancelled && group != nil && (group.Stopping == job.StepTimedOut || group.State == job.StepTimedOut) {
			return // the cause is the group's timeout, which is reported when the group ends
		}
	}
}

// stopStep asks a step to stop, with all within it. how is how it will have ended.
func (t *evaluator) stopStep(s *step, st *job.RunStep, how job.RunStepState, why *job.RunError, reason string) {
	if st.Stopping != 0 {
		return
	}
	t.discardStarts(s, st)
	stop := Cancellation{Step: s.id, Job: st.Job, Run: st.Run, Reason: reason}
	switch {
	case st.State == job.StepWaiting:
		t.endStep(s, st, how, why)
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
			t.out.Cancel = append(t.out.Cancel, Cancellation{Step: s.id, Reason: reason})
		}
	case st.Job == 0 && st.Run == 0: // a call, or a request: nobody hears of its end
		t.endStep(s, st, how, why)
		return
	default:
		t.out.Cancel = append(t.out.Cancel, stop)
	}
	st.Stopping, st.Error, st.Until = how, why, 0
}

// discardStarts leaves out what this very turn was to begin for a step that is asked to stop.
func (t *evaluator) discardStarts(s *step, st *job.RunStep) {
	var items []int64
	gone := func(step string, item int64) bool {
		if step == s.id && item > 0 {
			items = append(items, item)
		}
		return step == s.id
	}
	t.out.Jobs = slices.DeleteFunc(t.out.Jobs, func(j StepJob) bool { return gone(j.Step, j.Item) })
	t.out.Runs = slices.DeleteFunc(t.out.Runs, func(c ChildRun) bool { return gone(c.Step, c.Item) })
	for _, n := range items {
		st.Loop.Running--
		t.recordItem(s, st, job.RunItem{State: job.StepCancelled, Error: &job.RunError{Step: s.id, Item: n, Kind: "stopped", Message: "it was stopped before it began"}}, n)
	}
}

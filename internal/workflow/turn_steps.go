package workflow

import (
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// expressionKind is the kind of the errors of expressions.
const expressionKind = "expression"

// Bounds of what one turn begins, so that what is recorded of it stays small; the next turn begins at once.
const (
	turnBytes = 256 << 10
	// MaxStarts is how many jobs and runs Advance starts in one transition.
	MaxStarts = 1000
)

// turn is a turn while it is made.
type turn struct {
	*view
	out   *Turn
	clock job.Time
	// own says which steps are copies that may be changed; changed lists them in order.
	own     []bool
	changed []*step
	// ended are the items that have ended in this turn.
	ended map[job.StepRef]bool
	// closed says in which groups nothing more begins because something in them has failed. cause is the
	// first step that has failed and for which the run has to, lastCause the first in finally.
	closed           []bool
	cause, lastCause *job.RunStep
	// bytes and left are what may still be begun. again means that there is more to do at once.
	bytes, left int
	again       bool
}

// edit returns a step that may be changed.
func (t *turn) edit(s *step) *job.RunStep {
	if t.own[s.index] && t.stands[s.index] != nil {
		return t.stands[s.index]
	}
	st := &job.RunStep{ID: s.id}
	if old := t.stands[s.index]; old != nil {
		*st = *old
		if old.Loop != nil {
			st.Loop = new(*old.Loop)
		}
	}
	t.stands[s.index] = st
	if !t.own[s.index] {
		t.own[s.index] = true
		t.changed = append(t.changed, s)
	}
	return st
}

// full reports whether the turn has begun as much as it may; then another one follows at once.
func (t *turn) full() bool {
	if t.bytes > 0 && t.left > 0 && t.total.Used() < yieldSteps && t.total.Err() == nil {
		return false
	}
	t.again = true
	return true
}

func (t *turn) spend(n int) {
	t.bytes -= n + 256
	t.left--
}

// submit has a job do a step, or the item of the scope.
func (t *turn) submit(s *step, sc *scope, made *job.Template) {
	t.spend(len(made.Payload))
	t.out.Jobs = append(t.out.Jobs, Job{Step: s.id, Item: sc.number(), Template: made})
}

// child has a run do a step, or the item of the scope.
func (t *turn) child(s *step, sc *scope, c Child) *fault {
	if t.r.Depth >= job.MaxRunDepth {
		return faultf("runs are nested more than %d deep; does a workflow begin itself?", job.MaxRunDepth)
	}
	t.spend(len(c.Input))
	c.Step, c.Item = s.id, sc.number()
	t.out.Runs = append(t.out.Runs, c)
	return nil
}

// start begins a step.
func (t *turn) start(s *step) {
	st := t.edit(s)
	*st = job.RunStep{ID: s.id, State: job.StepRunning, StartCount: st.StartCount + 1, ConsecutiveFailures: st.ConsecutiveFailures, StartedAt: t.clock, Loop: st.Loop}
	if s.timeout > 0 {
		st.Until = t.clock.Add(s.timeout)
	}
	if s.loop != nil {
		t.startLoop(s, st)
		if s.loop.agents != nil {
			t.total.Spend(yieldSteps / 4) // World.Agents has evaluated a selector for every agent
		}
		return
	}
	sc := &scope{view: t.view}
	if s.undoes != nil {
		sc.output = t.outputOf(s.undoes, 0)
	}
	if wrong := s.do.begin(t, s, sc, st); wrong != nil {
		t.end(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: expressionKind, Message: wrong.text})
		return
	}
	if why := t.tooLarge(s, st.Output, 0); why != nil {
		st.State, st.Output, st.Error = job.StepFailed, nil, why
	}
	if st.State.Ended() {
		t.end(s, st, st.State, st.Error)
	}
}

// end has a step end.
func (t *turn) end(s *step, st *job.RunStep, state job.RunStepState, why *job.RunError) {
	st.State, st.Error, st.Stopping = state, clipError(why, maxText), 0
	st.EndedAt, st.Until = t.clock, 0
	t.head.EndedSteps++
	st.EndOrder = t.head.EndedSteps
	if state.Unsuccessful() {
		t.broken(s, st)
	}
}

// skip ends a step that is not done. why is the error for which it isn't, nil when that is in order.
func (t *turn) skip(s *step, reason string, why *job.RunError) {
	st := t.edit(s)
	t.end(s, st, job.StepSkipped, why)
	st.Reason = reason
}

// failed has a step end that could not be done, or tries it again.
func (t *turn) failed(s *step, st *job.RunStep, state job.RunStepState, why *job.RunError) {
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
		t.end(s, st, st.Stopping, why)
		return
	}
	if st.ConsecutiveFailures++; st.ConsecutiveFailures < s.tries && (t.head.State == job.RunRunning || t.head.State == job.RunPaused || t.head.State == job.RunFinishing) {
		st.State, st.Error = job.StepWaiting, why
		st.Until = t.clock.Add(max(s.retry.Delay(st.ConsecutiveFailures), job.Millisecond))
		st.Reason = "failed and is tried again: " + clipped(why.Message)
		return
	}
	t.end(s, st, state, why)
}

// completed has a step end that was done, or repeats it.
func (t *turn) completed(s *step, st *job.RunStep, output job.JSON) {
	if why := t.tooLarge(s, output, len(output)); why != nil {
		t.end(s, st, job.StepFailed, why)
		return
	}
	if wrong := t.unlike(s, output); wrong != "" {
		t.end(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: "output", Message: wrong})
		return
	}
	st.Output, st.ConsecutiveFailures = output, 0
	if _, ok := s.do.(*approves); !ok {
		st.Reason = ""
	}
	if s.repeat != nil && st.Stopping == 0 {
		yes, wrong := s.repeat.until.yes(&scope{view: t.view, output: output})
		switch {
		case wrong != nil:
			t.end(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: expressionKind, Message: wrong.text})
			return
		case !yes && st.StartCount >= s.repeat.most:
			t.end(s, st, job.StepFailed, &job.RunError{Step: s.id, Kind: "repeat", Message: "it was done " + itoa(st.StartCount) + " times, and " + s.repeat.until.short() + " never came true"})
			return
		case !yes && t.head.State != job.RunStopping:
			st.State, st.Reason = job.StepWaiting, "is repeated until "+s.repeat.until.short()
			st.Until = t.clock.Add(s.repeat.delay)
			return
		}
	}
	t.end(s, st, job.StepCompleted, nil)
}

// tooLarge returns an error if an output is too large or too deeply nested, or if the run cannot grow
// by the given number of bytes. It returns nil if the output fits.
func (v *view) tooLarge(s *step, output job.JSON, growth int) *job.RunError {
	switch {
	case len(output) > job.MaxOutput:
		return TooLarge(s.id)
	case output.Depth() > maxOutputDepth:
		why := TooLarge(s.id)
		why.Message = fmt.Sprintf("its output is nested %d levels deep; the limit is %d", output.Depth(), maxOutputDepth)
		return why
	case len(output) > 1024 && v.size()+growth > job.MaxRunSize:
		why := TooLarge(s.id)
		why.Message = "with its output the run would have more than 4 MiB; keep such data elsewhere and hand on its address"
		return why
	}
	return nil
}

// unlike says what is wrong with an output, as far as that is declared; "" is nothing.
func (t *turn) unlike(s *step, output job.JSON) string {
	if s.returns == nil {
		return ""
	}
	check := s.returns.schema.CheckWithin
	if inlineBudget(t.w) != nil {
		check = s.returns.schema.TryCheck
	}
	faults := check(orNull(output), t.total)
	if len(faults) == 0 {
		return ""
	}
	return "it returned something else than it has to: " + describe(faults[0].Pointer, "the output ") + faults[0].Detail
}

// size returns the bytes of the run that count toward job.MaxRunSize.
func (v *view) size() (n int) {
	for _, st := range v.stands {
		if st != nil {
			n += st.Size()
		}
	}
	return n
}

// broken finds out what a step that has ended badly keeps from beginning: groups around it, or the run.
func (t *turn) broken(s *step, st *job.RunStep) {
	for ; !s.goOn && s.undoes == nil; s = s.within {
		if s.within == nil {
			cause := &t.cause
			if s.last {
				cause = &t.lastCause
			}
			if *cause == nil || st.EndOrder < (*cause).EndOrder {
				*cause = st
			}
			return
		}
		t.closed[s.within.index] = true
		group := t.stands[s.within.index]
		if st.State == job.StepCancelled && group != nil && (group.Stopping == job.StepTimedOut || group.State == job.StepTimedOut) {
			return // the cause is the group's timeout, which is reported when the group ends
		}
	}
}

// halt asks a step to stop, with all within it. how is how it will have ended.
func (t *turn) halt(s *step, st *job.RunStep, how job.RunStepState, why *job.RunError, reason string) {
	if st.Stopping != 0 {
		return
	}
	t.withdraw(s, st)
	stop := Stop{Step: s.id, Job: st.Job, Run: st.Run, Reason: reason}
	switch {
	case st.State == job.StepWaiting:
		t.end(s, st, how, why)
		return
	case len(s.lists) > 0:
		for i := range s.lists {
			for _, inner := range s.lists[i].steps {
				if x := t.stands[inner.index]; x != nil && !x.State.Ended() {
					t.halt(inner, t.edit(inner), job.StepCancelled, nil, reason)
				}
			}
		}
	case s.loop != nil:
		if st.Loop != nil && st.Loop.Running > 0 {
			t.out.Cancel = append(t.out.Cancel, Stop{Step: s.id, Reason: reason})
		}
	case st.Job == 0 && st.Run == 0: // a call, or a request: nobody hears of its end
		t.end(s, st, how, why)
		return
	default:
		t.out.Cancel = append(t.out.Cancel, stop)
	}
	st.Stopping, st.Error, st.Until = how, why, 0
}

// withdraw leaves out what this very turn was to begin for a step that is asked to stop.
func (t *turn) withdraw(s *step, st *job.RunStep) {
	var items []int64
	gone := func(step string, item int64) bool {
		if step == s.id && item > 0 {
			items = append(items, item)
		}
		return step == s.id
	}
	t.out.Jobs = slices.DeleteFunc(t.out.Jobs, func(j Job) bool { return gone(j.Step, j.Item) })
	t.out.Runs = slices.DeleteFunc(t.out.Runs, func(c Child) bool { return gone(c.Step, c.Item) })
	for _, n := range items {
		st.Loop.Running--
		t.record(s, st, job.RunItem{State: job.StepCancelled, Error: &job.RunError{Step: s.id, Item: n, Kind: "stopped", Message: "it was stopped before it began"}}, n)
	}
}

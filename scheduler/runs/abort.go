package runs

import (
	"context"
	"errors"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/leader"
)

const (
	codeDefinitionUnreadable = "definition_unreadable"
	codeIncompatibleRun      = "incompatible_run"
)

var (
	errTransitionPanicked = errors.New("internal error while computing the run's next step; the leader's log has the details")
	errTerminated         = errors.New("the run was terminated, so any remaining compensations and finally steps did not run")
	errTransitionTooLarge = job.Errorf(job.TooLarge, "transition_too_large",
		"the run would record more than %d MiB in a single update; store large values elsewhere and pass references", maxTransitionBytes>>20)
)

// isPermanentTransitionError reports whether computing a transition again would return the same error.
func isPermanentTransitionError(err error) bool {
	return leader.IsPermanent(err) || isDefinitionError(err) || isIncompatibleRunError(err)
}

func isIncompatibleRunError(err error) bool {
	e, ok := errors.AsType[*job.Error](err)
	return ok && e.Code == codeIncompatibleRun
}

// maxConsecutivePanics is the number of consecutive panics after which a run is aborted. The first
// panic does not abort the run, because its cause may be transient.
const maxConsecutivePanics = 3

// recordAndCheckPanicLimit updates the run's count of consecutive panics, given the error from
// computing a transition. It reports whether the count has reached maxConsecutivePanics.
func (s *runShard) recordAndCheckPanicLimit(id job.ID, err error) bool {
	n := s.panicCounts[id] + 1
	delete(s.panicCounts, id)
	if !errors.Is(err, errTransitionPanicked) {
		return false
	}
	if n < maxConsecutivePanics {
		s.panicCounts[id] = n
	}
	return n >= maxConsecutivePanics
}

// isDefinitionError reports whether err has one of these causes:
//
//   - The run's definition or its parent run is missing.
//   - The definition cannot be parsed.
func isDefinitionError(err error) bool {
	e, ok := errors.AsType[*job.Error](err)
	return ok && (e.Kind == job.NotFound || e.Code == codeDefinitionUnreadable)
}

// buildAbortTransition returns a transition that fails a workflow run after a permanent error, and
// cancels the run's unfinished steps. The transition is built without the workflow definition, so
// it executes no compensation or "finally" steps.
//
// A run that has already finished keeps its result, with one exception. If the run's inbox holds a
// retry or compensation request, the run is marked as failed, because its parent may be waiting for
// a response to that request.
func (t *leaderTerm) buildAbortTransition(ctx context.Context, r *model.Run, cause error) (*transition, error) {
	c := &command.AdvanceRun{Run: r.ID, ExpectedTransitionCount: r.TransitionCount, Transition: model.RunTransition{ConsumedMessageCount: len(r.Inbox), Status: r.RunStatus}}
	e := &runEnv{term: t, ctx: ctx, run: r, now: t.wallNow()}
	if r.TransitionCount == 0 { // the run has no state in an older format, so it is safe to record the current version
		c.Transition.Status.StateVersion = workflow.StateVersion
	}
	if s := &c.Transition.Status; !s.State.Ended() || r.HasMessage(model.RunCompensate) || r.HasMessage(model.RunRetry) {
		s.State, s.Outcome, s.FinishedAt, s.Error = job.RunFailed, job.RunFailed, e.now, runErrorForAbort(cause)
		s.NeedsLeader, s.WakeAt, s.Deadline, s.PausedAt, s.PausedBy, s.Signals, s.Output = false, 0, 0, 0, "", nil, nil
		s.PausedByParent, s.PausedByUser, s.ResumeState, s.StopLevel, s.StopReason, s.Flags = false, false, 0, 0, "", s.Flags&^model.SucceededEarly
		s.QueuedRetry, c.Transition.RunEnded = nil, true
		for i := range r.Steps {
			if !r.Steps[i].State.Ended() {
				t.addStepAbortToCommand(c, &r.Steps[i], e)
			}
		}
	}
	if e.firstErr != nil {
		return nil, e.firstErr
	}
	return &transition{runBefore: r, runAfter: model.ApplyTransition(r, &c.Transition), command: c, isAbort: true}, nil
}

// terminationRequest returns the first message in r's inbox that terminates the run, or nil.
func terminationRequest(r *model.Run) *model.RunMessage {
	if i := slices.IndexFunc(r.Inbox, func(m model.RunMessage) bool { return m.Terminate }); i >= 0 {
		return &r.Inbox[i]
	}
	return nil
}

// buildTerminationTransition returns a transition that ends r as cancelled because of the request m.
// It is an abort that also terminates the child runs, so that they skip their cleanup too.
func (t *leaderTerm) buildTerminationTransition(ctx context.Context, r *model.Run, m *model.RunMessage) (*transition, error) {
	x, err := t.buildAbortTransition(ctx, r, errTerminated)
	if err != nil || !x.command.Transition.RunEnded {
		return x, err
	}
	c := x.command
	for i := range c.MessagesToRuns {
		c.MessagesToRuns[i].Message.Terminate = true
	}
	s := &c.Transition.Status
	s.State, s.Outcome, s.Reason = job.RunCancelled, job.RunCancelled, m.Text
	if r.Error != nil {
		s.Error.Message += "; its earlier error was: " + r.Error.Message
		s.Error = workflow.TruncateError(s.Error)
	}
	x.runAfter = model.ApplyTransition(r, &c.Transition)
	return x, nil
}

func runErrorForAbort(cause error) *job.RunError {
	e := &job.RunError{Kind: "internal", Message: cause.Error()}
	switch {
	case errors.Is(cause, errTerminated):
		e.Kind = model.TerminatedErrorKind
	case isDefinitionError(cause):
		e.Kind = "definition"
	case isIncompatibleRunError(cause):
		e.Kind = codeIncompatibleRun
	case job.KindOf(cause) == job.TooLarge:
		e.Kind = "too_large"
	}
	return e
}

// addStepAbortToCommand adds the cancellation of an unfinished step to c. It also cancels the jobs
// and child runs that the step started.
func (t *leaderTerm) addStepAbortToCommand(c *command.AdvanceRun, open *model.RunStep, e *runEnv) {
	const reason = "the run was aborted"
	runErr := &job.RunError{Step: open.ID, Kind: "stopped", Message: reason}
	c.Transition.Status.LastSequence++
	step := *open
	step.State, step.FinishedAt, step.EndOrder, step.Error = job.StepCancelled, e.now, c.Transition.Status.LastSequence, runErr
	step.Stopping, step.StopSent, step.Until, step.Reason, step.Votes, step.JobSteps = 0, 0, 0, "", nil, nil
	if open.Job != 0 || open.Run != 0 {
		t.addCancellation(c, &workflow.Cancellation{Job: open.Job, Run: open.Run, MessageKind: model.RunCancel, Reason: reason}, e)
	}
	if open.Loop != nil {
		step.Loop = new(*open.Loop)
		step.Loop.Cancelled, step.Loop.Running = open.Loop.Cancelled+open.Loop.Running, 0
		for _, item := range e.runningItems(open.ID) {
			if item.Job != 0 || item.Child != 0 {
				t.addCancellation(c, &workflow.Cancellation{Job: item.Job, Run: item.Child, MessageKind: model.RunCancel, Reason: reason}, e)
			}
			cancelled := *item
			cancelled.State, cancelled.FinishedAt, cancelled.Error = job.StepCancelled, e.now, runErr
			c.Transition.ChangedItems = append(c.Transition.ChangedItems, cancelled)
		}
	}
	c.Transition.ChangedSteps = append(c.Transition.ChangedSteps, step)
}

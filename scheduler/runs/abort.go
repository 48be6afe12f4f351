package runs

import (
	"context"
	"errors"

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

// buildAbortTransition returns a transition that fails a workflow run after a permanent error. See
// [workflow.Abort].
func (t *leaderTerm) buildAbortTransition(ctx context.Context, r *model.Run, cause error) (*transition, error) {
	e := &runEnv{term: t, ctx: ctx, run: r, now: t.wallNow()}
	return t.wrapAbort(e, workflow.Abort(r, e, runErrorForAbort(cause)))
}

// wrapAbort builds the command that commits an abort or a termination of e.run.
func (t *leaderTerm) wrapAbort(e *runEnv, change *workflow.Transition) (*transition, error) {
	r := e.run
	c := &command.AdvanceRun{Run: r.ID, ExpectedTransitionCount: r.TransitionCount, Transition: change.RunTransition}
	if t.addControlMessages(c, change, e); e.firstErr != nil {
		return nil, e.firstErr
	}
	return &transition{runBefore: r, runAfter: model.ApplyTransition(r, &c.Transition), command: c, isAbort: true}, nil
}

func runErrorForAbort(cause error) *job.RunError {
	e := &job.RunError{Kind: "internal", Message: cause.Error()}
	switch {
	case isDefinitionError(cause):
		e.Kind = "definition"
	case isIncompatibleRunError(cause):
		e.Kind = codeIncompatibleRun
	case job.KindOf(cause) == job.TooLarge:
		e.Kind = "too_large"
	}
	return e
}

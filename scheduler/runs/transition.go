package runs

import (
	"cmp"
	"context"
	"reflect"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

// outcome is the result of planning a run's next transition.
type outcome uint8

const (
	// ready means that the transition can be proposed.
	ready outcome = iota
	// unchanged means that the run has nothing to do, or that its timer waits for the event matcher.
	unchanged
	// leftToShard means that the transition needs the database, or more time or space than PrepareEntry has.
	leftToShard
	// awaitsAgents means that a selector needs gauges that its agents have yet to report to this leader.
	awaitsAgents
	// awaitsDisk means that the transition would store too much for the current disk level.
	awaitsDisk
	// oversized means that the transition must start fewer jobs and child runs. plan never returns it.
	oversized
	// readFailed means that an error occurred; see transition.err. plan returns only transient errors.
	readFailed
)

// transition is the planned next state change of a run.
type transition struct {
	outcome outcome
	err     error

	// The remaining fields are valid if the outcome is ready. In runAfter, the new jobs and runs have no IDs yet.
	runBefore, runAfter *model.Run
	command             *command.AdvanceRun
	// abortCause is the permanent error because of which the transition ends the run, or nil.
	abortCause error
}

func (x *transition) commandItem() command.Item {
	return command.Item{Namespace: x.runBefore.Namespace, Command: x.command}
}

// plan computes the next transition of env.run, for a shard or for PrepareEntry. If that fails with a permanent
// error, the result is a transition that aborts the run.
func (t *leaderTerm) plan(env *runEnv) *transition {
	if change := workflow.Terminate(env.run, env); change != nil {
		return t.planForcedEnd(env, change)
	}

	x, err := t.planAdvance(env)
	err = cmp.Or(env.firstErr, err)
	switch {
	case err == nil:
		return x
	case env.isInline():
		return &transition{outcome: leftToShard}
	case isPermanentTransitionError(err):
		return t.planAbort(env.ctx, env.run, err)
	}
	return &transition{outcome: readFailed, err: err}
}

// planAdvance runs the workflow engine, repeatedly if necessary, until the transition fits into the log and onto the disk.
func (t *leaderTerm) planAdvance(env *runEnv) (_ *transition, err error) {
	defer t.recoverPanic(env.ctx, env.run.ID, &err)

	if !isDue(env.run, env.now) && !env.run.NeedsLeader {
		return &transition{outcome: unchanged}, nil
	}
	def, err := t.Definitions.ForRun(env.ctx, env.run) // even if the run is not due, because its actions need the definition
	if err != nil || !isDue(env.run, env.now) {
		return &transition{outcome: unchanged}, err
	}
	run, err := t.withInboxPrefix(env.ctx, env.run)
	if err != nil {
		return nil, err
	}

	for maxStarts := workflow.MaxStartsPerTransition; ; {
		x := t.advance(env, def, run, maxStarts)
		switch {
		case x.outcome == oversized && env.isInline():
			x.outcome = leftToShard
		case x.outcome == oversized && maxStarts <= 1:
			return nil, errTransitionTooLarge
		// The engine limits the size too, but it does not know the defaults that admission adds to jobs and
		// inputs. Try again with at most half as many starts, and with fewer than the number that overflowed.
		case x.outcome == oversized:
			maxStarts = max(1, min(x.startCount()-1, maxStarts/2))
			continue
		case x.outcome == ready && !fitsOnDisk(x, env.diskLevel):
			return t.planMinimalStop(env, def, run), nil
		}
		return x, nil
	}
}

// isDue reports whether r has a message, has reached its wake-up time, or may make its first transition.
func isDue(r *model.Run, now job.Time) bool {
	switch {
	case len(r.Inbox) > 0:
		return true
	case r.State == job.RunPending || r.State.Ended():
		return false
	}
	isAwake := r.WakeAt != 0 && r.WakeAt <= now
	return r.TransitionCount == 0 || isAwake
}

// advance runs the workflow engine once. run is env.run with the part of its inbox that fits into one transition.
func (t *leaderTerm) advance(env *runEnv, def *workflow.Definition, run *model.Run, maxStarts int) *transition {
	change := workflow.AdvanceUpTo(def, run, env, maxStarts)
	if env.outcome() != ready {
		return &transition{outcome: env.outcome()}
	}
	if isNoop(run, change) {
		return &transition{outcome: unchanged}
	}

	if change.Status.Retries != run.Retries && t.Tracer.Records(run.Traceparent) {
		change.Status.RetriedAt = env.now
	}
	return t.buildTransition(env, change)
}

// isNoop reports whether change would leave r unchanged.
func isNoop(r *model.Run, change *workflow.Transition) bool {
	// Anything that starts or stops work also changes a step or the status.
	changes := change.ConsumedMessageCount + len(change.ChangedSteps) + len(change.ChangedItems) + len(change.Messages)
	return changes == 0 && reflect.DeepEqual(change.Status, r.RunStatus)
}

// planAbort returns a transition that fails a run after a permanent error. See [workflow.Abort].
func (t *leaderTerm) planAbort(ctx context.Context, r *model.Run, cause error) *transition {
	e := t.newEnv(ctx, r)
	x := t.planForcedEnd(e, workflow.Abort(r, e, &job.RunError{Kind: abortKind(cause), Message: cause.Error()}))
	x.abortCause = cause
	return x
}

// planForcedEnd returns the transition for an abort or a termination, which cannot be made smaller.
func (t *leaderTerm) planForcedEnd(e *runEnv, change *workflow.Transition) *transition {
	x := t.buildTransition(e, change)
	x.outcome = e.outcome()
	x.err = e.firstErr
	if x.outcome == ready && !logAccepts(x, e.diskLevel) {
		x.outcome = awaitsDisk
	}
	return x
}

package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/internal/digest"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// Branches holds the branches of a [Race], by key.
type Branches map[string]Branch

// Branch is an event that can win a [Race]. Create it with [Signal], [Timer] or [Child].
type Branch struct {
	// A branch without a child or a timeout waits for a signal.
	child *task.Child[any]
	wait  wire.StepWait
	into  any
}

// Signal returns a branch that wins when the named signal arrives. The signal's payload is then decoded
// into the value that payload points to, unless payload is nil.
func Signal(name string, payload any) Branch {
	return Branch{wait: wire.StepWait{Signal: name}, into: payload}
}

// Timer returns a branch that wins after d, counting from when the handler first reaches the race.
func Timer(d time.Duration) Branch {
	return Branch{wait: wire.StepWait{TimeoutMillis: max(1, ceilMillis(d))}}
}

// Child returns a branch that runs the child and wins when it succeeds. The child's result is then stored
// in *result, unless result is nil.
func Child[Out any](c task.Child[Out], result *Out) Branch {
	b := Branch{child: new(task.Child[any](c))}
	if result != nil {
		b.into = result
	}
	return b
}

// Race waits for the first of several signals, timers and children, as one durable step, and returns the
// key of the winner. Unlike a select statement, it has the same winner in every replay:
//
//	var approval Approval
//	winner, err := agent.Race(ctx, "decision", agent.Branches{
//		"approved": agent.Signal("approve", &approval),
//		"rejected": agent.Signal("reject", nil),
//		"late":     agent.Timer(48 * time.Hour),
//	})
//
// The cluster cancels the losing children, and a losing branch consumes no signal. A child that fails does
// not win, but once all children have failed, Race returns the first failure as a [*ChildError].
//
// A race needs at least one branch, and can have up to 32 signals and timers. The rules of [Invoke] apply.
func Race(ctx context.Context, name string, branches Branches) (winner string, err error) {
	step, err := beginChildStep[any](ctx, name, job.StepRace, nil, nil)
	if err != nil {
		return "", err
	}
	defer step.finish()

	keys, err := addBranches(step, branches)
	if err != nil {
		return "", step.failJob("race %q %w", name, err)
	}
	if err := step.listenFor(step.request.Waits...); err != nil {
		return "", err
	}

	outcome, err := step.run()
	if err != nil {
		return "", err
	}
	matchesBranches := outcome.Count == len(step.children) && outcome.Index >= 0 && outcome.Index < len(keys)
	if !matchesBranches {
		step.steps.endAttempt(divergedAt(name, "was recorded with other branches; give the race a new name"))
		return "", step.steps.awaitEnd()
	}

	rivals := len(step.request.Waits)
	if outcome.Index < outcome.Count {
		rivals = outcome.Count
	}
	if rivals > 1 && digest.IsForeign(outcome.Digest) {
		step.steps.endAttempt(divergedAt(name, "is a race that another SDK started, which may number its branches differently; "+
			"finish the job with that SDK, or retry it from this step"))
		return "", step.steps.awaitEnd()
	}

	winner = keys[outcome.Index]
	if into := branches[winner].into; into != nil {
		if err := step.decodeResult(outcome, into); err != nil {
			return "", err
		}
	}
	return winner, nil
}

// addBranches adds the children and waits of a race to its step. It returns the keys in the order in which
// the cluster numbers the branches: first the children, and then the signals and timers.
func addBranches(step *childStep[any], branches Branches) ([]string, error) {
	if len(branches) == 0 {
		return nil, errors.New("has no branches; pass at least one")
	}

	var childKeys, waitKeys []string
	for _, key := range slices.Sorted(maps.Keys(branches)) {
		branch := branches[key]
		step.input.AddProperty("branches", fmt.Sprintf("%q %q %t", key, branch.wait.Signal, branch.child != nil))
		if branch.child != nil {
			childKeys = append(childKeys, key)
			step.children = append(step.children, *branch.child)
			continue
		}

		isTimer := branch.wait.TimeoutMillis != 0
		if problem := job.ValidateName(branch.wait.Signal); problem != "" && !isTimer {
			return nil, fmt.Errorf("has an invalid branch %q: the signal name %.100q %s", key, branch.wait.Signal, problem)
		}
		waitKeys = append(waitKeys, key)
		step.request.Waits = append(step.request.Waits, branch.wait)
	}

	if len(waitKeys) > job.MaxRaceWaits {
		return nil, fmt.Errorf("has %d signals and timers; the limit is %d", len(waitKeys), job.MaxRaceWaits)
	}
	return append(childKeys, waitKeys...), nil
}

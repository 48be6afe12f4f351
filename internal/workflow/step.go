package workflow

import (
	"math"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// step is one step of a definition. A compensation is also represented as a step.
type step struct {
	id, kind, displayName string
	// The definition field is the workflow or loop body that contains the step. indexInDefinition
	// is the step's position in definition.steps.
	definition        *Definition
	indexInDefinition int

	// These fields locate the step in the workflow:
	//   - containingList is the list of steps that contains this step.
	//   - listIndex is the step's position in that list.
	//   - parentGroup is the step that owns the list, or nil for a top-level list.
	//   - branchIndex is the list's index in parentGroup.branches, parentGroup.catches or
	//     parentGroup.finallySteps.
	containingList *branch
	listIndex      int
	parentGroup    *step
	branchIndex    int

	// The needs field holds the steps that this step depends on. They are always in the same list
	// as this step. hasNeedsField is true if the definition lists them in a "needs" field. Without
	// that field, a step depends on the previous step.
	needs         []*step
	hasNeedsField bool
	condition     *expression

	// continueOnError is set if the run continues after the step fails.
	continueOnError bool
	// timeout limits the duration of each attempt. It is zero for "job", "call" and "notify" steps,
	// because the job, call or notification enforces its own timeout.
	timeout job.Duration
	repeat  *repeatSpec
	// maxAttempts limits the attempts of the step. Zero means one attempt. Job steps do not use it,
	// because a job has its own retry policy.
	maxAttempts int
	retryPolicy job.Retry
	loop        *loopSpec

	// branches are the nested step lists of a group, parallel or switch step.
	branches []branch
	// isRace is set for a parallel step in which the first branch to finish wins.
	isRace bool
	// catches are the handlers in the step's "catch" field.
	catches []branch
	// finallySteps holds the steps of the "finally" field as a single branch. It is nil if the step
	// has no such field.
	finallySteps []branch

	// handler implements the step's kind. It is nil for a compensation step whose only task is to
	// ask child runs to compensate their own steps.
	handler stepHandler
	// outputSchema validates the output of the step, or of each item. If it is nil, any output is
	// accepted.
	outputSchema *compiledSchema

	// The compensation field is the step that compensates this step. If this step is itself a
	// compensation, compensatedStep is the step that it compensates. Either field may be nil.
	compensation, compensatedStep *step
	// compensateAlways is set if the step is also compensated when it started but did not complete.
	compensateAlways bool

	// inFinally is set if the step is in any "finally" list, at any depth. inRunFinally is set if it
	// is in the workflow's own "finally" list.
	inFinally, inRunFinally bool
	// inGate is set if the step runs between the batches of a rollout, at any depth.
	inGate bool
	// unpinned is set if the step or an enclosing group has "pin: false".
	unpinned bool
	// inUnpinnedGroup is set if the enclosing group has "pin: false". Only such a step may have an "agents"
	// field inside a rollout's target.
	inUnpinnedGroup bool
}

// loopBody returns the definition of the step's loop body, or nil if it has none.
func (s *step) loopBody() *Definition {
	if loop, ok := s.handler.(*loopBodyStep); ok {
		return loop.body
	}
	return nil
}

// nestedLists returns the lists of steps directly inside s.
func (s *step) nestedLists() []branch {
	return slices.Concat(s.workLists(), s.gate(), s.catches, s.finallySteps)
}

// startsRuns reports whether the step waits for child runs.
func (s *step) startsRuns() bool {
	child, ok := s.handler.(*workflowStep)
	return ok && !child.detached || s.loopBody() != nil
}

// runsOnLeader reports whether the leader performs the step's work as a LeaderAction.
func (s *step) runsOnLeader() bool { return s.kind == "call" || s.kind == "notify" }

func (s *step) isWaitStep() bool {
	_, ok := s.handler.(waitingHandler)
	return ok
}

// alwaysHasOutput reports whether the step has an output even if it returns no result. The output
// is null in that case.
func (s *step) alwaysHasOutput() bool {
	return s.kind == "wait" || s.startsWork() && s.loopBody() == nil
}

// startsWork reports whether s waits for a job, a request or a child run.
func (s *step) startsWork() bool { return s.kind == "job" || s.runsOnLeader() || s.startsRuns() }

// isNeverRolledBack reports whether s is in a list whose steps are not compensated.
func (s *step) isNeverRolledBack() bool { return s.inFinally || s.inGate }

// skipsAfterFailure reports whether s is skipped if a step that it needs has failed.
func (s *step) skipsAfterFailure() bool { return !s.inFinally || s.hasNeedsField }

// branch is a list of steps.
type branch struct {
	name string
	// condition selects a switch branch or catch handler. Nil counts as true.
	condition *expression
	// stage is the part of the enclosing step's execution in which the list runs: its work, a catch
	// handler or its finally steps.
	stage stage
	// errorPatterns is the "on" field of a catch handler.
	errorPatterns []string
	steps         []*step
	// stepsInNeedsOrder holds the same steps, with each step after its dependencies.
	stepsInNeedsOrder []*step
	// The sequential field is set if no step in the list has a "needs" field. In such a list, each
	// step depends on the previous step.
	sequential bool
}

// stage is one part of a step's execution. The stages run in the order of their values.
type stage uint8

const (
	workStage stage = iota
	catchStage
	finallyStage
)

// stepHandler implements one type of step.
type stepHandler interface {
	// The start method starts the step, or only one of its loop items if the scope has an item. The
	// caller has already marked the step as running. To make the step wait instead, the method must
	// change the state in st. The method may also end the step immediately.
	start(ev *evaluator, s *step, sc *evalScope, st *model.RunStep) *evalError
}

// waitingHandler is implemented by the types of steps that wait instead of doing work.
type waitingHandler interface {
	// The expire method is called when the timer of a waiting step has expired.
	expire(ev *evaluator, s *step)
}

// repeatSpec holds the settings of a step with a "repeat" field.
type repeatSpec struct {
	// untilCondition ends the repetitions when it is true. It may be nil if the step repeats
	// without a limit.
	untilCondition *expression
	// initial is the value of "previous" in the first repetition, or nil.
	initial *template
	delay   job.Duration
	// maxTimes is the maximum number of repetitions, or zero if there is no limit.
	maxTimes int
}

// loopSpec holds the settings of a step that runs once per list item or once per agent.
type loopSpec struct {
	// Exactly one of items and agentSelector is set, except in a compensation.
	items, agentSelector *template
	// These fields apply to a "foreach" loop.
	maxParallel       int64
	toleratedFailures countOrPercent
	// perAgent is set if the loop's items are agents. The remaining fields apply only then.
	perAgent bool
	options  []optionTemplate
	// gate holds the steps of the "between" option as a single branch, or is nil.
	gate []branch
	// requires is the "requires" option of a job step, or nil. It narrows the selection, and it also
	// applies to each job.
	requires *template
}

// countOrPercent is an absolute count or a percentage of a total.
type countOrPercent struct {
	count   int64
	percent float64
}

// floorOf returns the absolute count, or the percentage of the given total rounded down. ceilOf is
// the same but rounds up.
func (p countOrPercent) floorOf(total int64) int64 {
	if p.percent > 0 {
		return int64(float64(total) * p.percent / 100)
	}
	return p.count
}

func (p countOrPercent) ceilOf(total int64) int64 {
	if p.percent > 0 {
		return int64(math.Ceil(float64(total) * p.percent / 100))
	}
	return p.count
}

// failurePolicy is the on_failure setting, which determines how a run handles a failed step.
type failurePolicy uint8

const (
	stopOnFailure failurePolicy = iota
	continueOnFailure
	compensateOnFailure
)

// ownStep returns the step with the given ID if it belongs directly to d, and nil otherwise. The
// steps of a loop body belong to the body's definition.
func (d *Definition) ownStep(id string) *step {
	if s := d.stepsByID[id]; s != nil && s.definition == d {
		return s
	}
	if id == model.RecoveryStepID {
		return d.recoveryStep
	}
	return nil
}

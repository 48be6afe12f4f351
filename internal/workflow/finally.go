package workflow

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"go.yaml.in/yaml/v3"
)

// A step with a "finally" field stays in the running state until its finally steps have finished.
// In the meantime, its own result is kept in RunStep.Outcome. As a result, anything that waits for
// the step also waits for its finally steps. This includes later steps, enclosing steps, races and
// the rollback.

// readStepFinally parses the finally field of a step.
func (p *parser) readStepFinally(s *step, n *yaml.Node, path string) {
	p.inFinally = true
	s.finallySteps = []branch{p.readStepList(n, path, s.id+"_finally")}
	p.inFinally = s.inFinally

	list := &s.finallySteps[0]
	list.name = "finally steps" // this name contains a space, so it cannot clash with the name of a parallel branch
	list.stage = finallyStage
	p.linkStepsAndNeeds(list, s, 0, n)
}

// visibleState returns the state of a step as expressions see it. While the step's finally steps
// run, this is the step's saved outcome instead of "running".
func visibleState(st *model.RunStep) job.RunStepState {
	if st.State == job.StepRunning && st.Outcome != 0 {
		return st.Outcome
	}
	return st.State
}

// advanceStepFinally advances the finally steps of s, and ends s when they have finished. Stop
// requests do not apply to finally steps.
func (ev *evaluator) advanceStepFinally(s *step) {
	list := ev.advanceLists(s.finallySteps, stopRequest{})
	if list.open {
		return
	}

	st := ev.mutableStep(s)
	st.State = st.Outcome
	st.FinishedAt = ev.now
	st.EndOrder = list.lastEndOrder

	isFirstFailedRollback := list.hasFailedRollback() && !isFailedRollback(st.Error)
	overridesOutcome := st.State == job.StepCompleted || isFirstFailedRollback
	if overridesOutcome && list.failure != nil {
		st.State = job.StepFailed
		st.Error = list.failure.Error
		ev.decodedValues = nil // clear the cache, because expressions may not read the output of a step that has now failed
	}
}

// reopenStepFinally is called for an unsuccessful step s when its run is retried. It resets the
// step's "finally" steps so that they run again.
//
// It returns true if s itself had completed and the failure was in those "finally" steps. In that
// case, s does not have to run again.
func (ev *evaluator) reopenStepFinally(s *step) (onlyFinally bool) {
	ev.clearLists(s.finallySteps)
	if ev.stepState(s).Outcome == job.StepCompleted {
		ev.markReopened(s).Until = 0
		return true
	}
	ev.mutableStep(s).Outcome = 0
	return false
}

// isCleanup reports whether s keeps running when its run is cancelled. That is true of compensations
// and of the steps in the run's own "finally" lists. It is not true of the other steps of a loop
// body, even if the loop is in a "finally" list.
func (s *step) isCleanup() bool {
	if s.compensatedStep != nil {
		return true
	}
	return s.inRunFinally && !s.definition.isLoopBody() || s.isInStepFinally()
}

// isInStepFinally reports whether s is in the "finally" list of a step of its own run or iteration.
func (s *step) isInStepFinally() bool {
	for ; s != nil; s = s.parentGroup {
		if s.stage() == finallyStage {
			return true
		}
	}
	return false
}

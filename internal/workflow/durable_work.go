package workflow

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// A step that runs again gets a new job, which would repeat the durable steps that the old job has completed.
// The result of a job with such steps therefore has one of the workFlags. The flag is copied to every loop
// step and run above the job, so that a search can skip everything that lacks it.
const (
	workFlags     = model.HasDurableWork | model.HasSuccessfulWork
	pastWorkFlags = model.HadDurableWork | model.HadSuccessfulWork
)

// CheckDurableWork returns an error if the retry m, which CheckRetry has accepted, would repeat the durable steps of
// a job at any depth. The operator can allow that with m.Force, or with an m.Step that covers the job.
func (d *Definition) CheckDurableWork(r *model.Run, env ClusterEnv, m *model.RunMessage) *job.Error {
	if m.Force {
		return nil
	}
	path := d.findRepeatedWork(r, env, m.Step)
	if path == "" {
		return nil
	}

	retry := job.ActionForceRetryRun.On(r.ID)
	if m.Step != "" {
		retry = job.ActionForceRetryRunFrom.On(r.ID).With("step", m.Step)
	}
	return job.Errorf(job.Conflict, "retry_needs_force", "run %d cannot continue without starting %s again, which could repeat completed durable steps or child jobs", r.ID, path).
		WithHint("if it is safe to repeat them, run %s", retry.AsCommand())
}

// findRepeatedWork tries a retry on a copy of r. It describes the first execution whose durable work the retry would
// repeat, or returns "". It ignores the steps that a retry from the step named by from is meant to repeat.
func (d *Definition) findRepeatedWork(r *model.Run, env ClusterEnv, from string) string {
	retried := newEvaluator(d, r, nil, r.FinishedAt, 0)
	if retried.reopenForRetry(&model.RunMessage{Step: from}) != nil {
		return ""
	}
	if retried.status.Recovery != nil {
		return d.findRepeatedCompensation(r, env)
	}

	// Compare two copies of the run. "retried" has had the whole retry applied. "rewound" lacks only the steps
	// that the operator has asked to repeat, so its steps are the ones whose work must not be repeated.
	rewound := newEvaluator(d, r, nil, r.FinishedAt, 0)
	if from != "" && r.Outcome != job.RunCompleted { // in a completed run, from only selects a rollout
		_ = rewound.rewindTo(from) // reopenForRetry has checked it
	}

	for s, old := range rewound.startedSteps {
		var path string
		st := retried.stepState(s)
		switch {
		case st == nil: // the retry starts the step from scratch
			path = rewound.findWorkInStep(env, s, old)
		case !st.State.Ended() && !st.InHandler() && old.Flags.Has(workFlags): // it continues the unsuccessful executions
			path = findExecution(env, old, incompleteStates, func(execution *model.RunItem) string {
				return findWorkInRetriedExecution(env, s, execution)
			})
		}
		if path != "" {
			return path
		}
	}
	return ""
}

// findWorkInRetriedExecution describes the durable work that a retry of an unsuccessful execution would repeat, or
// returns "". A child run that is resumed repeats only what its own retry does. Any other execution is replaced.
func findWorkInRetriedExecution(env ClusterEnv, s *step, execution *model.RunItem) string {
	resumesChild := execution.Flags.Has(workFlags) && execution.Flags.Has(model.Resumable) &&
		!env.IsOfDeletedWorkflow(execution.Child)
	if resumesChild {
		def, child, childEnv := env.RunWithDefinition(execution.Child)
		if child != nil && child.State.Ended() {
			return nestPath(def.findRepeatedWork(child, childEnv, ""), s, execution)
		}
	}
	return findWorkInExecution(env, s, execution)
}

// findWorkInStep describes the first execution of s with durable work that no compensation has reversed, or returns "".
func (v *runView) findWorkInStep(env ClusterEnv, s *step, st *model.RunStep) string {
	if allWork(st.Flags) == 0 {
		return ""
	}

	isCompensated := v.isCompensated(s)
	if st.Flags.Has(pastWorkFlags) && !isCompensated {
		return model.DescribeStep(s.id)
	}
	return findExecution(env, st, allStates, func(execution *model.RunItem) string {
		if isCompensated && execution.Flags.Has(model.NeedsCompensation) {
			return ""
		}
		return findWorkInExecution(env, s, execution)
	})
}

// findWorkInExecution describes the durable work that a replacement of an execution would repeat, or returns "".
func findWorkInExecution(env ClusterEnv, s *step, execution *model.RunItem) string {
	if !execution.Flags.Has(workFlags) {
		return ""
	}
	if execution.Child == 0 {
		return describeExecution(s, execution)
	}

	def, child, childEnv := env.RunWithDefinition(execution.Child)
	if child == nil || !child.State.Ended() { // a child can outlive an aborted parent
		return describeExecution(s, execution)
	}

	v := newRunView(def, child, nil)
	for inner, st := range v.startedSteps {
		if path := v.findWorkInStep(childEnv, inner, st); path != "" {
			return nestPath(path, s, execution)
		}
	}
	return ""
}

// findRepeatedCompensation is findRepeatedWork for a retry that repeats only the failed compensations.
func (d *Definition) findRepeatedCompensation(r *model.Run, env ClusterEnv) string {
	for s, st := range newRunView(d, r, nil).startedSteps {
		isFailedCompensation := s.compensatedStep != nil && st.State.Unsuccessful()
		if !isFailedCompensation && st.IncompleteRollbacks == 0 {
			continue
		}

		path := findExecution(env, st, incompleteStates, func(execution *model.RunItem) string {
			// A child run with an incomplete rollback is reopened, and repeats only its own failed compensations.
			if execution.Child != 0 && (isFailedCompensation || execution.Flags.Has(model.RollbackIncomplete)) {
				def, child, childEnv := env.RunWithDefinition(execution.Child)
				if child != nil && child.Flags.Has(model.RollbackIncomplete) {
					return nestPath(def.findRepeatedCompensation(child, childEnv), s, execution)
				}
			}
			if isFailedCompensation {
				return findWorkInExecution(env, s, execution)
			}
			return ""
		})
		if path != "" {
			return path
		}
	}
	return ""
}

// States of loop items, for findExecution.
var (
	incompleteStates = []job.RunStepState{job.StepFailed, job.StepCancelled, job.StepWaiting, job.StepSkipped}
	allStates        = append([]job.RunStepState{job.StepCompleted}, incompleteStates...)
)

// findExecution calls describe for the latest execution of st, or for each of its items in one of the states. It returns
// the first result that is not "".
func findExecution(env Env, st *model.RunStep, states []job.RunStepState, describe func(*model.RunItem) string) (found string) {
	if st.Loop == nil {
		return describe(&model.RunItem{Job: st.Job, Child: st.Run, Flags: st.Flags})
	}

	for _, state := range states {
		env.EachItem(st.ID, state, func(item *model.RunItem) bool {
			found = describe(item)
			return found == ""
		})
		if found != "" {
			break
		}
	}
	return found
}

func describeExecution(s *step, execution *model.RunItem) string {
	text := model.DescribeStep(s.id)
	if execution.Item > 0 {
		text = fmt.Sprintf("item %d of %s", execution.Item, text)
	}
	if execution.Child != 0 {
		return fmt.Sprintf("%s (run %d)", text, execution.Child)
	}
	return fmt.Sprintf("%s (job %d)", text, execution.Job)
}

// nestPath adds an execution of s to a path inside that execution's child run, unless that path is "".
func nestPath(inner string, s *step, execution *model.RunItem) string {
	if inner == "" {
		return ""
	}
	return inner + " in " + describeExecution(s, execution)
}

// isCompensated reports whether the "compensate" field of s has run to completion.
func (v *runView) isCompensated(s *step) bool {
	return s.compensation != nil && s.compensation.handler != nil && v.stateOf(s.compensation) == job.StepCompleted
}

// unreversedWork returns the workFlags of the run's steps, except those that a compensation has certainly reversed.
func (v *runView) unreversedWork() (flags model.ResultFlags) {
	for s, st := range v.startedSteps {
		compensatesAllWork := s.compensateAlways || st.Flags.Has(model.NeedsCompensation)
		if !compensatesAllWork || !v.isCompensated(s) {
			flags |= allWork(st.Flags)
		}
	}
	return flags
}

// moveWorkToPast replaces the workFlags of a step with pastWorkFlags when one of its repetitions has
// completed. A plain retry continues after that repetition, so its work matters only if the whole step starts
// again.
func moveWorkToPast(flags model.ResultFlags) model.ResultFlags {
	if flags.Has(model.HasDurableWork) {
		flags |= model.HadDurableWork
	}
	if flags.Has(model.HasSuccessfulWork) {
		flags |= model.HadSuccessfulWork
	}
	return flags &^ workFlags
}

// allWork returns the workFlags for all executions of a step with the given flags.
func allWork(flags model.ResultFlags) model.ResultFlags {
	if flags.Has(model.HadDurableWork) {
		flags |= model.HasDurableWork
	}
	if flags.Has(model.HadSuccessfulWork) {
		flags |= model.HasSuccessfulWork
	}
	return flags & workFlags
}

package workflow

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// A step that runs again gets a new job, which would repeat the durable steps that the old job has completed. The
// result of such a job has the flag HasDurableWork. Every unsuccessful loop step and run above the job has the flag
// too, so a check reads only the rows that can matter.

// CheckDurableWork returns an error if the retry m, which CheckRetry has accepted, would repeat the durable steps of
// an unsuccessful job at any depth. The operator can allow that with m.Force, or with an m.Step that covers the job.
func (d *Definition) CheckDurableWork(r *model.Run, env ClusterEnv, m *model.RunMessage) *job.Error {
	if m.Force {
		return nil
	}
	path := d.findRepeatedWork(r, env, m.Step)
	if path == "" {
		return nil
	}
	options := "--force"
	if m.Step != "" {
		options = "--from " + m.Step + " --force"
	}
	return job.Errorf(job.Conflict, "retry_needs_force", "run %d cannot continue without starting %s again, which could repeat completed durable steps or child jobs", r.ID, path).
		WithHint("if it is safe to repeat them, run `orrery run retry %d %s`", r.ID, options)
}

// findRepeatedWork tries a retry on a copy of r. It describes the first execution whose durable work the retry would
// repeat, or returns "". It ignores the steps that a retry from the step named by from is meant to repeat.
func (d *Definition) findRepeatedWork(r *model.Run, env ClusterEnv, from string) string {
	retried, rewound := newEvaluator(d, r, nil, r.FinishedAt, 0), newEvaluator(d, r, nil, r.FinishedAt, 0)
	if retried.reopenForRetry(&model.RunMessage{Step: from}) != nil {
		return ""
	}
	if retried.status.Recovery != nil {
		return d.findRepeatedCompensation(r, env)
	}
	if from != "" && r.Outcome != job.RunCompleted { // in a completed run, from only selects a rollout
		_ = rewound.rewindTo(from) // reopenForRetry has checked it
	}
	for s, old := range rewound.startedSteps {
		st := retried.stepState(s)
		isKept := st != nil && (st.State.Ended() || st.InHandler())
		if isKept || !old.Flags.Has(model.HasDurableWork) {
			continue
		}
		path := findExecution(env, old, func(e *model.RunItem) string {
			if !e.Flags.Has(model.HasDurableWork) {
				return ""
			}
			if resumes := st != nil && e.Flags.Has(model.Resumable) && !env.IsOfDeletedWorkflow(e.Child); !resumes {
				return describeExecution(s, e)
			}
			def, child, childEnv := runInCluster(env, e.Child)
			if child == nil || !child.State.Ended() { // a child can outlive an aborted parent
				return describeExecution(s, e)
			}
			return nestPath(def.findRepeatedWork(child, childEnv, ""), s, e)
		})
		if path != "" {
			return path
		}
	}
	return ""
}

// findRepeatedCompensation is findRepeatedWork for a retry that repeats only the failed compensations.
func (d *Definition) findRepeatedCompensation(r *model.Run, env ClusterEnv) string {
	for s, st := range newRunView(d, r, nil).startedSteps {
		isCompensation := s.compensatedStep != nil && st.State.Unsuccessful()
		if !isCompensation && st.IncompleteRollbacks == 0 {
			continue
		}
		path := findExecution(env, st, func(e *model.RunItem) string {
			if e.Child != 0 && (isCompensation || e.Flags.Has(model.RollbackIncomplete)) {
				if def, child, childEnv := runInCluster(env, e.Child); child != nil && child.Flags.Has(model.RollbackIncomplete) {
					return nestPath(def.findRepeatedCompensation(child, childEnv), s, e)
				}
			}
			if isCompensation && e.Flags.Has(model.HasDurableWork) {
				return describeExecution(s, e)
			}
			return ""
		})
		if path != "" {
			return path
		}
	}
	return ""
}

// findExecution calls f for the latest execution of st, or for each of its items that has not completed. It returns
// the first result that is not "".
func findExecution(env Env, st *model.RunStep, f func(*model.RunItem) string) (found string) {
	if st.Loop == nil {
		return f(&model.RunItem{Job: st.Job, Child: st.Run, Flags: st.Flags})
	}
	for _, state := range []job.RunStepState{job.StepFailed, job.StepCancelled, job.StepWaiting, job.StepSkipped} {
		env.EachItem(st.ID, state, func(it *model.RunItem) bool {
			found = f(it)
			return found == ""
		})
		if found != "" {
			break
		}
	}
	return found
}

// runInCluster is RunWithDefinition for a caller that continues with the run's children.
func runInCluster(env ClusterEnv, id job.ID) (*Definition, *model.Run, ClusterEnv) {
	d, r, runEnv := env.RunWithDefinition(id)
	clusterEnv, _ := runEnv.(ClusterEnv)
	return d, r, clusterEnv
}

func describeExecution(s *step, e *model.RunItem) string {
	text := model.DescribeStep(s.id)
	if e.Item > 0 {
		text = fmt.Sprintf("item %d of %s", e.Item, text)
	}
	if e.Child != 0 {
		return fmt.Sprintf("%s (run %d)", text, e.Child)
	}
	return fmt.Sprintf("%s (job %d)", text, e.Job)
}

// nestPath adds the execution e of s to a path inside e's child run, unless that path is "".
func nestPath(inner string, s *step, e *model.RunItem) string {
	if inner == "" {
		return ""
	}
	return inner + " in " + describeExecution(s, e)
}

// durableWorkFlag returns HasDurableWork if an unsuccessful step has that flag. A step that is compensated even if it
// fails stops counting once its compensation has completed.
func (v *runView) durableWorkFlag() model.ResultFlags {
	for s, st := range v.startedSteps {
		isReversed := s.compensateAlways && v.stateOf(s.compensation) == job.StepCompleted
		if st.Flags.Has(model.HasDurableWork) && st.State != job.StepCompleted && !isReversed {
			return model.HasDurableWork
		}
	}
	return 0
}

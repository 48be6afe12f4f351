package workflow

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// QuotaEnv is an Env that applies the namespace's quotas to loops and steps.
type QuotaEnv interface {
	Env
	// PendingJobsQuota returns the quota of the run's namespace, or zero if it is not set.
	PendingJobsQuota() int64
	// CheckStorage returns an error if the run's namespace has no room for the output of any step.
	CheckStorage() *job.Error
}

// checkStorage returns an error if no further step or loop item may start.
func (ev *evaluator) checkStorage() *evalError {
	if env, ok := ev.env.(QuotaEnv); ok {
		if err := env.CheckStorage(); err != nil {
			return &evalError{kind: err.Code, message: err.Message}
		}
	}
	return nil
}

// checkOutputStorage is like checkStorage, for an output that the engine computed or copied. Any number
// of runs can start below the quota and produce their outputs later. Small outputs are always stored.
func (ev *evaluator) checkOutputStorage(output job.JSON) *evalError {
	const smallOutputBytes = 1 << 10
	if len(output) <= smallOutputBytes {
		return nil
	}
	return ev.checkStorage()
}

// startHandler starts one execution of a step, loop item or compensation.
func (ev *evaluator) startHandler(s *step, sc *evalScope, st *model.RunStep) *evalError {
	if evalErr := ev.checkStorage(); evalErr != nil {
		return evalErr
	}
	return s.handler.start(ev, s, sc, st)
}

func (ev *evaluator) pendingJobsQuota() int64 {
	if env, ok := ev.env.(QuotaEnv); ok {
		return env.PendingJobsQuota()
	}
	return 0
}

// loopLimit returns how many items of a foreach loop may run concurrently. The copies of a nested
// loop divide the quota between them. The result is at least 1, so every loop finishes.
func (ev *evaluator) loopLimit(s *step) int64 {
	quota := ev.pendingJobsQuota()
	if quota == 0 {
		return s.loop.maxParallel
	}
	return min(s.loop.maxParallel, max(quota/max(ev.run.Fanout, 1), 1))
}

// childFanout returns the model.RunSpec.Fanout of a run that s starts.
func (ev *evaluator) childFanout(s *step) int64 {
	st := ev.stepState(s)
	if s.compensatedStep != nil {
		s = s.compensatedStep
	}
	if s.loop == nil || st == nil || st.Loop == nil || ev.pendingJobsQuota() == 0 {
		return ev.run.Fanout
	}
	width := st.Loop.Total
	if !s.runsPerAgent() {
		width = min(width, ev.loopLimit(s))
	}
	return min(max(ev.run.Fanout, 1)*width, job.MaxQuota)
}

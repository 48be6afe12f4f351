package workflow

import "github.com/orrery-io/orrery/api/job"

// QuotaEnv is an Env that limits the concurrency of loops to the namespace's pending_jobs quota.
type QuotaEnv interface {
	Env
	// PendingJobsQuota returns the quota of the run's namespace, or zero if it is not set.
	PendingJobsQuota() int64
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

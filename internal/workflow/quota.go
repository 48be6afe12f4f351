package workflow

import (
	"cmp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// checkStorage returns an error if no further step or loop item may start.
func (ev *evaluator) checkStorage() *evalError {
	if ev.cluster == nil {
		return nil
	}
	return asEvalError(ev.cluster.CheckStorage())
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
	if ev.cluster == nil {
		return 0
	}
	return ev.cluster.PendingJobsQuota()
}

// loopLimit returns how many items of a foreach loop may run concurrently. The copies of a nested
// loop divide the quota between them. The result is at least 1, so every loop finishes.
func (ev *evaluator) loopLimit(s *step) int64 {
	quota := ev.pendingJobsQuota()
	if quota == 0 {
		return s.loop.maxParallel
	}
	share := quota / max(ev.run.Fanout, 1)
	return min(s.loop.maxParallel, max(share, 1))
}

// childFanout returns the model.RunSpec.Fanout of a run that s starts.
func (ev *evaluator) childFanout(s *step) int64 {
	progress := ev.loopOf(s)
	s = cmp.Or(s.compensatedStep, s)
	if s.loop == nil || progress == nil || ev.pendingJobsQuota() == 0 {
		return ev.run.Fanout
	}

	width := progress.Total
	if !s.runsPerAgent() {
		width = min(width, ev.loopLimit(s))
	}
	return min(max(ev.run.Fanout, 1)*width, job.MaxQuota)
}

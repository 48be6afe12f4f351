package machinetest

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// ExecutedTick returns a tick whose job ran twice. The first attempt failed, and the second left
// the job in the given end state.
func ExecutedTick(after, planned job.Time, end job.State) command.LocalTick {
	failed := job.Attempt{Number: 1, DispatchedAt: planned, FinishedAt: planned, Outcome: job.OutcomeFailed, Error: &job.Failure{Kind: "error"}}
	last := failed
	last.Number = 2
	if end == job.Completed {
		last.Outcome = job.OutcomeCompleted
		last.Error = nil
	}
	return command.LocalTick{
		PreviousCursor: after, Tick: model.Tick{Planned: planned, Count: 1, Action: job.TickFired}, Type: "measure", MaxAttempts: 2,
		FinalJobState: end, Attempts: []job.Attempt{failed, last}, LogLines: []job.LogLine{{Seq: 1, Level: "info", Text: "done"}},
	}
}

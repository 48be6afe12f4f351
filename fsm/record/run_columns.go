package record

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// RunCauseSchedule is the model.RunCause.Kind of a run that a schedule started.
const RunCauseSchedule = "schedule"

// ParentRunID returns the ID of a run's parent, or 0 for a top-level run.
func ParentRunID(r *model.Run) job.ID {
	if r.Parent == nil {
		return 0
	}
	return r.Parent.Run
}

// RunWakeTime returns when the leader must next advance a run, or 0 if no time is set. It returns
// model.WakeImmediately if the run is new or has unprocessed messages.
func RunWakeTime(r *model.Run) job.Time {
	switch {
	case len(r.Inbox) > 0 || r.TransitionCount == 0:
		return model.WakeImmediately
	case r.State.Ended():
		return 0
	default:
		return r.WakeAt
	}
}

// RunConcurrencyKeyColumn returns the value of the "key" column, which groups the active workflow
// runs that share a concurrency key. The value is nil if r has no concurrency key, awaits its turn or is not active.
func RunConcurrencyKeyColumn(r *model.Run) any {
	if r.ConcurrencyKey == "" || r.AwaitsTurn || r.State.Ended() {
		return nil
	}
	return EncodeRunConcurrencyKey(r.ConcurrencyScope(), r.ConcurrencyKey)
}

// EncodeRunConcurrencyKey returns the value of the "key" column for a workflow and a concurrency
// key.
func EncodeRunConcurrencyKey(workflow model.Key, key string) string {
	return string(workflow) + "\n" + key
}

// NeedsLeaderColumn returns the value of the "acts" column, which is 1 if the leader itself
// executes a step of the run.
func NeedsLeaderColumn(r *model.Run) int64 {
	if r.NeedsLeader {
		return 1
	}
	return 0
}

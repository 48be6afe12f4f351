package record

import "github.com/orrery-io/orrery/api/job"

// CauseSchedule is the job.RunCause.Kind of a run that a schedule started.
const CauseSchedule = "schedule"

// ParentRunID is the run that has begun another one, 0 for none.
func ParentRunID(r *job.Run) job.ID {
	if r.Parent == nil {
		return 0
	}
	return r.Parent.Run
}

// RunWakeTime is when the leader has to look at a run: at once when it was told something, or has had
// no turn yet; 0 is never.
func RunWakeTime(r *job.Run) job.Time {
	switch {
	case len(r.Inbox) > 0 || r.TransitionCount == 0:
		return job.WakeImmediately
	case r.State.Ended():
		return 0
	default:
		return r.WakeAt
	}
}

// RunKeyColumn is what open runs share that have a key; nil for others.
func RunKeyColumn(r *job.Run) any {
	if r.Key == "" || r.State.Ended() && !r.HasMessage(job.RunRetry) {
		return nil
	}
	return RunConcurrencyKey(job.KeyOf(r.Namespace, r.Workflow), r.Key)
}

// RunConcurrencyKey is the key of the runs of a workflow. No name has the character between the two.
func RunConcurrencyKey(workflow job.Key, key string) string { return string(workflow) + "\n" + key }

func ActsColumn(r *job.Run) int64 {
	if r.NeedsLeader {
		return 1
	}
	return 0
}

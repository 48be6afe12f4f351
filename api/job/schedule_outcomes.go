package job

import "slices"

// MaxRecentResults is the maximum length of ScheduleOutcomes.Recent.
const MaxRecentResults = 10

// MaxRecentDurations is the maximum length of ScheduleOutcomes.Durations.
const MaxRecentDurations = 30

// ResultRejected is the ScheduleResult.State of a tick that could not create its job or run, for
// example because a quota was exceeded.
const ResultRejected = "rejected"

// ScheduleOutcomes summarizes how a schedule's jobs or runs have ended. The summary is stored with
// the schedule, so it outlives the jobs and runs.
//
// Results are ordered by their planned time, not by when they finished. A slow job or a backfill
// therefore never hides the result of a newer tick.
type ScheduleOutcomes struct {
	// Recent holds the 10 results with the latest planned times, newest first. When a retried job or run
	// finishes, its result is replaced.
	Recent []ScheduleResult `json:"recent,omitempty" msg:"r,omitempty"`
	// Durations holds the run times of the last 30 successes, most recently finished first. It is cleared when
	// the schedule's job type or workflow changes.
	Durations []Duration `json:"durations,omitempty" msg:"d,omitempty"`
	// LastSuccess is the successful result with the latest planned time.
	LastSuccess *ScheduleResult `json:"last_success,omitempty" msg:"ls,omitempty"`
	// LastFailure is the failure with the latest planned time.
	LastFailure *ScheduleResult `json:"last_failure,omitempty" msg:"lf,omitempty"`
	// LastError is the first 256 bytes of the summary of the error of last_failure.
	LastError string `json:"last_error,omitempty" msg:"le,omitempty"`
	// ConsecutiveFailures is the number of failures that were planned after the last success. Every state
	// except completed and cancelled is a failure.
	ConsecutiveFailures int64 `json:"consecutive_failures" msg:"cf,omitempty"`
	// FailingSince is when consecutive_failures last rose above zero. Absent while it is zero.
	FailingSince Time `json:"failing_since,omitempty,omitzero" msg:"fs,omitempty"`
	// Successes is the total number of successful results.
	Successes int64 `json:"successes" msg:"s,omitempty"`
	// Failures is the total number of failures, including those that were retried later.
	Failures int64 `json:"failures" msg:"f,omitempty"`
	// MissedTicks is the number of missed or unknown ticks since the schedule last created a job or run.
	MissedTicks int64 `json:"missed_ticks,omitempty" msg:"m,omitempty"`
	// MissedSince is the planned time of the first tick in missed_ticks.
	MissedSince Time `json:"missed_since,omitempty,omitzero" msg:"ms,omitempty"`
	// OverrunTicks is the number of ticks that were due while an earlier job or run was unfinished. It is
	// reset when a job or run finishes in time.
	OverrunTicks int64 `json:"overrun_ticks,omitempty" msg:"o,omitempty"`
	// OverrunSince is the planned time of the first tick in overrun_ticks.
	OverrunSince Time `json:"overrun_since,omitempty,omitzero" msg:"os,omitempty"`
	// LastOverrun is the planned time of the last tick in overrun_ticks.
	LastOverrun Time `json:"last_overrun,omitempty,omitzero" msg:"lo,omitempty"`
	// The schedule has had unfinished jobs or runs continuously since this time. Absent if it has none.
	OpenSince Time `json:"open_since,omitempty,omitzero" msg:"op,omitempty"`
}

// UsualDuration returns the median of o.Durations. It returns false until there are five.
func (o ScheduleOutcomes) UsualDuration() (Duration, bool) {
	if len(o.Durations) < 5 {
		return 0, false
	}
	sorted := slices.Sorted(slices.Values(o.Durations))
	return sorted[len(sorted)/2], true
}

// ScheduleResult describes how one job or run of a schedule ended.
type ScheduleResult struct {
	// State is the final state of the job or run, or rejected if the tick could not create one.
	State string `json:"state" msg:"s" enum:"completed,failed,timed_out,expired,cancelled,rejected"`
	// PlannedAt is the planned time of the tick. For a manual run, this is the time of the request.
	PlannedAt Time `json:"planned_at" msg:"p"`
	// FinishedAt is when the job or run finished.
	FinishedAt Time `json:"finished_at" msg:"f"`
	// Duration is the run time of the job or run. Absent for a retried run.
	Duration Duration `json:"duration,omitempty" msg:"d,omitempty"`
	// Job is the ID of the job, which may have been deleted since.
	Job ID `json:"job,omitempty" msg:"j,omitempty"`
	// Run is the ID of the run, which may have been deleted since.
	Run ID `json:"run,omitempty" msg:"r,omitempty"`
	// Warning is true if the job has a warning.
	Warning bool `json:"warning,omitempty" msg:"wn,omitempty"`
	// Manual is true if the schedule was run manually.
	Manual bool `json:"manual,omitempty" msg:"m,omitempty"`
}

// Succeeded reports whether the job or run completed.
func (r ScheduleResult) Succeeded() bool { return r.State == Completed.String() }

// Failed reports whether the result is a failure. A cancellation is neither a success nor a failure.
func (r ScheduleResult) Failed() bool { return !r.Succeeded() && r.State != Cancelled.String() }

package job

//go:generate go run ../../internal/msgpgen schedule_outcomes.go

//msgp:replace Time with:int64
//msgp:replace Duration with:int64
//msgp:replace ID with:int64

// MaxRecentResults is the maximum length of ScheduleOutcomes.Recent.
const MaxRecentResults = 10

// ResultRejected is the ScheduleResult.State of a tick that could not create its job or run, for
// example because a quota was exceeded.
const ResultRejected = "rejected"

// ScheduleOutcomes summarizes how a schedule's jobs or runs have ended. The summary is stored with
// the schedule, so it outlives the jobs and runs.
//
// Results are ordered by their planned time, not by when they finished. A slow job or a backfill
// therefore never hides the result of a newer tick.
type ScheduleOutcomes struct {
	Recent              []ScheduleResult `json:"recent,omitempty" msg:"r,omitempty" doc:"The 10 results with the latest planned times, newest first. When a retried job or run finishes, its result is replaced."`
	LastSuccess         *ScheduleResult  `json:"last_success,omitempty" msg:"ls,omitempty" doc:"The successful result with the latest planned time."`
	LastFailure         *ScheduleResult  `json:"last_failure,omitempty" msg:"lf,omitempty" doc:"The failure with the latest planned time."`
	LastError           string           `json:"last_error,omitempty" msg:"le,omitempty" doc:"The first 256 bytes of the error message of last_failure."`
	ConsecutiveFailures int64            `json:"consecutive_failures" msg:"cf,omitempty" doc:"The number of failures that were planned after the last success. Every state except completed and cancelled is a failure."`
	FailingSince        Time             `json:"failing_since,omitempty,omitzero" msg:"fs,omitempty" doc:"When consecutive_failures last rose above zero. Absent while it is zero."`
	Successes           int64            `json:"successes" msg:"s,omitempty" doc:"The total number of successful results."`
	Failures            int64            `json:"failures" msg:"f,omitempty" doc:"The total number of failures, including those that were retried later."`
	MissedTicks         int64            `json:"missed_ticks,omitempty" msg:"m,omitempty" doc:"The number of missed or unknown ticks since the schedule last created a job or run."`
	MissedSince         Time             `json:"missed_since,omitempty,omitzero" msg:"ms,omitempty" doc:"The planned time of the first tick in missed_ticks."`
	OverrunTicks        int64            `json:"overrun_ticks,omitempty" msg:"o,omitempty" doc:"The number of ticks that were due while an earlier job or run was unfinished. It is reset when a job or run finishes in time."`
	OverrunSince        Time             `json:"overrun_since,omitempty,omitzero" msg:"os,omitempty" doc:"The planned time of the first tick in overrun_ticks."`
	LastOverrun         Time             `json:"last_overrun,omitempty,omitzero" msg:"lo,omitempty" doc:"The planned time of the last tick in overrun_ticks."`
	OpenSince           Time             `json:"open_since,omitempty,omitzero" msg:"op,omitempty" doc:"The schedule has had unfinished jobs or runs continuously since this time. Absent if it has none."`
}

// ScheduleResult describes how one job or run of a schedule ended.
type ScheduleResult struct {
	State      string   `json:"state" msg:"s" enum:"completed,failed,timed_out,expired,cancelled,rejected" doc:"The final state of the job or run, or rejected if the tick could not create one."`
	PlannedAt  Time     `json:"planned_at" msg:"p" doc:"The planned time of the tick. For a manual run, this is the time of the request."`
	FinishedAt Time     `json:"finished_at" msg:"f" doc:"When the job or run finished."`
	Duration   Duration `json:"duration,omitempty" msg:"d,omitempty" doc:"The run time of the job or run. Absent for a retried run."`
	Job        ID       `json:"job,omitempty" msg:"j,omitempty" doc:"The ID of the job, which may have been deleted since."`
	Run        ID       `json:"run,omitempty" msg:"r,omitempty" doc:"The ID of the run, which may have been deleted since."`
	Manual     bool     `json:"manual,omitempty" msg:"m,omitempty" doc:"True if the schedule was run manually."`
}

// Succeeded reports whether the job or run completed.
func (r ScheduleResult) Succeeded() bool { return r.State == Completed.String() }

// Failed reports whether the result is a failure. A cancellation is neither a success nor a failure.
func (r ScheduleResult) Failed() bool { return !r.Succeeded() && r.State != Cancelled.String() }

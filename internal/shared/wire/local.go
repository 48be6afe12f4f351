package wire

//go:generate go run ../../cmd/msgpgen -keep-empty local.go

//msgp:replace job.ID with:int64
//msgp:replace job.JSON with:[]byte

import "github.com/orrery-io/orrery/api/job"

// Limits on a tick report.
const (
	// MaxTicksPerReport is the maximum number of ticks in one report.
	MaxTicksPerReport = 100
	// MaxTickAttempts is the maximum number of attempts reported for a tick's job. The agent
	// reports the most recent ones.
	MaxTickAttempts = 10
	// MaxTickLogLines is the maximum number of log lines reported for a tick's job.
	MaxTickLogLines = 2000
)

// ScheduleSync is the message that synchronizes an agent's list of local schedules. It is sent in both
// directions:
//   - The agent sends it to announce that it supports local schedules, and to report the
//     ListVersion that it has.
//   - A node sends it to replace the agent's whole list.
type ScheduleSync struct {
	ListVersion string `json:"version,omitempty" msg:"version,omitempty"`
	// LeaderUnixMillis is the current time on the leader's clock.
	LeaderUnixMillis int64           `json:"now_ms,omitempty" msg:"now_ms,omitempty"`
	LocalSchedules   []LocalSchedule `json:"list,omitempty" msg:"list,omitempty"`
	// RestoredMillis is the time of the cluster's latest restore or recovery, or zero if there was none.
	RestoredMillis int64 `json:"restored_ms,omitempty" msg:"restored_ms,omitempty"`
}

// LocalSchedule is a schedule that the agent evaluates and executes itself.
type LocalSchedule struct {
	// ScheduleJSON is a job.Schedule in the JSON form of the HTTP API.
	ScheduleJSON job.JSON `json:"schedule" msg:"schedule"`
	// RecordedThroughMillis is a Unix time in milliseconds. The cluster has already recorded all
	// ticks of the schedule that were planned up to this time.
	RecordedThroughMillis int64 `json:"cursor_ms" msg:"cursor_ms"`
	// TimesEditedMillis is when the schedule's tick times were last edited, or zero if they never were.
	TimesEditedMillis int64 `json:"times_edited_ms,omitempty" msg:"times_edited_ms,omitempty"`
}

// TickReport reports the outcomes of a local schedule's ticks, oldest first. The agent keeps the
// outcomes until it receives a TickReportAck. The agent has only one report in flight at a time.
type TickReport struct {
	// ReportSeq is the sequence number of the report. It starts at 1 in each agent process.
	ReportSeq    uint64 `json:"seq" msg:"seq"`
	ScheduleName string `json:"schedule" msg:"schedule"`
	ScheduleID   job.ID `json:"id" msg:"id"`
	// ScheduleCreatedMillis is the schedule's creation time. It distinguishes schedules of different
	// clusters that have the same name and ID. If it is zero, it is not checked.
	ScheduleCreatedMillis int64 `json:"created_at_ms,omitempty" msg:"created_at_ms,omitempty"`
	// ScheduleRevision is the revision of the schedule definition stored on the agent.
	ScheduleRevision uint64 `json:"revision" msg:"revision"`
	// NextPlannedMillis is the first planned time after these ticks, or zero if there is none.
	NextPlannedMillis int64  `json:"next_ms,omitempty" msg:"next_ms,omitempty"`
	Ticks             []Tick `json:"ticks,omitempty" msg:"ticks,omitempty"`
}

// Tick reports the outcome of one tick of a schedule, or of several consecutive ticks. See
// job.Tick.
type Tick struct {
	// PreviousPlannedMillis is the planned time of the tick immediately before the ones that this
	// Tick reports. The receiver uses it to detect gaps in the reported ticks. If the preceding
	// Tick reported several ticks, this is the time of the last of them.
	PreviousPlannedMillis int64  `json:"after_ms" msg:"after_ms"`
	PlannedMillis         int64  `json:"planned_ms" msg:"planned_ms"`
	LastPlannedMillis     int64  `json:"through_ms,omitempty" msg:"through_ms,omitempty"`
	Count                 int    `json:"count,omitempty" msg:"count,omitempty"`
	CountIsLowerBound     bool   `json:"count_is_lower_bound,omitempty" msg:"count_is_lower_bound,omitempty"`
	Action                string `json:"action" msg:"action"`
	Reason                string `json:"reason,omitempty" msg:"reason,omitempty"`
	// Job is set when the tick's action is "fired" or "caught_up".
	Job *TickJob `json:"job,omitempty" msg:"job,omitempty"`
}

// TickJob is the finished job of a tick. Its outcome is the outcome of its last attempt.
type TickJob struct {
	// Type, Payload, PayloadBytes and MaxAttempts are the values that the job ran with. The
	// schedule may have changed since then.
	Type         string        `json:"type" msg:"type"`
	Payload      job.JSON      `json:"payload,omitempty" msg:"payload,omitempty"`
	PayloadBytes []byte        `json:"payload_bytes,omitempty" msg:"payload_bytes,omitempty"`
	MaxAttempts  int           `json:"max_attempts" msg:"max_attempts"`
	Attempts     []TickAttempt `json:"attempts" msg:"attempts"`
	// The remaining fields belong to the last attempt.
	job.HandlerResult `msg:",flatten=json"`
	LogLines          []LogLine `json:"lines,omitempty" msg:"lines,omitempty"`
}

// TickAttempt is one execution of a TickJob. Its timestamps come from the agent's clock.
type TickAttempt struct {
	Number             int   `json:"number" msg:"number"`
	StartedUnixMillis  int64 `json:"started_ms" msg:"started_ms"`
	FinishedUnixMillis int64 `json:"finished_ms" msg:"finished_ms"`
	// Outcome is one of the values of Result.Outcome, or "lost" if the agent exited during the
	// attempt.
	Outcome string   `json:"outcome" msg:"outcome"`
	Error   *Failure `json:"error,omitempty" msg:"error,omitempty"`
}

// TickReportAck is the response to a Ticks report. If RejectionReason is set, the report was permanently
// rejected. Otherwise the report was stored.
type TickReportAck struct {
	ReportSeq       uint64 `json:"seq" msg:"seq"`
	RejectionReason string `json:"reason,omitempty" msg:"reason,omitempty"`
}

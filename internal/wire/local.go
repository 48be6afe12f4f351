package wire

//go:generate go tool -modfile=../../tools.mod msgp -tests=false -io=false -file=local.go -o=local_gen.go

//msgp:replace job.ID with:int64
//msgp:replace job.JSON with:[]byte

import "github.com/orrery-io/orrery/api/job"

// Bounds of a report of ticks.
const (
	// MaxTicksPerReport is how many ticks one report has.
	MaxTicks = 100
	// MaxTickAttempts is how many attempts of a tick's job are reported: the newest.
	MaxTickAttempts = 10
	// MaxTickLogLines is the maximum number of log lines reported for a tick's job.
	MaxTickLines = 2000
)

// Schedules, from the agent, announces that it runs local schedules and has ListVersion of its
// list. From a node, it replaces the whole list.
type Schedules struct {
	Version string `json:"version,omitempty" msg:"version,omitempty"`
	// Now is the leader's clock.
	Now  int64           `json:"now_ms,omitempty" msg:"now_ms,omitempty"`
	List []LocalSchedule `json:"list,omitempty" msg:"list,omitempty"`
}

// LocalSchedule is a schedule whose ticks the agent decides and executes itself.
type LocalSchedule struct {
	// Schedule is a job.Schedule as the HTTP API shows it.
	Schedule job.JSON `json:"schedule" msg:"schedule"`
	// Cursor is the planned time up to which its ticks are recorded.
	Cursor int64 `json:"cursor_ms" msg:"cursor_ms"`
}

// Ticks reports what became of ticks of a local schedule, oldest first. The agent keeps them
// until TicksAck, and has one report under way at a time.
type Ticks struct {
	// Seq counts the reports of a process from 1.
	Seq      uint64 `json:"seq" msg:"seq"`
	Schedule string `json:"schedule" msg:"schedule"`
	ID       job.ID `json:"id" msg:"id"`
	// Revision is that of the definition on the agent's disk.
	Revision uint64 `json:"revision" msg:"revision"`
	// Next is the first planned time after these ticks, zero for none.
	Next  int64  `json:"next_ms,omitempty" msg:"next_ms,omitempty"`
	Ticks []Tick `json:"ticks,omitempty" msg:"ticks,omitempty"`
}

// Tick is what became of a planned time, or of several in a row: see job.Tick.
type Tick struct {
	// After is the last planned time of the tick before it, by which a gap is seen.
	After   int64  `json:"after_ms" msg:"after_ms"`
	Planned int64  `json:"planned_ms" msg:"planned_ms"`
	Through int64  `json:"through_ms,omitempty" msg:"through_ms,omitempty"`
	Count   int    `json:"count,omitempty" msg:"count,omitempty"`
	AtLeast bool   `json:"at_least,omitempty" msg:"at_least,omitempty"`
	Action  string `json:"action" msg:"action"`
	Reason  string `json:"reason,omitempty" msg:"reason,omitempty"`
	// Job is set when the action is fired or caught_up.
	Job *TickJob `json:"job,omitempty" msg:"job,omitempty"`
}

// TickJob is the job of a tick, which has ended as its last attempt has.
type TickJob struct {
	// Type, payload and MaxAttempts are what it was executed with: the schedule may have others
	// by now.
	Type         string        `json:"type" msg:"type"`
	Payload      job.JSON      `json:"payload,omitempty" msg:"payload,omitempty"`
	PayloadBytes []byte        `json:"payload_bytes,omitempty" msg:"payload_bytes,omitempty"`
	MaxAttempts  int           `json:"max_attempts" msg:"max_attempts"`
	Attempts     []TickAttempt `json:"attempts" msg:"attempts"`
	// Result, ResultBytes and LogLines belong to the last attempt.
	Result      job.JSON  `json:"result,omitempty" msg:"result,omitempty"`
	ResultBytes []byte    `json:"result_bytes,omitempty" msg:"result_bytes,omitempty"`
	Lines       []LogLine `json:"lines,omitempty" msg:"lines,omitempty"`
}

// TickAttempt is one execution of a TickJob. Times are the agent's.
type TickAttempt struct {
	Number   int   `json:"number" msg:"number"`
	Started  int64 `json:"started_ms" msg:"started_ms"`
	Finished int64 `json:"finished_ms" msg:"finished_ms"`
	// Outcome is one of Result's, or lost when the agent ended meanwhile.
	Outcome string   `json:"outcome" msg:"outcome"`
	Error   *Failure `json:"error,omitempty" msg:"error,omitempty"`
}

// TicksAck confirms that a report is stored or, if RejectionReason is set, permanently rejected.
type TicksAck struct {
	Seq    uint64 `json:"seq" msg:"seq"`
	Reason string `json:"reason,omitempty" msg:"reason,omitempty"`
}

package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../cmd/msgpgen run_step.go

//msgp:replace job.Time with:int64
//msgp:replace job.ID with:int64
//msgp:replace job.JSON with:[]byte
//msgp:replace job.RunStepState with:uint8
//msgp:replace ResultFlags with:uint16
//msgp:replace StopLevel with:uint8

// RunStep is the status of one step of a run.
//
//apigen:public
type RunStep struct {
	// ID is the step's ID in the workflow definition.
	//
	// The ID of a compensation step starts with CompensationPrefix.
	ID string `json:"id" msg:"i"`
	// State is the step's state. A waiting step is waiting for a timer, a signal, an event or an approval.
	State job.RunStepState `json:"state" msg:"s"`
	// Job is the ID of the job that executes the step.
	//
	// If the step was started more than once, the ID belongs to the latest execution.
	Job job.ID `json:"job,omitempty" msg:"j,omitempty"`
	// Run is the ID of the child run that executes the step.
	Run job.ID `json:"run,omitempty" msg:"r,omitempty"`
	// StartCount is the number of times that the step has been started.
	//
	// It exceeds 1 if the step was repeated, retried or resumed.
	StartCount int `json:"start_count,omitempty" msg:"n,omitempty"`
	// AttemptID identifies the step's latest attempt. It is unique in the run, even across retries.
	AttemptID int `json:"-" msg:"at,omitempty"`
	// Unsent is set if the attempt of a call or notify step has certainly not sent its request. The
	// leader must clear it in the log before it sends the request. See command.ClaimRequest.
	Unsent bool `json:"-" msg:"us,omitempty"`
	// Repetitions is the number of completed repetitions of a step with a repeat field.
	Repetitions int `json:"repetitions,omitempty" msg:"rp,omitempty"`
	// ConsecutiveFailures is the number of times that the step has failed since it last succeeded.
	ConsecutiveFailures int `json:"consecutive_failures,omitempty" msg:"ts,omitempty"`
	// Branch is the number of the selected branch, starting at 1. In a race, this is the winning branch.
	//
	// This is the branch that the step chose, or the winner of a race.
	Branch int `json:"branch,omitempty" msg:"br,omitempty"`
	// Catch is the number of the catch handler that was selected for the step's failure, starting at 1.
	Catch int `json:"catch,omitempty" msg:"ca,omitempty"`
	// CaughtError is the error that the catch handler handles.
	CaughtError *job.RunError `json:"caught_error,omitempty" msg:"ce,omitempty"`
	// Outcome is the step's result before its `finally` steps ran. The step stays in the running state until
	// its `finally` steps have finished.
	//
	// While those run, it holds the state in which the step's main work ended. The step then ends in this
	// state, except that a failed "finally" step turns a completion into a failure.
	Outcome job.RunStepState `json:"outcome,omitempty,omitzero" msg:"oc,omitempty"`
	// IsCleanup is set if the step keeps running when its run is cancelled. That is true of
	// compensations and of the steps in the run's own "finally" lists.
	IsCleanup bool `json:"-" msg:"cl,omitempty"`
	// StopSent is the strongest stop request that was sent to the step's jobs or child runs.
	StopSent StopLevel `json:"-" msg:"ss,omitempty"`
	// Stopping is the state in which the step will finish after being asked to stop. It is zero if
	// the step was not asked to stop.
	Stopping job.RunStepState `json:"stopping,omitempty,omitzero" msg:"sp,omitempty"`
	// StartedAt is the time at which the step started.
	StartedAt job.Time `json:"started_at,omitempty,omitzero" msg:"sa,omitempty"`
	// FinishedAt is the time at which the step finished.
	FinishedAt job.Time `json:"finished_at,omitempty,omitzero" msg:"ea,omitempty"`
	// EndOrder numbers the run's steps in the order in which they finished. A step with nested
	// steps or loop items takes its number from whichever of them finished last.
	EndOrder int `json:"-" msg:"o,omitempty"`
	// Flags describes the result of the step's latest attempt.
	Flags ResultFlags `json:"-" msg:"f,omitempty"`
	// CompensationCount is the number of the step's executions that a rollback must compensate. An
	// execution is an attempt, a repetition or a loop item.
	//
	// CompensationOrder is a sequence number that records when the latest of those executions
	// finished. A rollback compensates the step with the highest CompensationOrder first.
	CompensationCount int64 `json:"-" msg:"cc,omitempty"`
	CompensationOrder int   `json:"-" msg:"co,omitempty"`
	// IncompleteRollbacks is the number of the step's executions that have the flag
	// RollbackIncomplete. IncompleteRollbackOrder is a sequence number that records when the latest
	// of them finished.
	IncompleteRollbacks     int64 `json:"-" msg:"ic,omitempty"`
	IncompleteRollbackOrder int   `json:"-" msg:"io,omitempty"`
	// LastExecution identifies the RunItem row that stores the step's latest execution. The value
	// is the row's item number.
	//
	// A step has such rows only if it has a compensation and is repeated or retried. A rollback may
	// have to compensate several executions of such a step.
	LastExecution int64 `json:"-" msg:"le,omitempty"`
	// PacedUntil is used to rate limit a repeating step that has no maximum number of repetitions.
	// Each repetition moves PacedUntil forward by a fixed interval. When PacedUntil gets too far
	// ahead of the current time, the next repetition is delayed.
	PacedUntil job.Time `json:"-" msg:"pu,omitempty"`
	// Until is the time at which the step stops waiting or times out.
	Until job.Time `json:"until,omitempty,omitzero" msg:"u,omitempty"`
	// Output is the step's output.
	Output job.JSON `json:"output,omitempty" msg:"ou,omitempty"`
	// Error is the error that prevented the step from completing.
	Error *job.RunError `json:"error,omitempty" msg:"e,omitempty"`
	// OutputOmitted is true if the output is too large to include in the run. The step's job or child run has
	// the full value.
	//
	// Expressions can still read an omitted output if it is at most 4 MiB.
	OutputOmitted bool `json:"output_omitted,omitempty" msg:"oo,omitempty"`
	// Signal is the name of the signal that a wait step waits for.
	Signal string `json:"signal,omitempty" msg:"sg,omitempty"`
	// Reason is the reason that the step was skipped or is waiting.
	//
	// It can explain why the step was skipped or what the step is waiting for. It can also be a message that
	// the step produced.
	Reason string `json:"reason,omitempty" msg:"re,omitempty"`
	// Loop is the progress of a loop step.
	Loop *LoopProgress `json:"items,omitempty" msg:"l,omitempty"`
	// JobSteps is the durable steps that the job's handler recorded while executing this workflow step. Lists
	// up to about 70 steps, without their results. Includes any wait in progress.
	JobSteps *job.Steps `json:"steps,omitempty" msg:"in,omitempty"`
	// Votes holds the votes cast on an approval step.
	Votes []job.Vote `json:"votes,omitempty" msg:"v,omitempty"`
	// Approved is set if the step is an approval that was granted, or if one of its child runs
	// reported ContainsApproval.
	Approved bool `json:"-" msg:"ap,omitempty"`
	// WaitStartLogIndex is the log index at which the step started waiting for an event.
	WaitStartLogIndex uint64 `json:"-" msg:"si,omitempty"`
	// EventCursor is the step's position in the event feed. If the step waits for an event, it
	// considers only the events after this position.
	//
	// The step inherits its initial cursor from the steps before it, or from the run. A wait step
	// advances the cursor when its wait ends. A loop step advances it when an iteration ends.
	// EventCursor is nil if no step of the run waits for an event.
	EventCursor *EventCursor `json:"-" msg:"ec,omitempty"`
}

// Cleared reports whether the step is marked for removal from the run, so that it can run again.
func (s *RunStep) Cleared() bool { return s.State == 0 }

// InHandler reports whether the step has moved on to a catch handler or to its finally steps. Its
// own jobs, child runs and nested steps have then finished.
func (s *RunStep) InHandler() bool { return s.Catch > 0 || s.Outcome != 0 }

// LoopProgress counts the items of a loop step.
//
//apigen:public
type LoopProgress struct {
	// Total is the total number of items.
	Total int64 `json:"total" msg:"t"`
	// Running is the number of items in progress.
	Running int64 `json:"running" msg:"r,omitempty"`
	// Completed is the number of completed items.
	Completed int64 `json:"completed" msg:"c,omitempty"`
	// Failed is the number of items that failed or timed out.
	Failed int64 `json:"failed" msg:"f,omitempty"`
	// Cancelled is the number of items that were stopped because the step or the run stopped.
	Cancelled int64 `json:"cancelled,omitempty" msg:"x,omitempty"`
	// NextItem is the number of the next item to start, counted from 1. When NextItem exceeds
	// Total, no items remain.
	//
	// A compensation step works through the items in reverse, so NextItem counts down to zero.
	NextItem int64 `json:"-" msg:"n,omitempty"`
	// RetryFromItem is set when the run is retried. Unsuccessful items with this number or higher
	// are started again. Zero means that no items are retried.
	RetryFromItem int64 `json:"-" msg:"a,omitempty"`
	// These fields are used only by a step with an "agents" field. They count the targets whose agent
	// was offline, according to the step's "offline" option.
	Unreachable int64 `json:"unreachable,omitempty" msg:"u,omitempty"`
	Skipped     int64 `json:"skipped,omitempty" msg:"s,omitempty"`
	Waiting     int64 `json:"waiting,omitempty" msg:"w,omitempty"`
	// Rollout is set for a step with an "agents" field, and for the compensation of such a step.
	Rollout *Rollout `json:"-" msg:"ro,omitempty"`
}

// UnstartedCount returns the number of items that have yet to be started or retried.
func (l *LoopProgress) UnstartedCount() int64 {
	return l.Total - l.Running - l.Completed - l.Failed - l.Cancelled - l.Unreachable - l.Skipped - l.Waiting
}

// RunItem is the state of one item of a loop step.
//
//apigen:public
type RunItem struct {
	job.StepRef `msg:"k"`
	// State is the item's state.
	State job.RunStepState `json:"state" msg:"s"`
	// Job is the ID of the job that processes the item.
	Job job.ID `json:"job,omitempty" msg:"j,omitempty"`
	// Child is the ID of the child run that processes the item.
	Child job.ID `json:"child,omitempty" msg:"c,omitempty"`
	// Output is the item's output.
	Output job.JSON `json:"output,omitempty" msg:"o,omitempty"`
	// Error is the error that prevented the item from completing.
	Error *job.RunError `json:"error,omitempty" msg:"e,omitempty"`
	// FinishedAt is the time at which the item finished.
	FinishedAt job.Time `json:"finished_at,omitempty,omitzero" msg:"ea,omitempty"`
	// OutputOmitted is true if the output is too large, or comes from a job whose result was discarded.
	OutputOmitted bool `json:"output_omitted,omitempty" msg:"oo,omitempty"`
	// Round is the Rollout.Round in which a target got this state.
	Round int `json:"-" msg:"rd,omitempty"`
	// Flags describes the item's result.
	Flags ResultFlags `json:"-" msg:"f,omitempty"`
	// Repetition is the number of the repetition that this row stores, counted from 0. It applies
	// only to the rows of a repeated step, not to loop items.
	Repetition int `json:"-" msg:"rp,omitempty"`
	// These fields link the rows of the iterations that wait for a signal. The list starts at row
	// 0.
	//   - QueueNext is the number of the next row, or zero.
	//   - AttemptID identifies the waiting step within the iteration's run (see Child).
	//   - QueueTail is the number of the last row. It is set only in row 0.
	//   - QueueCursor is set only in row 0. The search for outdated rows resumes after the row with
	//     this number.
	QueueNext   int64 `json:"-" msg:"qn,omitempty"`
	AttemptID   int   `json:"-" msg:"at,omitempty"`
	QueueTail   int64 `json:"-" msg:"qt,omitempty"`
	QueueCursor int64 `json:"-" msg:"qc,omitempty"`
	// Removed is set in a RunTransition to delete the row.
	Removed bool `json:"-" msg:"rm,omitempty"`
}

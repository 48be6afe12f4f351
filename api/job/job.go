package job

import "strconv"

// ID identifies a job, batch, schedule, workflow run or operation. All IDs come from a single
// sequence, so they increase in creation order and are never reused. A resource has the same ID on
// every node. Zero is not a valid ID. The upper 16 bits are reserved for the number of the Raft
// group that assigned the ID.
type ID int64

// String returns the ID in decimal.
func (id ID) String() string { return strconv.FormatInt(int64(id), 10) }

// Fence is the fencing token of an attempt. Its value is the index of the log entry that dispatched
// the attempt. Each attempt of a job therefore has a higher token than the previous attempt.
// Reports with an older token are rejected. Zero means that there is no attempt.
type Fence uint64

// Backoff is the strategy by which the delay between attempts grows.
type Backoff uint8

// Backoff strategies. The zero value is BackoffExponential.
const (
	BackoffExponential Backoff = 0
	BackoffLinear      Backoff = 1
	BackoffFixed       Backoff = 2
	BackoffList        Backoff = 3
)

// Retry is the policy for the delay between a failed attempt and the next attempt. The zero value
// is equivalent to DefaultRetry.
type Retry struct {
	Backoff Backoff `json:"backoff,omitempty" msg:"b,omitempty"`
	// Initial is the first delay and Max is the longest. Zero selects the value in DefaultRetry.
	Initial Duration `json:"initial,omitempty" msg:"i,omitempty"`
	Max     Duration `json:"max,omitempty" msg:"m,omitempty"`
	// Multiplier is the growth factor for BackoffExponential. Zero means 2.
	Multiplier float64 `json:"multiplier,omitempty" msg:"x,omitempty"`
	// Delays lists the delays for BackoffList. The last delay is repeated for any further attempts.
	Delays []Duration `json:"delays,omitempty" msg:"d,omitempty"`
	// NoJitter disables the random jitter of ±25%.
	NoJitter bool `json:"no_jitter,omitempty" msg:"n,omitempty"`
	// On limits retries to the errors that match one of its patterns. If it is empty, every error is
	// retried. A pattern is an error kind such as "timeout", an exit code such as "exit:75", or an
	// HTTP status such as "http:429" or "http:5xx".
	On []string `json:"on,omitempty" msg:"o,omitempty"`
	// Except lists the patterns of errors that are never retried, even if they match On.
	Except []string `json:"except,omitempty" msg:"e,omitempty"`
}

// IsZero reports whether no field of r is set. The omitzero option of encoding/json uses it.
func (r Retry) IsZero() bool {
	defaultBounds := r.Initial == 0 && r.Max == 0
	defaultGrowth := r.Backoff == 0 && r.Multiplier == 0 && !r.NoJitter
	return defaultBounds && defaultGrowth && len(r.Delays)+len(r.On)+len(r.Except) == 0
}

// Outcome is how an attempt ended.
type Outcome uint8

// Attempt outcomes. The zero Outcome means that the attempt has not finished.
const (
	// OutcomeCompleted means that the handler returned a result.
	OutcomeCompleted Outcome = 1
	// OutcomeFailed means that the handler returned an error or panicked.
	OutcomeFailed Outcome = 2
	// OutcomeTimedOut means that the attempt took longer than its timeout.
	OutcomeTimedOut Outcome = 3
	// OutcomeLost means that the agent sent no result: it stopped, its lease expired or an operator released it.
	OutcomeLost Outcome = 4
	// OutcomeRevoked means that the attempt never started. The agent rejected the dispatch, did not
	// acknowledge it, or handed the job back before starting it.
	OutcomeRevoked Outcome = 5
	// OutcomeCancelled means that the attempt stopped after cancellation was requested.
	OutcomeCancelled Outcome = 6
	// OutcomeSnoozed means that the job was postponed, either by the handler or by an error rule of
	// the job's type. The attempt does not count as a failure.
	OutcomeSnoozed Outcome = 7
	// OutcomeSuspended means that the handler waits for a durable step, such as a sleep or a signal.
	OutcomeSuspended Outcome = 8
	// OutcomeReplay means that the handler must start again immediately, for example to continue as new.
	OutcomeReplay Outcome = 9
	// OutcomeNotReady means that the job did not start, because its handler has an outage.
	OutcomeNotReady Outcome = 10
)

// Postpones reports whether the attempt left the work to a later one, without a failure.
func (o Outcome) Postpones() bool {
	return o == OutcomeSnoozed || o == OutcomeSuspended || o == OutcomeReplay || o == OutcomeNotReady
}

// HandlerResult is what a handler leaves on its job. An attempt that does not complete leaves only a warning.
//
// Every message, command and row that carries a result embeds this type.
type HandlerResult struct {
	// Result is the value that the handler returned.
	Result JSON `json:"result,omitempty" msg:"re,omitempty"`
	// ResultBytes is the binary data that the handler returned, base64-encoded.
	ResultBytes []byte `json:"result_bytes,omitempty" msg:"rb,omitempty"`
	// ResultDiscarded is true if the job completed, but its return value could not be stored. The warning gives
	// the reason.
	ResultDiscarded bool `json:"result_discarded,omitempty" msg:"rx,omitempty"`
	// Warning is a problem that the last finished attempt reported, and that did not affect its outcome.
	Warning string `json:"warning,omitempty" msg:"wn,omitempty"`
}

// Attempt is one execution of a job on one agent.
type Attempt struct {
	// Number is the attempt number, starting at 1.
	Number int `json:"number" msg:"n"`
	// Fence is the attempt's fencing token, which is the Raft log index at which the attempt was dispatched.
	Fence Fence `json:"fence" msg:"f"`
	// Agent is the agent that ran the attempt.
	Agent string `json:"agent" msg:"a"`
	// Node is the node that the agent was connected to.
	Node string `json:"node,omitempty" msg:"no,omitempty"`
	// Wait is how long the job had been ready when the handler started.
	Wait Duration `json:"wait,omitempty,omitzero" msg:"w,omitempty"`
	// DispatchedAt is when the attempt was dispatched to the agent.
	DispatchedAt Time `json:"dispatched_at" msg:"d"`
	// StartedAt is when the handler started. The agent reports this after about a second, or with the result.
	StartedAt Time `json:"started_at,omitempty,omitzero" msg:"s,omitempty"`
	// FinishedAt is when the attempt finished. Omitted while it is in progress.
	FinishedAt Time `json:"finished_at,omitempty,omitzero" msg:"e,omitempty"`
	// Outcome is how the attempt finished. Omitted while it is in progress.
	Outcome Outcome  `json:"outcome,omitempty,omitzero" msg:"o,omitempty"`
	Error   *Failure `json:"error,omitempty" msg:"er,omitempty"`
	// OutputBytes is the size of the output that the handler streamed, in bytes.
	OutputBytes int64 `json:"output_size,omitempty" msg:"se,omitempty"`
	// KeptOutputBytes is the size of the output when the attempt last completed a step's function, saved a
	// checkpoint or continued as new. The next attempt replaces only the output after that point.
	KeptOutputBytes int64 `json:"output_kept,omitempty" msg:"ok,omitempty"`
	// HasLog is set once the attempt has a log.
	HasLog bool `json:"has_log,omitempty" msg:"lg,omitempty"`
	// Lease is the length to which the attempt's lease has grown. It is omitted until the first extension.
	Lease Duration `json:"lease,omitempty,omitzero" msg:"le,omitempty"`
	// KeptRunning is set if the handler did not stop when its lease expired, so it may have overlapped a retry.
	KeptRunning bool `json:"kept_running,omitempty" msg:"kr,omitempty"`
	// Released is set if an operator asked to end the attempt before its lost agent's lease expired.
	Released bool `json:"released,omitempty" msg:"rl,omitempty"`
}

// IsSuspension reports whether the attempt ended only so that the next one could resume the job's durable
// steps.
func (a Attempt) IsSuspension() bool {
	return a.Outcome == OutcomeSuspended || a.Outcome == OutcomeReplay
}

// MaxWarningBytes is the maximum length of a job's warning. A longer one is truncated.
const MaxWarningBytes = 512

// ResultDiscardedCode is the error code or failure kind that a reader of a discarded result receives. See
// [HandlerResult.ResultDiscarded].
const ResultDiscardedCode = "result_discarded"

// LargeDataHint is the advice in errors about an oversized payload.
const LargeDataHint = "store large data as an artifact and pass its digest; see /docs/guides/artifacts#pass-large-data-to-a-job"

// Failure describes why an attempt or a job was unsuccessful.
type Failure struct {
	// Kind is the category of the failure: error, panic, timeout, exit, lost, no_handler, dependency, or a
	// kind that the handler defines.
	//
	// Handlers can define their own kinds.
	Kind string `json:"kind" msg:"k"`
	// BaseKinds lists other kinds that error patterns match, such as the base classes of an exception.
	BaseKinds []string `json:"base_kinds,omitempty" msg:"b,omitempty"`
	// Message is the error message.
	Message string `json:"message" msg:"m,omitempty"`
	// Stack is the stack trace of a panic.
	Stack string `json:"stack,omitempty" msg:"s,omitempty"`
	// ExitCode is the exit code, if the job ran a process.
	ExitCode *int `json:"exit_code,omitempty" msg:"x,omitempty"`
	// HTTPStatus is the status code of the HTTP response that caused the failure, if the handler reported one.
	HTTPStatus int `json:"http_status,omitempty" msg:"h,omitempty"`
	// Permanent reports whether the handler marked the failure as not retryable.
	Permanent bool `json:"permanent,omitempty" msg:"p,omitempty"`
	// Step is the durable step that caused the failure, if any.
	Step string `json:"step,omitempty" msg:"st,omitempty"`
}

// Progress is the progress that a handler reported.
type Progress struct {
	// Percent is the percentage complete, from 0 to 100.
	Percent float64 `json:"percent,omitempty" msg:"p,omitempty"`
	// Step is the number of the current step.
	Step int `json:"step,omitempty" msg:"s,omitempty"`
	// Steps is the total number of steps.
	Steps int `json:"steps,omitempty" msg:"n,omitempty"`
	// Message is a human-readable progress message.
	Message string `json:"message,omitempty" msg:"m,omitempty"`
	// At is when the progress was reported.
	At Time `json:"at,omitempty,omitzero" msg:"a,omitempty"`
}

// LogLine is one line that a handler logged.
type LogLine struct {
	// Seq is the line's number within its attempt, starting at 1. Dropped lines also use up
	// numbers, so the sequence can have gaps.
	Seq int64 `json:"seq" msg:"s"`
	// Time is when the line was logged, by the agent's clock.
	Time Time `json:"time" msg:"t"`
	// Level is the severity: debug, info, warn or error. For the output of a process, it is stdout or stderr.
	Level string `json:"level" msg:"l"`
	Text  string `json:"text" msg:"x"`
	// Continued is true if the text did not end with a newline. The rest follows in the next line with the
	// same level.
	Continued bool `json:"continued,omitempty" msg:"m,omitempty"`
	// DroppedLines is the number of lines dropped immediately before this one.
	DroppedLines int64 `json:"dropped_lines,omitempty" msg:"c,omitempty"`
	// DroppedBytes is the approximate size of the dropped lines.
	DroppedBytes int64 `json:"dropped_bytes,omitempty" msg:"cb,omitempty"`
}

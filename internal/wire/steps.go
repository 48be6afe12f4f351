package wire

//go:generate go run ../cmd/msgpgen steps.go
//msgp:replace job.ID with:int64
//msgp:replace job.Fence with:uint64
//msgp:replace job.JSON with:[]byte
//msgp:replace job.StepKind with:string

import "github.com/orrery-io/orrery/api/job"

// Limits on StepChildren.Jobs. A page with one child may exceed MaxChildPageBytes.
const (
	MaxChildrenPerPage = 500
	MaxChildPageBytes  = 512 << 10
)

// CompletedStep is the recorded outcome of a durable step, or of one child of a map. An empty Result
// means null.
type CompletedStep struct {
	// Name and Kind are empty for the child of a map.
	Name string       `json:"name,omitempty" msg:"name,omitempty"`
	Kind job.StepKind `json:"kind,omitempty" msg:"kind,omitempty"`
	// Signal is the name of the signal that a wait was for.
	Signal string `json:"signal,omitempty" msg:"signal,omitempty"`
	// Digest is the StepChildren.Digest of a map.
	Digest string   `json:"digest,omitempty" msg:"digest,omitempty"`
	Result job.JSON `json:"result,omitempty" msg:"result,omitempty"`
	// Binary is set if a child returned bytes. Result is then a base64 string.
	Binary bool     `json:"binary,omitempty" msg:"binary,omitempty"`
	Error  *Failure `json:"error,omitempty" msg:"error,omitempty"`
	// Child is the job or run that produced the outcome, and Index is its position in the step. Child
	// is zero if the step timed out.
	Child job.ID `json:"child,omitempty" msg:"child,omitempty"`
	Index int    `json:"index,omitempty" msg:"index,omitempty"`
}

// Step is a request about a durable step. The agent resends it until a StepAck arrives.
type Step struct {
	Job   job.ID    `json:"job" msg:"job"`
	Fence job.Fence `json:"fence" msg:"fence"`
	Name  string    `json:"name" msg:"name"`
	// Seq is an optional number that the StepAck repeats. It lets an agent that sends several
	// messages for one step recognize the response to the latest one.
	Seq uint64 `json:"seq,omitempty" msg:"seq,omitempty"`
	// RunMillis is how long the step's function ran.
	RunMillis int64 `json:"run_ms,omitempty" msg:"run_ms,omitempty"`
	// Handled names the child steps whose failures the handler had received when it began this step.
	// Those failures become final, so a retry of the job does not run the children again.
	Handled []string `json:"handled,omitempty" msg:"handled,omitempty"`

	// The first of these fields that is set determines the request. Error and Result record an outcome.
	Read     *StepRead     `json:"read,omitempty" msg:"read,omitempty"`
	Children *StepChildren `json:"children,omitempty" msg:"children,omitempty"`
	Wait     *StepWait     `json:"wait,omitempty" msg:"wait,omitempty"`
	Error    *Failure      `json:"error,omitempty" msg:"error,omitempty"`
	Result   job.JSON      `json:"result,omitempty" msg:"result,omitempty"`
}

// StepRead asks for a page of the outcomes of a finished map's children. If Step.Name is empty, it asks
// for a page of the job's finished steps.
type StepRead struct {
	// Offset is the number of entries to skip.
	Offset int `json:"offset" msg:"offset"`
}

// StepChildren creates a page of a step's children, and asks whether the step has finished.
type StepChildren struct {
	// Kind is invoke, map, race or detach.
	Kind job.StepKind `json:"kind" msg:"kind"`
	// Count is the total number of children.
	Count int `json:"count" msg:"count"`
	// Digest identifies the inputs of a map. It has at most 64 bytes.
	Digest string `json:"digest,omitempty" msg:"digest,omitempty"`
	// TimeoutMillis limits the whole step, counting from its first message. Zero means no limit.
	TimeoutMillis int64 `json:"timeout_ms,omitempty" msg:"timeout_ms,omitempty"`
	// Jobs is an array of the children from position Offset on, or empty. A child is a body for
	// POST /v1/jobs, or an object with the fields "workflow" and "input".
	Offset int      `json:"offset,omitempty" msg:"offset,omitempty"`
	Jobs   job.JSON `json:"jobs,omitempty" msg:"jobs,omitempty"`
}

// StepWait starts a sleep or a wait for a signal, or asks whether it has ended.
type StepWait struct {
	// Signal is the name of the signal to wait for. If it is empty, the step only sleeps.
	Signal string `json:"signal,omitempty" msg:"signal,omitempty"`
	// TimeoutMillis is the length of the sleep, or the longest time to wait for the signal. With a
	// signal, zero means no limit. It counts from the first Step message with this name.
	TimeoutMillis int64 `json:"timeout_ms,omitempty" msg:"timeout_ms,omitempty"`
}

// StepAck is the response to a Step. The leader also sends one, without Seq, when a running attempt's
// child step finishes.
type StepAck struct {
	Job   job.ID    `json:"job" msg:"job"`
	Fence job.Fence `json:"fence" msg:"fence"`
	Name  string    `json:"name" msg:"name"`
	Seq   uint64    `json:"seq,omitempty" msg:"seq,omitempty"`
	// RejectionReason is set if the step was permanently rejected.
	RejectionReason string `json:"reason,omitempty" msg:"reason,omitempty"`
	// Pending is set if a sleep, wait or child step has not ended. RemainingMillis is the time until
	// the deadline of a sleep or wait, or zero if it has none.
	Pending         bool  `json:"pending,omitempty" msg:"pending,omitempty"`
	RemainingMillis int64 `json:"remaining_ms,omitempty" msg:"remaining_ms,omitempty"`
	// Result and Error are the stored outcome of a wait or a failed step, as in CompletedStep.
	Result job.JSON `json:"result,omitempty" msg:"result,omitempty"`
	Error  *Failure `json:"error,omitempty" msg:"error,omitempty"`
	// Created is the number of children that a pending child step has, and the offset of its next page.
	Created int `json:"created,omitempty" msg:"created,omitempty"`
	// Outcome is set if a child step has finished.
	Outcome *CompletedStep `json:"outcome,omitempty" msg:"outcome,omitempty"`
	// Page is the response to a StepRead.
	Page *StepPage `json:"page,omitempty" msg:"page,omitempty"`
}

// StepPage holds consecutive outcomes, from Offset on. It is empty if a restore has removed them.
type StepPage struct {
	Offset   int             `json:"offset" msg:"offset"`
	Outcomes []CompletedStep `json:"outcomes,omitempty" msg:"outcomes,omitempty"`
}

// Ack returns an acknowledgment of m that reports nothing else.
func (m *Step) Ack() *StepAck {
	return &StepAck{Job: m.Job, Fence: m.Fence, Name: m.Name, Seq: m.Seq}
}

// CompletedStepOf converts a stored step.
func CompletedStepOf(s *job.Step) CompletedStep {
	done := CompletedStep{Name: s.Name, Kind: s.Kind, Signal: s.Signal, Result: s.Result, Binary: s.Binary, Error: FailureOf(s.Error)}
	if c := s.Children; c != nil {
		done.Digest, done.Child, done.Index = c.Digest, c.Child, c.Index
	}
	return done
}

// Reject turns a into the permanent rejection of its step.
func (a *StepAck) Reject(cause *job.Error) {
	if a.RejectionReason = cause.Message; cause.Hint != "" {
		a.RejectionReason += "; " + cause.Hint
	}
}

// ReportChildStep describes the state of a child step, whose At is zero while it waits.
func (a *StepAck) ReportChildStep(s *job.Step) {
	switch a.Pending = s.At == 0; {
	case a.Pending:
		a.Created = s.Children.Created
	case s.Error != nil && s.Children.Child == 0 && s.Error.Kind != "timeout": // a limit, which the handler cannot catch
		a.RejectionReason = s.Error.Message
	default:
		a.Outcome = new(CompletedStepOf(s))
	}
}

package wire

//go:generate go run ../../cmd/msgpgen -keep-empty call.go

//msgp:replace job.ID with:int64
//msgp:replace job.Fence with:uint64
//msgp:replace job.JSON with:[]byte

import "github.com/orrery-io/orrery/api/job"

// Call asks the agent to run its handler for the given Type while a client waits for the result.
// Unlike a job, a call is not stored, uses no slot, and ends when the connection closes.
type Call struct {
	// CallID identifies the call on this connection.
	CallID uint64 `json:"call" msg:"call"`
	Type   string `json:"type" msg:"type"`
	// Payload is JSON, and PayloadBytes is raw bytes. At most one of them is set.
	Payload      job.JSON `json:"payload,omitempty" msg:"payload,omitempty"`
	PayloadBytes []byte   `json:"payload_bytes,omitempty" msg:"payload_bytes,omitempty"`
	// TimeoutMillis is how long the handler may run.
	TimeoutMillis int64  `json:"timeout_ms" msg:"timeout_ms"`
	Traceparent   string `json:"traceparent,omitempty" msg:"traceparent,omitempty"`
	// InitialCreditBytes is how many bytes of chunks the agent may send before it needs more
	// credit. See Credit.
	InitialCreditBytes int64 `json:"credit,omitempty" msg:"credit,omitempty"`
	// FireAndForget means that the caller does not wait, so the agent sends no chunks or reply.
	FireAndForget bool `json:"fire_and_forget,omitempty" msg:"fire_and_forget,omitempty"`
	// StreamsInput reports that the caller will send more input. The node forwards that input in
	// chunks as the agent grants credit. The last chunk has EndOfInput set.
	StreamsInput bool `json:"input,omitempty" msg:"input,omitempty"`
}

// ChunkOverheadBytes is the flow control credit that each chunk consumes in addition to the size of
// its text and data.
const ChunkOverheadBytes = 64

// Chunk is one piece of an ordered stream. There are three kinds of stream:
//   - A call's output, which the handler sends before the reply. CallID is set.
//   - A call's input, which the caller sends to the agent. CallID is set.
//   - A job's output. Job is set, and the content is in Data or Bytes.
//
// At most one of LogLine, Progress, Data and Bytes is set.
type Chunk struct {
	CallID uint64    `json:"call,omitempty" msg:"call,omitempty"`
	Job    job.ID    `json:"job,omitempty" msg:"job,omitempty"`
	Fence  job.Fence `json:"fence,omitempty" msg:"fence,omitempty"`
	// OutputOffset is the position of this chunk in the attempt's output, in bytes. In that output,
	// each Data value is followed by a newline, which counts as one byte.
	//
	// PrecedingLogSeq is the Seq of the last log line before this chunk.
	OutputOffset    int64 `json:"offset,omitempty" msg:"offset,omitempty"`
	PrecedingLogSeq int64 `json:"log_seq,omitempty" msg:"log_seq,omitempty"`
	// LogLine is a line that the handler logged. Its Seq is zero.
	LogLine  *LogLine  `json:"line,omitempty" msg:"line,omitempty"`
	Progress *Progress `json:"progress,omitempty" msg:"progress,omitempty"`
	// Data holds JSON content, and Bytes holds raw content.
	Data  job.JSON `json:"data,omitempty" msg:"data,omitempty"`
	Bytes []byte   `json:"bytes,omitempty" msg:"bytes,omitempty"`
	// EndOfInput marks the last chunk of the caller's input. That chunk may have no content.
	EndOfInput bool `json:"end,omitempty" msg:"end,omitempty"`
}

// CreditCost returns the flow control credit that the chunk uses, in bytes.
func (c *Chunk) CreditCost() int64 {
	n := ChunkOverheadBytes + len(c.Data) + len(c.Bytes)
	if c.LogLine != nil {
		n += len(c.LogLine.Text)
	}
	return int64(n)
}

// OutputLength returns the number of bytes that the chunk adds to an attempt's output, including
// the newline after Data.
func (c *Chunk) OutputLength() int64 {
	if len(c.Data) > 0 {
		return int64(len(c.Data)) + 1
	}
	return int64(len(c.Bytes))
}

// InitialOutputCredit is how much of an attempt's output an agent may send on a connection before
// it needs more credit. It is in bytes, as counted by Chunk.CreditCost.
const InitialOutputCredit = 256 << 10

// Reply ends a call and carries the handler's result.
type Reply struct {
	CallID uint64 `json:"call" msg:"call"`
	// Outcome is completed, failed, timed_out or cancelled.
	Outcome     string   `json:"outcome" msg:"outcome"`
	Result      job.JSON `json:"result,omitempty" msg:"result,omitempty"`
	ResultBytes []byte   `json:"result_bytes,omitempty" msg:"result_bytes,omitempty"`
	Error       *Failure `json:"error,omitempty" msg:"error,omitempty"`
}

// AgentMessage is a one-way user message, either to an agent or from an agent to its listeners. It
// is not acknowledged.
type AgentMessage struct {
	// Topic is an optional label for the message.
	Topic string `json:"topic,omitempty" msg:"topic,omitempty"`
	// Data is JSON, and Bytes is raw bytes. At most one of them is set.
	Data  job.JSON `json:"data,omitempty" msg:"data,omitempty"`
	Bytes []byte   `json:"bytes,omitempty" msg:"bytes,omitempty"`
}

// Credit is a flow control message that allows the sender of a stream to send more chunks. The
// receiver normally sends a Credit message after it has read some chunks. Bytes is the number of
// bytes that it has read.
//
// The sender may send a chunk whenever its credit is above zero, even if the chunk is larger than
// the credit.
type Credit struct {
	// CallID is set if the credit is for a call. Job and Fence are set if the credit is for the
	// output of an attempt.
	CallID uint64    `json:"call,omitempty" msg:"call,omitempty"`
	Job    job.ID    `json:"job,omitempty" msg:"job,omitempty"`
	Fence  job.Fence `json:"fence,omitempty" msg:"fence,omitempty"`
	Bytes  int64     `json:"bytes" msg:"bytes"`
}

// CancelCall asks the agent to cancel a call's handler because the caller is no longer waiting.
type CancelCall struct {
	CallID uint64 `json:"call" msg:"call"`
	Reason string `json:"reason,omitempty" msg:"reason,omitempty"`
}

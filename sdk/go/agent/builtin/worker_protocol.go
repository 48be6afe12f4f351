package builtin

import (
	"bytes"
	"encoding/json"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// maxWorkerLineBytes limits the length of a line from a worker. It is large enough for the largest
// allowed result, including JSON escapes.
const maxWorkerLineBytes = 4 * job.MaxPayloadBytes

// workerJob is the job description that is sent to a worker.
type workerJob struct {
	// ID is omitted for a call.
	ID          job.ID            `json:"id,omitempty"`
	Type        string            `json:"type"`
	Attempt     int               `json:"attempt"`
	Fence       job.Fence         `json:"fence,omitempty"`
	Payload     job.JSON          `json:"payload,omitempty"`
	Bytes       []byte            `json:"payload_bytes,omitempty"`
	Timeout     job.Duration      `json:"timeout,omitempty"`
	Tags        []string          `json:"tags,omitempty"`
	Metadata    map[string]string `json:"metadata,omitempty"`
	Secrets     map[string]string `json:"secrets,omitempty"`
	Traceparent string            `json:"traceparent,omitempty"`
}

func encodeWorkerJob(j *agent.RawJob) ([]byte, error) {
	line, err := json.Marshal(map[string]workerJob{"job": {
		ID: j.ID, Type: j.Type, Attempt: j.Attempt, Fence: j.Fence, Payload: j.Payload, Bytes: j.PayloadBytes,
		Timeout: job.DurationOf(j.Timeout), Tags: j.Tags, Metadata: j.Metadata, Secrets: j.Secrets(), Traceparent: j.Traceparent,
	}})
	return append(line, '\n'), err
}

// workerMessage is one line of a worker's output. The kind of message depends on which of these
// fields is set: Types, Result, Error, Log, Progress or Part.
type workerMessage struct {
	Types    []string        `json:"types"`
	Result   json.RawMessage `json:"result"`
	Error    *string         `json:"error"`
	Log      *string         `json:"log"`
	Progress *float64        `json:"progress"`
	Part     json.RawMessage `json:"part"`

	// Fence identifies the attempt that a result or error belongs to. Zero means the current
	// attempt.
	Fence job.Fence `json:"fence"`

	Level      string        `json:"level"`   // used with Log
	Message    string        `json:"message"` // used with Progress
	Kind       string        `json:"kind"`    // Kind and the fields below it are used with Error
	Permanent  bool          `json:"permanent"`
	RetryAfter *job.Duration `json:"retry_after"`
}

// parseWorkerMessage parses one line of a worker's output. A line that is not a protocol message
// becomes a log line with the level "stdout".
func parseWorkerMessage(line []byte) workerMessage {
	var w workerMessage
	if bytes.HasPrefix(line, []byte("{")) && json.Unmarshal(line, &w) == nil && w.hasKind() {
		return w
	}
	text := string(line)
	return workerMessage{Log: &text, Level: "stdout"}
}

// hasKind reports whether the message has a field that determines its kind.
func (w *workerMessage) hasKind() bool {
	isReport := w.Log != nil || w.Progress != nil || w.Part != nil
	return isReport || w.isFinal() || w.Types != nil
}

// isFinal reports whether the message is a job's result or error.
func (w *workerMessage) isFinal() bool { return w.Result != nil || w.Error != nil }

// outcome converts a final message to the handler's return values.
func (w *workerMessage) outcome() (any, error) {
	if w.Error == nil {
		return job.JSON(w.Result), nil
	}
	err := newHandlerError(w.Kind, "%s", *w.Error)
	if w.RetryAfter != nil {
		err = agent.RetryAfter(err, w.RetryAfter.Duration())
	}
	if w.Permanent {
		err = agent.Permanent(err)
	}
	return nil, err
}

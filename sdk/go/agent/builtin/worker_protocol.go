package builtin

import (
	"encoding/json"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// maxWorkerLineBytes bounds a line of a worker, in bytes: a result with room for its escapes.
const maxWorkerLineBytes = 4 * job.MaxPayloadBytes

// workerJob is what a worker reads of a job.
type workerJob struct {
	// ID is absent for a call.
	ID       job.ID            `json:"id,omitempty"`
	Type     string            `json:"type"`
	Attempt  int               `json:"attempt"`
	Fence    job.Fence         `json:"fence,omitempty"`
	Payload  job.JSON          `json:"payload,omitempty"`
	Bytes    []byte            `json:"payload_base64,omitempty"`
	Timeout  job.Duration      `json:"timeout,omitempty"`
	Tags     []string          `json:"tags,omitempty"`
	Metadata map[string]string `json:"metadata,omitempty"`
}

func encodeWorkerJob(j *agent.RawJob) ([]byte, error) {
	line, err := json.Marshal(map[string]workerJob{"job": {
		ID: j.ID, Type: j.Type, Attempt: j.Attempt, Fence: j.Fence, Payload: j.Payload, Bytes: j.PayloadBytes,
		Timeout: job.DurationOf(j.Timeout), Tags: j.Tags, Metadata: j.Metadata,
	}})
	return append(line, '\n'), err
}

// workerMessage is a line of a worker: one of the first fields is there.
type workerMessage struct {
	Types    []string        `json:"types"`
	Result   json.RawMessage `json:"result"`
	Error    *string         `json:"error"`
	Log      *string         `json:"log"`
	Progress *float64        `json:"progress"`
	Part     json.RawMessage `json:"part"`

	// Fence says which attempt an answer is for; zero is the one that the process has.
	Fence job.Fence `json:"fence"`

	Level      string        `json:"level"`   // of Log
	Message    string        `json:"message"` // of Progress
	Kind       string        `json:"kind"`    // the rest is of Error
	Permanent  bool          `json:"permanent"`
	RetryAfter *job.Duration `json:"retry_after"`
}

// parseWorkerMessage reads a line. What is no JSON object, or says nothing that is known, was printed by
// the program for people.
func parseWorkerMessage(line []byte) workerMessage {
	var w workerMessage
	if len(line) > 0 && line[0] == '{' && json.Unmarshal(line, &w) == nil &&
		(w.isFinal() || w.Types != nil || w.Log != nil || w.Progress != nil || w.Part != nil) {
		return w
	}
	text := string(line)
	return workerMessage{Log: &text, Level: "stdout"}
}

// isFinal reports whether it ends the job.
func (w *workerMessage) isFinal() bool { return w.Result != nil || w.Error != nil }

// outcome is what the handler returns.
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

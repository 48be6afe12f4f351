package agent

import (
	"cmp"
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Task defines a job type whose payload is an In and whose result is an Out, and the options of its
// jobs. Only Type is required, and Payload is ignored. The handler may be written in any language.
//
//	var encode = agent.Task[Part, string]{Type: "video.encode", Queue: "gpu", Timeout: time.Hour}
//
// To change an option for one job, modify a copy of the task.
type Task[In, Out any] api.Submission

// Handle registers fn as the task's handler. See [Handle].
func (t Task[In, Out]) Handle(a *Agent, fn func(ctx context.Context, j *Job[In]) (Out, error)) {
	Handle(a, t.Type, fn)
}

// Submission returns a job with the given payload, for a client to submit.
func (t Task[In, Out]) Submission(payload In) api.Submission {
	t.Payload = payload
	return api.Submission(t)
}

// With returns a child with the given payload. A []byte is a binary payload.
func (t Task[In, Out]) With(payload In) Child[Out] { return t.Each([]In{payload})[0] }

// Each returns one child for each payload.
func (t Task[In, Out]) Each(payloads []In) []Child[Out] {
	children := make([]Child[Out], len(payloads))
	for i, payload := range payloads {
		children[i] = Child[Out]{name: t.Type, options: (*api.Submission)(&t), input: payload}
	}
	return children
}

// Workflow returns a child that runs the named workflow. Its result is the run's output.
func Workflow[Out any](name string, input any) Child[Out] {
	return Child[Out]{name: name, input: input}
}

// Child describes a job or workflow run whose result is an Out. Create it with [Task.With],
// [Task.Each] or [Workflow], and start it with [Invoke], [Map], [MapSettled], [Race] or [Detach].
type Child[Out any] struct {
	name    string          // the job type or workflow
	options *api.Submission // nil for a workflow
	input   any
}

// maxChildBytes fits the largest binary payload, in base64, and keeps a message within one frame.
const maxChildBytes = job.MaxPayloadBytes * 3 / 2

func (c Child[Out]) encode(traceparent string) ([]byte, error) {
	if c.options == nil {
		return jsonvalue.Encode(struct {
			Workflow    string `json:"workflow"`
			Input       any    `json:"input,omitempty"`
			Traceparent string `json:"traceparent,omitempty"`
		}{c.name, c.input, traceparent})
	}
	s := *c.options
	s.Payload = c.input
	s.Traceparent = cmp.Or(s.Traceparent, traceparent)
	return jsonvalue.EncodeSubmission(&s)
}

// encodePage returns a JSON array of as many children from offset on as fit in one message, or nil if
// none remain.
func encodePage[Out any](children []Child[Out], offset int, traceparent string) (job.JSON, error) {
	if offset >= len(children) {
		return nil, nil
	}
	page := job.JSON("[")
	for i := offset; i < min(len(children), offset+wire.MaxChildrenPerPage); i++ {
		text, err := children[i].encode(traceparent)
		switch {
		case err != nil:
			return nil, fmt.Errorf("child %d cannot be encoded as JSON: %w", i, err)
		case len(text) > maxChildBytes:
			return nil, fmt.Errorf("the payload of child %d is too large: the limit is %d bytes", i, job.MaxPayloadBytes)
		case !job.JSON(text).Valid() || job.JSON(text).Depth() > job.MaxJSONDepth+1:
			return nil, fmt.Errorf("the payload of child %d must be valid UTF-8 and nested at most %d levels deep", i, job.MaxJSONDepth)
		}
		if i > offset && len(page)+len(text) >= wire.MaxChildPageBytes {
			break
		}
		page = append(append(page, text...), ',')
	}
	page[len(page)-1] = ']'
	return page, nil
}

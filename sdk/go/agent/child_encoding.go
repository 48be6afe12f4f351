package agent

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/internal/unused"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// maxChildBytes fits the largest binary payload, in base64, and keeps a message within one frame.
const maxChildBytes = job.MaxPayloadBytes * 3 / 2

func encodeChild[Out any](child task.Child[Out], traceparent string) ([]byte, error) {
	if child.Options != nil {
		unused.CheckRetry(child.Options.Retry)
	}

	if child.Options == nil {
		return jsonvalue.Encode(struct {
			Workflow    string `json:"workflow"`
			Version     int    `json:"version,omitempty"`
			Input       any    `json:"input,omitempty"`
			Traceparent string `json:"traceparent,omitempty"`
		}{child.Name, child.WorkflowVersion, child.Input, traceparent})
	}

	if child.WorkflowVersion != 0 {
		return nil, errors.New("WorkflowVersion is set, but the child is a job; remove it")
	}
	submission := *child.Options
	submission.Payload = child.Input
	submission.Traceparent = cmp.Or(submission.Traceparent, traceparent)
	return jsonvalue.EncodeSubmission(&submission)
}

// encodePage returns a JSON array of as many children from offset on as fit in one message, or nil if
// none remain.
func encodePage[Out any](children []task.Child[Out], offset int, traceparent string) (job.JSON, error) {
	if offset >= len(children) {
		return nil, nil
	}

	page := job.JSON("[")
	for i := offset; i < min(len(children), offset+wire.MaxChildrenPerPage); i++ {
		text, err := encodeChild(children[i], traceparent)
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

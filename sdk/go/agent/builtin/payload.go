package builtin

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// decodePayload decodes the job's JSON payload into v and validates it. If the payload is raw
// bytes, the error message includes the given example of a valid payload.
func decodePayload(j *agent.Job[job.JSON], v any, example string) error {
	if len(j.PayloadBytes) > 0 {
		return badPayloadError("is raw bytes; it must be an object such as %s", example)
	}
	if e := payloads.Decode(j.Args, v); e != nil {
		return agent.Permanent(newHandlerError("bad_payload", "payload%s %s", e.Pointer, e.Detail))
	}
	return nil
}

// newHandlerError returns a retryable error of the given kind.
func newHandlerError(kind, format string, args ...any) error {
	return &agent.Error{Kind: kind, Message: fmt.Sprintf(format, args...)}
}

// notAllowedError returns a permanent error for a request that the agent's configuration forbids.
func notAllowedError(format string, args ...any) error {
	return agent.Permanent(newHandlerError("not_allowed", format, args...))
}

// badPayloadError returns a permanent error for an invalid payload. The message is prefixed with
// "the payload ".
func badPayloadError(format string, args ...any) error {
	return agent.Permanent(&agent.Error{Kind: "bad_payload", Message: "the payload " + fmt.Sprintf(format, args...)})
}

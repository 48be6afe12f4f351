package builtin

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// handle registers a handler whose payload is decoded strictly into a P, and validated.
func handle[P, R any](a *agent.Agent, jobType string, run func(context.Context, *agent.RawJob, *P) (R, error)) {
	agent.Handle(a, jobType, func(ctx context.Context, j *agent.Job[job.JSON]) (any, error) {
		var payload P
		if e := payloads.Decode(j.Args, &payload); e != nil {
			return nil, agent.Permanent(newHandlerError("bad_payload", "payload%s %s", e.Pointer, e.Detail))
		}
		return run(ctx, j.RawJob, &payload)
	})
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

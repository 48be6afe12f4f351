package builtin

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// Register adds three demo handlers to the agent: "echo", "sleep" and "fail". See
// docs/reference/builtin-handlers.md for their payloads.
func Register(a *agent.Agent) {
	agent.Handle(a, "echo", handleEcho)
	handle(a, "sleep", handleSleep)
	handle(a, "fail", handleFail)
}

// handleEcho returns the payload unchanged, whether it is JSON or binary.
func handleEcho(_ context.Context, j *agent.Job[[]byte]) (any, error) {
	if len(j.PayloadBytes) > 0 {
		return j.PayloadBytes, nil
	}
	return j.Payload, nil
}

type sleepResult struct {
	Slept job.Duration `json:"slept"`
}

type sleepPayload struct {
	For *job.Duration `json:"for"`
}

// handleSleep sleeps for the duration in the payload, such as {"for":"2s"}, and reports its
// progress. It returns immediately when it is cancelled.
func handleSleep(ctx context.Context, j *agent.RawJob, payload *sleepPayload) (sleepResult, error) {
	if payload.For == nil {
		return sleepResult{}, badPayloadError("must specify a duration, such as {\"for\":\"2s\"}")
	}

	length := payload.For.Duration()
	start := time.Now()
	done := time.NewTimer(length)
	defer done.Stop()
	tick := time.NewTicker(max(length/100, 100*time.Millisecond))
	defer tick.Stop()

	for {
		select {
		case <-done.C:
			j.Progress(100, "slept "+payload.For.String())
			return sleepResult{*payload.For}, nil
		case <-tick.C:
			j.Progress(100*float64(time.Since(start))/float64(length), "sleeping")
		case <-ctx.Done():
			return sleepResult{}, context.Cause(ctx)
		}
	}
}

// failHandlerResult is the result of a successful attempt of the "fail" handler. The handler succeeds
// after it has failed the requested number of times.
type failHandlerResult struct {
	Attempt int `json:"attempt"`
}

type failPayload struct {
	Message   string        `json:"message"`
	Kind      string        `json:"kind"`
	Permanent bool          `json:"permanent"`
	Snooze    *job.Duration `json:"snooze"`
	Times     *int          `json:"times"`
}

// handleFail returns the error that the payload describes. If "times" is set, only that many
// attempts fail. Otherwise every attempt fails.
func handleFail(_ context.Context, j *agent.RawJob, payload *failPayload) (failHandlerResult, error) {
	if payload.Times != nil && *payload.Times < 0 {
		return failHandlerResult{}, badPayloadError("sets \"times\" to %d; it must not be negative", *payload.Times)
	}
	if payload.Times != nil && j.Attempt > *payload.Times {
		return failHandlerResult{j.Attempt}, nil
	}

	err := error(&agent.Error{Kind: payload.Kind, Message: cmp.Or(payload.Message, "failed as requested by the payload")})
	if payload.Snooze != nil {
		reason := cmp.Or(payload.Message, "requested by the payload")
		err = &agent.Error{Kind: payload.Kind, Err: fmt.Errorf("%s: %w", reason, agent.Snooze(payload.Snooze.Duration()))}
	}
	if payload.Permanent {
		err = agent.Permanent(err)
	}
	return failHandlerResult{}, err
}

package cli

import (
	"context"
	"errors"
	"log/slog"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/shared/traceparent"
	"github.com/orrery-io/orrery/internal/telemetry/otlp"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/otelorrery"
)

// inheritedTrace is a client.Tracer that sends the value of $TRACEPARENT and records no spans.
type inheritedTrace string

func (t inheritedTrace) Traceparent(context.Context) string { return traceparent.Sanitize(string(t)) }

func (inheritedTrace) StartSubmit(ctx context.Context, _ string) (context.Context, func(*job.Job, error)) {
	return ctx, func(*job.Job, error) {}
}

// traceAgent makes an agent export its handlers' spans, if the environment enables tracing. Call the
// returned function after the agent has stopped. On an error, traceAgent closes the agent.
func traceAgent(ctx context.Context, ag *agent.Agent, log *slog.Logger) (flush func(), err error) {
	pipeline, err := otlp.Open(ctx, otlp.Config{
		Service:  "orrery-agent",
		Version:  version(),
		Instance: ag.ID(),
		Log:      log,
	})
	if err != nil {
		return nil, errors.Join(exit.Usagef("%s", err), ag.Close())
	}
	if pipeline != nil {
		ag.Use(otelorrery.New(pipeline.Provider()).Middleware)
	}
	return pipeline.Close, nil
}

// describeTrace returns the trace ID of a job or run for display, or "" if it has none.
func describeTrace(stored string) string {
	id := traceparent.TraceID(stored)
	if id != "" && !traceparent.Parse(stored).IsSampled() {
		id += " (not sampled)"
	}
	return id
}

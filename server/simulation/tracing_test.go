package simulation

import (
	"context"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// spanChecker is a span exporter that fails the test for a malformed span.
type spanChecker struct{ e *episode }

func (c spanChecker) ExportSpans(_ context.Context, spans []sdktrace.ReadOnlySpan) error {
	for _, s := range spans {
		if !s.SpanContext().IsValid() || s.SpanContext().SpanID() == s.Parent().SpanID() || s.StartTime().Unix() <= 0 || s.EndTime().Before(s.StartTime()) {
			c.e.failf("span %q, with ID %s and parent %s, lasts from %s to %s", s.Name(), s.SpanContext().SpanID(), s.Parent().SpanID(), s.StartTime(), s.EndTime())
		}
	}
	return nil
}

func (spanChecker) Shutdown(context.Context) error { return nil }

package server

import (
	"context"
	"log/slog"

	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/shared/traceparent"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
	"github.com/orrery-io/orrery/internal/telemetry/otlp"
	"github.com/orrery-io/orrery/internal/telemetry/tracing"
	"github.com/orrery-io/orrery/scheduler/jobspans"
	"github.com/orrery-io/orrery/scheduler/leader"
	"github.com/orrery-io/orrery/server/internal/configerr"
)

// TracingConfig configures OpenTelemetry tracing. Use the same configuration on every node. The zero
// value disables tracing; handlers then receive each submitter's traceparent unchanged.
//
// The node cannot use your TracerProvider, because it chooses the IDs of its spans.
type TracingConfig struct {
	// Exporter receives the node's spans in batches, from one goroutine. The node does not shut it down.
	Exporter sdktrace.SpanExporter
	// FromEnvironment configures an OTLP exporter from the standard OTEL_* variables, as the orrery
	// command does. It is ignored if Exporter is set.
	FromEnvironment bool
	// Sampler decides which work is traced. The name that it receives is that of the job type, workflow or
	// schedule. It must not block. If it is nil, OTEL_TRACES_SAMPLER applies.
	Sampler sdktrace.Sampler
	// Attributes adds to or overrides the attributes of the node's resource, such as service.name.
	Attributes []attribute.KeyValue
}

// openTracing creates the tracer, and adds trace IDs to the logs of the components created after it.
func (s *Server) openTracing(ctx context.Context) (err error) {
	s.log = slog.New(traceIDHandler{s.log.Handler(), s.stateMachine})
	s.cfg.Log = s.log

	recorded := metric.Counter(s.metricsRegistry, "orrery_server_spans_recorded_total", "Tracing spans that this node has recorded.")
	metric.CounterFunc(s.metricsRegistry, "orrery_server_spans_exported_total",
		"Tracing spans that the collector has accepted. The other recorded spans are still buffered, or were dropped.",
		func() float64 { return float64(s.spanPipeline.ExportedSpans()) })

	cfg := s.cfg.Tracing
	if cfg.Exporter == nil && !cfg.FromEnvironment {
		return nil
	}

	s.spanPipeline, err = otlp.Open(ctx, otlp.Config{
		Exporter:   cfg.Exporter,
		Service:    "orrery",
		Version:    s.cfg.Version,
		Instance:   s.ID(),
		Attributes: cfg.Attributes,
		Log:        s.log,
	})
	if err != nil {
		return configerr.Errorf("%v", err)
	}
	if s.spanPipeline != nil { // nil if the environment does not enable tracing
		s.tracer = tracing.New(s.spanPipeline.Backend(cfg.Sampler, recorded.Inc))
	}
	return nil
}

// tracingServices returns the services that tracing needs for one term. Call it before the term's
// other services start, so that none of their events is missed.
func (s *Server) tracingServices() []leader.Service {
	if s.tracer == nil {
		return nil
	}

	service := &jobspans.Service{Machine: s.stateMachine, Tracer: s.tracer, Log: s.log}
	start := s.stateMachine.Feed().LastEvent()
	return []leader.Service{{
		Name: "job spans",
		Lead: func(ctx context.Context, _ uint64) error {
			service.Lead(ctx, start)
			return nil
		},
	}}
}

// traceIDHandler adds trace_id to each record that has the job_id or run_id of a row in memory.
type traceIDHandler struct {
	slog.Handler
	machine *fsm.Machine
}

func (h traceIDHandler) Handle(ctx context.Context, r slog.Record) error {
	for attr := range r.Attrs {
		if stored := h.traceparentOf(attr); stored != "" {
			r = r.Clone()
			r.AddAttrs(traceparent.LogAttr(stored))
			break
		}
	}
	return h.Handler.Handle(ctx, r)
}

func (h traceIDHandler) traceparentOf(attr slog.Attr) string {
	if attr.Value.Kind() != slog.KindInt64 {
		return ""
	}

	id := job.ID(attr.Value.Int64())
	switch attr.Key {
	case "job_id":
		if j := h.machine.JobInMemory(id); j != nil {
			return j.Traceparent
		}
	case "run_id":
		if r := h.machine.RunInMemory(id); r != nil {
			return r.Traceparent
		}
	}
	return ""
}

func (h traceIDHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return traceIDHandler{h.Handler.WithAttrs(attrs), h.machine}
}

func (h traceIDHandler) WithGroup(name string) slog.Handler {
	return traceIDHandler{h.Handler.WithGroup(name), h.machine}
}

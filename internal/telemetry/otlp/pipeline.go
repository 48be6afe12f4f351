package otlp

import (
	"context"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

const (
	// defaultBatchDelay is much shorter than the SDK's five seconds, because a crash loses the buffered
	// spans, which are the parents of other processes' spans.
	defaultBatchDelay = 200 * time.Millisecond
	// defaultQueueSpans limits the buffer to about 12 MiB. New spans are dropped while it is full.
	defaultQueueSpans = 8192
	closeTimeout      = time.Second
	warningInterval   = time.Minute
)

// Config configures a Pipeline.
type Config struct {
	// Exporter receives the spans, and is not shut down. If it is nil, the environment chooses one.
	Exporter sdktrace.SpanExporter
	// Service, Version and Instance describe the process. The environment overrides them, and
	// Attributes overrides the environment.
	Service, Version, Instance string
	Attributes                 []attribute.KeyValue
	Log                        *slog.Logger
}

// Pipeline buffers spans and exports them in the background. It never blocks the code that ends a span.
type Pipeline struct {
	processor sdktrace.SpanProcessor
	resource  *resource.Resource
	exporter  *guardedExporter
	abort     context.CancelFunc
}

// Open starts a Pipeline, without waiting for the collector. It returns nil if there is no exporter.
func Open(ctx context.Context, cfg Config) (_ *Pipeline, err error) {
	exporter := &guardedExporter{next: cfg.Exporter, ownsNext: cfg.Exporter == nil, log: cfg.Log}
	if exporter.ownsNext {
		exporter.next, err = exporterFromEnvironment(ctx, cfg.Log)
		if exporter.next == nil || err != nil {
			return nil, err
		}
	}

	p := &Pipeline{exporter: exporter}
	exporter.aborted, p.abort = context.WithCancel(context.WithoutCancel(ctx))

	p.resource, err = resource.New(ctx,
		resource.WithTelemetrySDK(),
		resource.WithAttributes(
			attribute.String("service.name", cfg.Service),
			attribute.String("service.version", cfg.Version),
			attribute.String("service.instance.id", cfg.Instance)),
		resource.WithFromEnv(),
		resource.WithAttributes(cfg.Attributes...))
	if err != nil {
		cfg.Log.WarnContext(ctx, "ignoring part of OTEL_RESOURCE_ATTRIBUTES", obs.Err(err))
	}

	// An option would override the SDK's environment variable, so pass a default only if that is not set.
	var options []sdktrace.BatchSpanProcessorOption
	if os.Getenv("OTEL_BSP_SCHEDULE_DELAY") == "" {
		options = append(options, sdktrace.WithBatchTimeout(defaultBatchDelay))
	}
	if os.Getenv("OTEL_BSP_MAX_QUEUE_SIZE") == "" {
		options = append(options, sdktrace.WithMaxQueueSize(defaultQueueSpans))
	}
	p.processor = sdktrace.NewBatchSpanProcessor(exporter, options...)

	cfg.Log.InfoContext(ctx, "tracing is enabled")
	return p, nil
}

// Provider returns a tracer provider whose spans go through the pipeline.
func (p *Pipeline) Provider(options ...sdktrace.TracerProviderOption) *sdktrace.TracerProvider {
	return sdktrace.NewTracerProvider(append(options, sdktrace.WithSpanProcessor(p.processor), sdktrace.WithResource(p.resource))...)
}

// ExportedSpans returns the number of spans that the collector has accepted. p may be nil.
func (p *Pipeline) ExportedSpans() int64 {
	if p == nil {
		return 0
	}
	return p.exporter.exported.Load()
}

// Close exports the buffered spans, and gives up after a second. It is idempotent, and p may be nil.
func (p *Pipeline) Close() {
	if p == nil {
		return
	}

	defer p.abort()
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_ = p.processor.Shutdown(ctx)
}

// guardedExporter lets Close interrupt an export. It also keeps errors from the SDK's global handler,
// which would print every one of them.
type guardedExporter struct {
	next        sdktrace.SpanExporter
	ownsNext    bool
	aborted     context.Context //nolint:containedctx // the SDK cannot cancel an export in flight
	log         *slog.Logger
	exported    atomic.Int64
	lastWarning time.Time // the SDK does not call ExportSpans concurrently
}

func (e *guardedExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(e.aborted, cancel)()

	err := e.next.ExportSpans(ctx, spans)
	switch {
	case err == nil:
		e.exported.Add(int64(len(spans)))
	case e.aborted.Err() == nil && time.Since(e.lastWarning) >= warningInterval:
		e.lastWarning = time.Now()
		e.log.WarnContext(ctx, "cannot export spans; check the collector and OTEL_EXPORTER_OTLP_ENDPOINT", obs.Err(err))
	}
	return nil
}

func (e *guardedExporter) Shutdown(ctx context.Context) error {
	if !e.ownsNext {
		return nil
	}
	return e.next.Shutdown(ctx)
}

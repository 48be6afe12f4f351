package tracing

import (
	"crypto/sha256"
	"encoding/binary"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/traceparent"
)

// Span is a finished span. It must not contain payloads, results, error messages or secrets.
type Span struct {
	Name    string
	Context traceparent.Context
	// Parent is the zero Context for the root of a trace.
	Parent     traceparent.Context
	Start, End time.Time
	// IsClient is set for a request to another process.
	IsClient bool
	// ErrorKind is "" unless the operation failed.
	ErrorKind string
	// Attrs holds strings and integers. Empty strings and zeros are not exported.
	Attrs []slog.Attr
}

// Backend samples and exports spans. Its methods must not block.
type Backend interface {
	// Sample returns the trace ID and flags for a new child of parent. If parent is the zero Context, it
	// starts a new trace.
	Sample(parent traceparent.Context, name string) traceparent.Context
	Export(s *Span)
}

// Tracer records a node's spans, and is safe for concurrent use. A nil Tracer means that tracing is
// off: it records nothing and passes every traceparent on unchanged.
type Tracer struct{ backend Backend }

// New returns a Tracer that uses the given backend.
func New(b Backend) *Tracer { return &Tracer{backend: b} }

// Sample returns the traceparent to store with new work, given the submitter's, which may be "". The
// name is that of the job type, workflow or schedule. If a new trace is not sampled, the result is "",
// so that it takes no space.
func (t *Tracer) Sample(parent, name string) string {
	if t == nil {
		return parent
	}

	parentSpan := traceparent.Parse(parent)
	decision := t.backend.Sample(parentSpan, name)
	switch {
	case parentSpan.IsValid():
		return parentSpan.WithSampled(decision.IsSampled()).String()
	case decision.IsSampled():
		return noParent(decision).String()
	}
	return ""
}

// NewTrace is like Sample without a parent, but also returns a trace that is not sampled.
func (t *Tracer) NewTrace(name string) string {
	if t == nil {
		return ""
	}
	return noParent(t.backend.Sample(traceparent.Context{}, name)).String()
}

// StartGroup records a span without a duration, for a request that creates related jobs or runs. It
// returns their traceparent, so that they share one trace and one sampling decision.
func (t *Tracer) StartGroup(parent, name, namespace string) string {
	if parent == "" {
		parent = t.NewTrace(name)
	} else {
		parent = t.Sample(parent, name)
	}
	parentSpan, ok := t.sampled(parent)
	if !ok {
		return parent
	}

	span, now := randomChild(parentSpan), time.Now()
	t.export(namespace, &Span{Name: name, Context: span, Parent: parentSpan, Start: now, End: now})
	return span.String()
}

// StartRequest starts the span of a call or an HTTP request, whose parent has already been through
// Sample. It returns the traceparent to send, and a function that ends the span.
func (t *Tracer) StartRequest(parent, name, namespace string) (string, func(errorKind string, attrs ...slog.Attr)) {
	parentSpan, ok := t.sampled(parent)
	if !ok {
		return t.passOn(parent), func(string, ...slog.Attr) {}
	}

	span := &Span{Name: name, Context: randomChild(parentSpan), Parent: parentSpan, Start: time.Now(), IsClient: true}
	return span.Context.String(), func(errorKind string, attrs ...slog.Attr) {
		span.End = time.Now()
		span.ErrorKind = errorKind
		span.Attrs = attrs
		t.export(namespace, span)
	}
}

// Records reports whether spans are recorded for work with the given stored traceparent.
func (t *Tracer) Records(stored string) bool {
	_, ok := t.sampled(stored)
	return ok
}

func (t *Tracer) sampled(stored string) (traceparent.Context, bool) {
	if t == nil || stored == "" {
		return traceparent.Context{}, false
	}
	c := traceparent.Parse(stored)
	return c, c.IsSampled()
}

// passOn returns the traceparent for the handler of work that is not recorded. While tracing is on, it
// is never empty, because the handler would then start a trace for each job that the sampler dropped.
func (t *Tracer) passOn(stored string) string {
	if t == nil || stored != "" {
		return stored
	}
	var c traceparent.Context
	binary.BigEndian.PutUint64(c.TraceID[:8], rand.Uint64())
	binary.BigEndian.PutUint64(c.TraceID[8:], rand.Uint64())
	return randomChild(c).String()
}

func (t *Tracer) export(namespace string, s *Span) {
	// The parent of a trace's root is only a placeholder (see noParent), and must not be exported.
	if s.Parent == noParent(s.Parent) {
		s.Parent = traceparent.Context{}
	}
	if s.Start.After(s.End) { // the times may come from the clocks of different leaders
		s.Start = s.End
	}
	s.Attrs = append(s.Attrs, slog.String("orrery.namespace", model.NamespaceName(namespace)))
	t.backend.Export(s)
}

// derive returns a span in c's trace, whose ID depends only on the trace ID, the label and the numbers.
// Nodes of different versions must agree on the result.
func derive(c traceparent.Context, label string, numbers ...int64) traceparent.Context {
	b := append(append(make([]byte, 0, 128), c.TraceID[:]...), label...)
	for _, n := range numbers {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	sum := sha256.Sum256(b)
	c.SpanID = [8]byte(sum[:])
	return c
}

// noParent returns the placeholder that is stored as the parent of a trace's root. A traceparent
// cannot have an empty span ID.
func noParent(c traceparent.Context) traceparent.Context { return derive(c, "root") }

func randomChild(c traceparent.Context) traceparent.Context {
	binary.BigEndian.PutUint64(c.SpanID[:], rand.Uint64()|1) // a span ID must not be zero
	return c
}

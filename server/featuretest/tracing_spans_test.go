package featuretest_test

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/simtest"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

// spanCanary appears in payloads, errors and URLs, and must not appear in a span.
const spanCanary = "hunter2"

// spanReceiver is an OTLP/HTTP handler.
type spanReceiver struct {
	t      *testing.T
	mu     sync.Mutex
	traces map[string][]*tracepb.Span
}

func newSpanReceiver(t *testing.T) *spanReceiver {
	return &spanReceiver{t: t, traces: map[string][]*tracepb.Span{}}
}

func (r *spanReceiver) ServeHTTP(_ http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	if err != nil {
		return // the sender was killed
	}
	var data tracepb.TracesData
	if err := proto.Unmarshal(body, &data); err != nil || strings.Contains(string(body), spanCanary) {
		r.t.Errorf("invalid or revealing spans (error %v): %q", err, body)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, resource := range data.ResourceSpans {
		for _, scope := range resource.ScopeSpans {
			for _, s := range scope.Spans {
				id := hex.EncodeToString(s.TraceId)
				r.traces[id] = append(r.traces[id], s)
			}
		}
	}
}

// RoundTrip delivers a request without a network. A synchronous span processor holds a mutex during
// an export, so waiting for the simulated network could stop the clock.
func (r *spanReceiver) RoundTrip(req *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	r.ServeHTTP(w, req)
	return w.Result(), nil
}

func (r *spanReceiver) exporter() sdktrace.SpanExporter {
	return newSpanExporter(r.t, otlptracehttp.WithHTTPClient(&http.Client{Transport: r}))
}

// configure makes a node export its spans to r.
func (r *spanReceiver) configure(cfg *server.Config) { cfg.Tracing.Exporter = r.exporter() }

func newSpanExporter(t *testing.T, destination otlptracehttp.Option) sdktrace.SpanExporter {
	e, err := otlptracehttp.New(t.Context(), destination)
	mustSucceed(t, err)
	t.Cleanup(func() { e.Shutdown(context.WithoutCancel(t.Context())) })
	return e
}

// tree formats a trace as "parent(child, child)", with the children sorted. It marks a span that has
// failed with "!", and a span whose parent is missing with "orphan".
func (r *spanReceiver) tree(traceID string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	known, children := map[string]bool{"": true}, map[string][]*tracepb.Span{}
	for _, s := range r.traces[traceID] {
		if known[string(s.SpanId)] || s.StartTimeUnixNano > s.EndTimeUnixNano || time.Since(time.Unix(0, int64(s.StartTimeUnixNano))).Abs() > time.Hour {
			return fmt.Sprintf("duplicate or invalid span %v", s)
		}
		known[string(s.SpanId)] = true
	}
	for _, s := range r.traces[traceID] {
		parent := string(s.ParentSpanId)
		if !known[parent] {
			parent = ""
		}
		children[parent] = append(children[parent], s)
	}
	var format func(parent string) string
	format = func(parent string) string {
		var parts []string
		for _, s := range children[parent] {
			text := s.Name
			if !known[string(s.ParentSpanId)] {
				text = "orphan " + text
			}
			if s.Status.GetCode() == tracepb.Status_STATUS_CODE_ERROR {
				text += "!"
			}
			if inner := format(string(s.SpanId)); inner != "" {
				text += "(" + inner + ")"
			}
			parts = append(parts, text)
		}
		slices.Sort(parts)
		return strings.Join(parts, ", ")
	}
	return format("")
}

// waitForTree waits until a trace has exactly the given spans.
func (r *spanReceiver) waitForTree(t *testing.T, traceID, want string) {
	t.Helper()
	waitForSpans(t, want, func() string { return r.tree(traceID) })
}

func waitForSpans(t *testing.T, want string, got func() string) {
	t.Helper()
	for deadline := time.Now().Add(simtest.Timeout); got() != want; time.Sleep(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("got spans:\n%s\nwant:\n%s", got(), want)
		}
	}
}

// jobTree is the tree of a job whose first attempt succeeds.
func jobTree(typ string) string {
	return fmt.Sprintf("job %[1]s(attempt %[1]s(process %[1]s), queue default)", typ)
}

// flakyAttempts is the tree below a job whose second attempt succeeds.
const flakyAttempts = "(attempt flaky!(process flaky!), attempt flaky(process flaky), queue default, queue default)"

// lastStart returns the latest start time of the spans with the given name.
func (r *spanReceiver) lastStart(traceID, name string) (start uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.traces[traceID] {
		if s.Name == name {
			start = max(start, s.StartTimeUnixNano)
		}
	}
	return start
}

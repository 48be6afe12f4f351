package featuretest_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// collectorConfig accepts OTLP over gRPC and HTTP, and forwards the spans to the test.
const collectorConfig = `
receivers: {otlp: {protocols: {grpc: {endpoint: %q}, http: {endpoint: %q}}}}
exporters: {otlp_http: {endpoint: %q, compression: none}}
service: {pipelines: {traces: {receivers: [otlp], exporters: [otlp_http]}}}
`

func TestCollectorReceivesOneTrace(t *testing.T) {
	if os.Getenv("ORRERY_TEST_COLLECTOR") == "" {
		t.Skip("run this test with scripts/integration/tracing/tracing.sh")
	}
	spans, orrery := newSpanReceiver(t), os.Getenv("ORRERY_BINARY")
	receiver := httptest.NewServer(spans)
	t.Cleanup(receiver.Close)
	grpcAddr, httpAddr, nodeAddr := processtest.FreeAddr(t), processtest.FreeAddr(t), processtest.FreeAddr(t)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://"+httpAddr)
	t.Setenv("ORRERY_ADDR", "http://"+nodeAddr)
	t.Setenv("COLLECTOR_CONFIG", fmt.Sprintf(collectorConfig, grpcAddr, httpAddr, receiver.URL))
	start := func(argv ...string) {
		cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
		cmd.Stderr = os.Stderr
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { cmd.Wait() })
	}
	start(os.Getenv("ORRERY_TEST_COLLECTOR"), "--config", "env:COLLECTOR_CONFIG")
	start("env", "OTEL_EXPORTER_OTLP_PROTOCOL=grpc", "OTEL_EXPORTER_OTLP_ENDPOINT=http://"+grpcAddr, orrery, "server", "--http", nodeAddr, "--data", t.TempDir())
	for _, addr := range []string{grpcAddr, httpAddr, nodeAddr} {
		conn, err := net.Dial("tcp", addr)
		for deadline := time.Now().Add(2 * time.Minute); err != nil && time.Now().Before(deadline); conn, err = net.Dial("tcp", addr) {
			time.Sleep(100 * time.Millisecond)
		}
		succeeds(conn, err)(t).Close()
	}
	start("node", os.Getenv("ORRERY_TEST_NODE_AGENT"))
	start(orrery, "agent", "start", "--exec")
	app := newTracedApp(newSpanExporter(t, otlptracehttp.WithEndpointURL("http://"+httpAddr+"/v1/traces")))
	app.Client = succeeds(client.New(client.Config{Addr: nodeAddr, Tracer: app.tracer}))(t)
	startRealAgent(t, "http://"+nodeAddr, app.registerParent)
	app.define(t, "order", fmt.Sprintf(`steps: [
  {id: a, job: flaky, retry: {max_attempts: 2, initial: 10ms}},
  {id: b, job: ship, with: hunter2},
  {id: c, call: ship},
  {id: d, job: exec, with: {argv: [%q, job, submit, ship]}}]`, orrery))

	python := exec.CommandContext(t.Context(), os.Getenv("ORRERY_TEST_PYTHON"), "testdata/tracing/app.py", "client")
	python.Stderr = os.Stderr
	id := strings.TrimSpace(string(succeeds(python.Output())(t)))
	spans.waitForTree(t, id, "checkout(run order(step a(job flaky"+flakyAttempts+"), step b("+jobTree("ship")+"), step c(call ship(process ship)), "+
		"step d(job exec(attempt exec(process exec("+jobTree("ship")+")), queue default))))")

	// Every SDK records the same spans for the same handler.
	want := strings.TrimSpace(string(succeeds(os.ReadFile("testdata/tracing/spans.txt"))(t)))
	start(os.Getenv("ORRERY_TEST_PYTHON"), "testdata/tracing/app.py", "agent")
	for _, sdk := range []string{"go", "python", "node"} {
		t.Run(sdk, func(t *testing.T) {
			ctx, id := app.newTrace(t)
			succeeds(app.Submit(ctx, api.Submission{Type: sdk + ".parent", Traceparent: app.tracer.Traceparent(ctx)}))(t)
			waitForSpans(t, strings.ReplaceAll(want, "SDK", sdk), func() string { return spans.sdkSpans(id) })
		})
	}
}

// registerParent adds the Go equivalents of the handlers in testdata/tracing.
func (app *tracedApp) registerParent(a *agent.Agent) {
	app.register(a)
	leaf := task.Definition[string, any]{Type: "go.leaf"}
	agent.Handle(a, leaf, func(_ context.Context, j *agent.Job[string]) (any, error) {
		if j.Args == "fail" {
			return nil, agent.Permanent(&agent.Error{Kind: "broken", Err: errors.New(spanCanary)})
		}
		return "done", nil
	})
	agent.Handle(a, "go.parent", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
		app.Submit(ctx, leaf.Submission("fail"))
		app.Submit(ctx, api.Submission{Type: leaf.Type, Queue: "not valid"})
		agent.Step(ctx, "call", func(ctx context.Context) (any, error) {
			return client.Invoke[any](ctx, app.Client, leaf.Type, "ok", client.CallOptions{})
		})
		agent.Detach(ctx, "child", leaf.With("ok"))
		return nil, agent.Sleep(ctx, "sleep", time.Hour)
	})
}

// sdkSpans formats the send and process spans of a trace as sorted lines.
func (r *spanReceiver) sdkSpans(traceID string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var lines []string
	for _, s := range r.traces[traceID] {
		var attrs []string
		for _, a := range s.Attributes {
			attrs = append(attrs, a.Key+"="+cmp.Or(a.Value.GetStringValue(), fmt.Sprint(a.Value.GetIntValue())))
		}
		slices.Sort(attrs)
		if strings.HasPrefix(s.Name, "send ") || strings.HasPrefix(s.Name, "process ") {
			line := fmt.Sprintf("%s %s %s %s", s.Kind, s.Name, s.Status.GetCode(), strings.Join(attrs, " "))
			lines = append(lines, regexp.MustCompile(`SPAN_KIND_|STATUS_CODE_|(\.id)=\d+`).ReplaceAllString(line, "$1"))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

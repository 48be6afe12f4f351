package server_test

import (
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/sdk/go/client"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
)

// collectorConfig accepts OTLP over gRPC and HTTP, and forwards the spans to the test.
const collectorConfig = `
receivers: {otlp: {protocols: {grpc: {endpoint: %q}, http: {endpoint: %q}}}}
exporters: {otlp_http: {endpoint: %q, compression: none}}
service: {pipelines: {traces: {receivers: [otlp], exporters: [otlp_http]}}}
`

func TestCollectorReceivesOneTrace(t *testing.T) {
	if os.Getenv("ORRERY_TEST_COLLECTOR") == "" {
		t.Skip("run this test with scripts/tracing.sh")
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
	app.Client = succeeds(client.New(client.Config{Addr: nodeAddr}))(t)
	startRealAgent(t, "http://"+nodeAddr, app.register)
	app.define(t, "order", fmt.Sprintf(`steps: [
  {id: a, job: flaky, retry: {max_attempts: 2, initial: 10ms}},
  {id: b, job: ship, with: hunter2},
  {id: c, call: ship},
  {id: d, job: exec, with: {argv: [%q, job, submit, ship]}}]`, orrery))

	python := exec.CommandContext(t.Context(), os.Getenv("ORRERY_TEST_PYTHON"), "testdata/tracing/client.py")
	python.Stderr = os.Stderr
	id := strings.TrimSpace(string(succeeds(python.Output())(t)))
	spans.waitForTree(t, id, "checkout(run order(step a(job flaky"+flakyAttempts+"), step b("+jobTree("ship")+"), step c(call ship(process ship)), "+
		"step d(job exec(attempt exec(process exec("+jobTree("ship")+")), queue default))))")
	t.Log(spans.tree(id))
}

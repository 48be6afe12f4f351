package server

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/processtest"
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
	grpcAddr, httpAddr, nodeAddr := processtest.FreeAddr(t), processtest.FreeAddr(t), processtest.FreeAddr(t)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://"+httpAddr)
	t.Setenv("ORRERY_ADDR", "http://"+nodeAddr)
	t.Setenv("COLLECTOR_CONFIG", fmt.Sprintf(collectorConfig, grpcAddr, httpAddr, spans.url))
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
		newTestCluster(t).eventually(addr+" accepts connections", func() (bool, string) {
			conn, err := net.Dial("tcp", addr)
			return err == nil && conn.Close() == nil, fmt.Sprint(err)
		})
	}
	start("node", os.Getenv("ORRERY_TEST_NODE_AGENT"))
	start(orrery, "agent", "--exec")
	startTracedApp(t, "http://"+nodeAddr, &spanReceiver{url: "http://" + httpAddr}).define(t, "order", fmt.Sprintf(`steps: [
  {id: a, job: flaky, retry: {max_attempts: 2, initial: 10ms}},
  {id: b, job: ship, with: hunter2},
  {id: c, call: ship},
  {id: d, job: exec, with: {argv: [%q, job, submit, ship]}}]`, orrery))

	python := exec.CommandContext(timeoutContext(t), os.Getenv("ORRERY_TEST_PYTHON"), "testdata/tracing/client.py")
	python.Stderr = os.Stderr
	id := strings.TrimSpace(string(succeeds(python.Output())(t)))
	spans.waitForTree(t, id, "checkout(run order(step a(job flaky"+flakyAttempts+"), step b("+jobTree("ship")+"), step c(call ship(process ship)), "+
		"step d(job exec(attempt exec(process exec("+jobTree("ship")+")), queue default))))")
	t.Log(spans.tree(id))
}

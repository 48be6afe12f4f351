package builtin

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// serveWithUploads serves a fake node that is ready and passes uploads to the upload function.
func serveWithUploads(t *testing.T, n *fakeNode, upload http.HandlerFunc) *httptest.Server {
	t.Helper()
	mux := http.NewServeMux()
	mux.Handle(wire.ConnectPath, n)
	mux.HandleFunc("/readyz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("PUT /v1/artifacts/", upload)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server
}

// startExecAgent starts an agent with one configured address, and waits for its hello.
func startExecAgent(t *testing.T, n *fakeNode, addr string) *agent.Agent {
	t.Helper()
	a, err := agent.New(agent.Config{Addrs: []string{addr}, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	RegisterExec(a, ExecConfig{})
	go func() { _ = a.Run(t.Context()) }()
	t.Cleanup(func() { _ = a.Close() })
	<-n.fromAgent
	return a
}

const payloadWithArtifact = `{"argv":["sh","-c","echo $ORRERY_ADDR | tee out"],"artifacts":["out"]}`

func TestExecUsesLearnedNodeAfterFailover(t *testing.T) {
	t.Parallel()
	survivor := newUnservedFakeNode(t)
	learned := serveWithUploads(t, survivor, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"digest":"stored"}`)
	})
	first := newUnservedFakeNode(t)
	first.welcome.NodeURLs = []string{learned.URL}
	configured := serveWithUploads(t, first, http.NotFound)
	startExecAgent(t, first, configured.URL)

	result := decodeResult[execResult](t, first.runJob("exec", `{"argv":["printenv","ORRERY_ADDR"]}`))
	if got := strings.TrimSpace(*result.Stdout); got != configured.URL {
		t.Errorf("got ORRERY_ADDR %s before the failover, want %s", got, configured.URL)
	}

	configured.Close()
	first.toAgent <- wire.Message{Bye: &wire.Bye{Reconnect: true}}
	<-survivor.fromAgent
	survivor.lastJobID = first.lastJobID

	result = decodeResult[execResult](t, survivor.runJob("exec", payloadWithArtifact, func(d *wire.Dispatch) { d.TimeoutMillis = 10_000 }))
	if got := strings.TrimSpace(*result.Stdout); got != learned.URL || result.Artifacts["out"] != "stored" {
		t.Errorf("got ORRERY_ADDR %s and the artifacts %v, want %s and a stored file", got, result.Artifacts, learned.URL)
	}
}

func TestExecReportsUploadThatShutdownInterrupts(t *testing.T) {
	t.Parallel()
	n := newUnservedFakeNode(t)
	uploading := make(chan struct{}, 100)
	server := serveWithUploads(t, n, func(w http.ResponseWriter, _ *http.Request) {
		uploading <- struct{}{}
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	a := startExecAgent(t, n, server.URL)

	n.dispatchJob("exec", payloadWithArtifact)
	<-uploading
	_ = a.Close()

	o := n.waitForOutcome(func(m wire.Message) {
		if m.Bye != nil {
			t.Fatal("the agent disconnected without a result")
		}
	})
	assertFailure(t, o, "upload_failed", "the command succeeded")
}

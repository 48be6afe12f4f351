package builtin

import (
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

func TestUpdate(t *testing.T) {
	t.Parallel()
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, sig := strings.CutSuffix(strings.TrimPrefix(r.URL.Path, "/"), ".sig")
		switch {
		case r.Referer() != "":
			t.Errorf("the redirect revealed %s", r.Referer())
		case name == "moved":
			http.Redirect(w, r, "/unsigned.sig", http.StatusFound)
		case sig && name == "forged":
			_, _ = w.Write(make([]byte, ed25519.SignatureSize))
		case sig && name != "unsigned":
			_, _ = w.Write(ed25519.Sign(private, []byte(name)))
		case sig:
			http.NotFound(w, r)
		default:
			_, _ = w.Write([]byte(name))
		}
	}))
	defer server.Close()
	path := filepath.Join(t.TempDir(), "orrery")
	for file, text := range map[string]string{path: "v1", path + ".refused": "v0", path + ".next": "stuck"} {
		if err := os.WriteFile(file, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	restarted := make(chan struct{}, 1)
	register := func(a *agent.Agent) {
		if err := RegisterUpdate(a, UpdateConfig{
			Key: public, Path: path, Restart: func() error { restarted <- struct{}{}; return nil },
			Log:   slog.New(slog.DiscardHandler),
			Allow: []string{strings.TrimPrefix(server.URL, "http://")},
			CheckDowngrade: func(_ context.Context, path string) error {
				if b, err := os.ReadFile(path); err != nil || string(b) != "v0.5" {
					return err
				}
				return errors.New("version 0.5 is older than 1")
			},
		}); err != nil {
			t.Fatal(err)
		}
	}
	n := startAgentWithHandlers(t, register)
	update := func(name string) jobOutcome { return n.runJob("agent.update", `{"url":"`+server.URL+`/`+name+`"}`) }
	assertFailure(t, update("stuck"), "update", "did not install")
	assertFailure(t, update("forged"), "signature", "does not match this agent's update key")
	assertFailure(t, update("unsigned"), "status", "404")
	assertFailure(t, update("moved?key=a secret"), "status", "404")
	assertFailure(t, update("v0"), "rolled_back", "did not connect to the cluster in time")
	assertFailure(t, n.runJob("agent.update", `{}`), "bad_payload", "the URL of the new version")
	assertFailure(t, n.runJob("agent.update", `{"url":"http://127.0.0.1:1/x"}`), "not_allowed", "public")
	if !decodeResult[updateResult](t, update("v1")).Running {
		t.Error("the running version was not reported as running")
	}
	if _, err := os.Stat(path + ".next"); err == nil || len(restarted) > 0 {
		t.Error("a version was installed unexpectedly")
	}
	assertFailure(t, update("v0.5"), "older", "is older than 1")
	if _, err := os.Stat(path + ".next"); err == nil || len(restarted) > 0 {
		t.Error("an older version was installed")
	}
	// Replacing the file does not change the version that is running.
	if err := os.WriteFile(path, []byte("v0.5"), 0o755); err != nil {
		t.Fatal(err)
	}
	if o := n.runJob("agent.update", `{"url":"`+server.URL+`/v0.5","allow_downgrade":true}`); o.Outcome != "snoozed" {
		t.Fatalf("the older version was not installed despite allow_downgrade: %s %+v", o.Outcome, o.Error)
	}
	<-restarted

	n = startAgentWithHandlers(t, register)
	staged := update("v2")
	if staged.Outcome != "snoozed" {
		t.Fatalf("got %s %+v, want snoozed", staged.Outcome, staged.Error)
	}
	<-restarted
	if b, err := os.ReadFile(path + ".next"); string(b) != "v2" {
		t.Errorf("got next version %q, error %v; want v2", b, err)
	}

	resume := func() jobOutcome {
		return startAgentWithHandlers(t, register).runJob("agent.update", `{"url":"`+server.URL+`/v2"}`, func(d *wire.Dispatch) {
			d.Checkpoint = []byte(staged.checkpoint)
		})
	}
	// The job tries again if the restart did not change the version.
	if err := os.Remove(path + ".next"); err != nil {
		t.Fatal(err)
	}
	if o := resume(); o.Outcome != "snoozed" {
		t.Fatalf("got %s %+v, want snoozed", o.Outcome, o.Error)
	}
	<-restarted

	// It fails if another update has replaced its version.
	if err := errors.Join(os.Remove(path+".next"), os.WriteFile(path, []byte("v3"), 0o755)); err != nil {
		t.Fatal(err)
	}
	assertFailure(t, resume(), "superseded", "another version")

	der, err := x509.MarshalPKIXPublicKey(public)
	if err != nil {
		t.Fatal(err)
	}
	if key, err := ParseUpdateKey(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})); err != nil || !key.Equal(public) {
		t.Errorf("got %x, %v", key, err)
	}
	if _, err := ParseUpdateKey([]byte("key")); err == nil {
		t.Error("ParseUpdateKey accepted input that is not PEM")
	}
}

func TestUpdateAbandonsStalledDownload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := nettest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			for range 4 {
				time.Sleep(30 * time.Second)
				_, _ = w.Write([]byte("x"))
				_ = http.NewResponseController(w).Flush()
			}
			<-r.Context().Done()
		}))
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		u, start := updateHandler{client: server.Client()}, time.Now()
		_, err := u.download(ctx, server.URL, maxBinaryBytes)
		if took := time.Since(start).Round(time.Second); err == nil || took != 3*time.Minute {
			t.Errorf("got %v after %s, want an error one minute after the last byte", err, took)
		}
	})
}

// pendingUpdate is an agent that has received an update while it runs a job and a call.
type pendingUpdate struct {
	node      *fakeNode
	finishJob chan struct{}
	restarted chan struct{}
	interrupt context.CancelFunc
	stopped   chan struct{}
}

func startPendingUpdate(t *testing.T) *pendingUpdate {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	releases := nettest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := []byte("v2")
		if strings.HasSuffix(r.URL.Path, ".sig") {
			body = ed25519.Sign(private, body)
		}
		_, _ = w.Write(body)
	}))

	n := newUnservedFakeNode(t)
	server := nettest.StartServer(t, n)
	log := slog.New(slog.DiscardHandler)
	a, err := agent.New(agent.Config{Addrs: []string{server.URL}, HTTP: server.Client(), Slots: 4, Log: log})
	if err != nil {
		t.Fatal(err)
	}

	ctx, interrupt := context.WithCancel(t.Context())
	p := &pendingUpdate{
		node:      n,
		finishJob: make(chan struct{}),
		restarted: make(chan struct{}, 1),
		interrupt: interrupt,
		stopped:   make(chan struct{}),
	}
	u := &updateHandler{agent: a, client: releases.Client(), cfg: UpdateConfig{
		Key:     public,
		Path:    filepath.Join(t.TempDir(), "orrery"),
		Restart: func() error { p.restarted <- struct{}{}; return nil },
		Log:     log,
	}}
	handle(a, "agent.update", u.run)
	handle(a, "hold", func(ctx context.Context, j *agent.RawJob, _ *struct{}) (any, error) {
		finish := p.finishJob
		if j.IsCall() {
			finish = nil
		}
		select {
		case <-finish:
			return "done", nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	})
	go func() {
		defer close(p.stopped)
		_ = a.Run(ctx)
	}()
	t.Cleanup(func() { _ = a.Close() })
	<-n.fromAgent

	n.dispatchJob("hold", `{}`)
	n.toAgent <- wire.Message{Call: &wire.Call{CallID: 1, Type: "hold", Payload: []byte(`{}`)}}
	o := n.runJob("agent.update", `{"url":"`+releases.URL+`/v2"}`, func(d *wire.Dispatch) { d.TimeoutMillis = 60_000 })
	if o.Outcome != "snoozed" {
		t.Fatalf("got %s %+v, want snoozed", o.Outcome, o.Error)
	}
	synctest.Wait()
	if a.Ready() {
		t.Error("the agent still accepts work")
	}
	return p
}

func TestUpdateWaitsForJobsButNotCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPendingUpdate(t)
		time.Sleep(3 * time.Hour)
		if len(p.restarted) > 0 {
			t.Fatal("the agent restarted while a job was running")
		}

		close(p.finishJob)
		if o := p.node.waitForOutcome(nil); o.Outcome != "completed" {
			t.Errorf("got %s %+v for the running job", o.Outcome, o.Error)
		}
		synctest.Wait()
		if len(p.restarted) == 0 {
			t.Error("the agent did not restart after its last job")
		}
	})
}

func TestStopOverridesPendingUpdate(t *testing.T) {
	for name, stop := range map[string]func(*pendingUpdate){
		"a signal": func(p *pendingUpdate) { p.interrupt() },
		"a node's request, after which the job finishes": func(p *pendingUpdate) {
			p.node.toAgent <- wire.Message{Drain: &wire.Drain{}}
			synctest.Wait()
			close(p.finishJob)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := startPendingUpdate(t)
				start := time.Now()
				stop(p)
				<-p.stopped
				synctest.Wait()

				if took := time.Since(start).Round(10 * time.Second); took != 30*time.Second || len(p.restarted) > 0 {
					t.Errorf("stopped after %s with %d restarts, want the drain timeout and no restart", took, len(p.restarted))
				}
			})
		})
	}
}

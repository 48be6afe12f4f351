package builtin

import (
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/nettest"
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
	restarts := 0
	n := startAgentWithHandlers(t, func(a *agent.Agent) {
		if err := RegisterUpdate(a, UpdateConfig{
			Key: public, Path: path, Restart: func() error { restarts++; return nil },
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
	})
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
	if _, err := os.Stat(path + ".next"); err == nil || restarts != 0 {
		t.Errorf("a version was installed unexpectedly (%d restarts)", restarts)
	}
	assertFailure(t, update("v0.5"), "older", "is older than 1")
	if _, err := os.Stat(path + ".next"); err == nil || restarts != 0 {
		t.Errorf("an older version was installed; %d restarts", restarts)
	}
	// Replacing the file does not change the version that is running.
	if err := os.WriteFile(path, []byte("v0.5"), 0o755); err != nil {
		t.Fatal(err)
	}
	if o := n.runJob("agent.update", `{"url":"`+server.URL+`/v0.5","allow_downgrade":true}`); o.Outcome != "snoozed" || restarts != 1 {
		t.Errorf("the older version was not installed despite allow_downgrade: %s %+v", o.Outcome, o.Error)
	}
	if err := os.WriteFile(path, []byte("v1"), 0o755); err != nil {
		t.Fatal(err)
	}
	if o := update("v1"); o.Outcome != "snoozed" {
		t.Errorf("got %s for the version that is about to be replaced, want snoozed", o.Outcome)
	}
	restarts = 0
	if o := update("v2"); o.Outcome != "snoozed" || restarts != 1 {
		t.Errorf("got %s %+v; %d restarts", o.Outcome, o.Error, restarts)
	}
	if b, err := os.ReadFile(path + ".next"); string(b) != "v2" {
		t.Errorf("got next version %q, error %v; want v2", b, err)
	}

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

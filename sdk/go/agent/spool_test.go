package agent

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// TestResultSpool simulates a connection that stays open but never acknowledges a result. A new
// agent that starts from a copy of the outbox directory must still have the result.
func TestResultSpool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, dir, after := newBlockingHandler(), t.TempDir(), t.TempDir()
		handle := func(a *Agent) { Handle(a, "hold", h.run) }
		c := startAgent(t, Config{ID: "a", Outbox: dir}, handle).acceptAndWelcome()
		c.send(dispatchMessage(1, 10, "hold"))
		h.releaseErrCh <- nil
		<-time.After(unackedSpoolDelay + 2*busyTickInterval)
		synctest.Wait()
		if err := os.CopyFS(after, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		_, hello := startAgent(t, Config{ID: "a", Outbox: after}, handle).nextConn()
		expectSliceEqual(t, "outbox", hello.UnackedResults, wire.AssignedAttempt{Job: 1, Fence: 10})
	})
}

func TestAgentStopsWhenItsOutboxIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "outbox")
		// The test must replace the directory after the agent has locked it. The agent takes the lock
		// before it connects, so do the replacement when its first request arrives.
		var once sync.Once
		node := nettest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			once.Do(func() {
				if err := errors.Join(os.Rename(dir, dir+".moved"), os.Mkdir(dir, 0o700)); err != nil {
					t.Error(err)
				}
			})
			w.WriteHeader(http.StatusServiceUnavailable)
		}))
		a, err := New(Config{Addrs: []string{node.URL}, HTTP: node.Client(), Log: slog.New(slog.DiscardHandler), ID: "a", Outbox: dir})
		if err != nil {
			t.Fatal(err)
		}
		Handle(a, "hold", newBlockingHandler().run)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := a.Run(ctx); err == nil || !strings.Contains(err.Error(), "the outbox can no longer store") {
			t.Errorf("Run returned %v, want an outbox error", err)
		}
	})
}

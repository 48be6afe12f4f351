package notify

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/internal/shared/nettest"
)

func TestHeartbeatRequiresCheckAndHidesURL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := nettest.New(1).Host("127.0.0.1")
		var requests atomic.Int64
		monitor := host.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			http.Error(w, "unknown check "+r.URL.Path, http.StatusNotFound)
		}))
		url, checkErr := monitor.URL+"/ToKeN0123456789", errors.New("no quorum")
		h := &Heartbeat{Sender: senderAllowing(t, "127.0.0.1"), URLFile: url, Check: func(context.Context, uint64) error { return checkErr }}
		h.Sender.network = host
		want := func(text string, count int64) {
			t.Helper()
			if err := h.send(t.Context(), 1); err == nil || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), "ToKeN") || requests.Load() != count {
				t.Errorf("got %v after %d requests, want %q after %d", err, requests.Load(), text, count)
			}
		}
		want("not the URL itself", 0)
		h.URLFile = filepath.Join(t.TempDir(), "url")
		os.WriteFile(h.URLFile, []byte("x"+url), 0o600)
		want("must be an https://", 0)
		os.WriteFile(h.URLFile, []byte(url+"\n"), 0o600)
		want("no quorum", 0)
		checkErr = nil
		want("unknown check", 1)
		h.Sender = senderAllowing(t)
		h.Sender.network = host
		want("--notify-allow", 1)
	})
}

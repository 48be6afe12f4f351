package cli

import (
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

func TestPodRebuildsOnlyIfNoPodHasData(t *testing.T) {
	for _, tt := range []struct{ name, pod, dir, peerView, want string }{
		{"later pod", "o-1", t.TempDir(), `{}`, "only the first pod"},
		{"restart", "o-0", filepath.Dir(t.TempDir()), `{}`, "is not empty"},
		{"one volume lost", "o-0", t.TempDir(), threeNodeClusterJSON, "already belongs to a cluster"},
		{"all volumes lost", "o-0", t.TempDir(), `{}`, "cannot read the backup"},
	} {
		f := newFixture(t)
		var requests atomic.Int32
		f.stubMux.HandleFunc("GET /v1/cluster", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if requests.Add(1) < 50 { // the peer is slow to start
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			io.WriteString(w, tt.peerView)
		})
		code, out, errs := f.runCLI("cluster", "rebuild-pod", tt.pod, tt.dir, "missing.db", "--peers", "127.0.0.1:7700")
		if !strings.Contains(out+errs, tt.want) || (code == 0) != strings.Contains(out, "skipped") {
			t.Errorf("%s: got exit code %d and output %s%s, want %q", tt.name, code, out, errs, tt.want)
		}
	}
}

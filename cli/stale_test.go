package cli

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

func TestPollsIgnoreStaleOutcomes(t *testing.T) {
	for _, tt := range []struct{ command, route, stale, current string }{
		{"run watch 1", "GET /v1/runs/1", `{"id":1,"state":"cancelled"}`, `{"id":1,"state":"completed"}`},
		{"agent drain --selector id=a --wait --dry-run=false", "GET /v1/agents", `{"agents":[]}`, `{"agents":[{"id":"a","status":"left"}]}`},
	} {
		f := newFixture(t)
		f.stubResponse("POST /v1/agents/drain", 200, `{"agents":["a"],"changed":1}`)
		var reads atomic.Int32
		f.stubMux.HandleFunc(tt.route, func(w http.ResponseWriter, _ *http.Request) {
			body := tt.current
			if reads.Add(1) == 1 {
				w.Header().Set("Orrery-Stale", "true")
				body = tt.stale
			}
			_, _ = io.WriteString(w, body)
		})
		code, _, errs := f.runCLI(strings.Fields(tt.command)...)
		if code != 0 || reads.Load() != 2 || !strings.Contains(errs, "may be stale") {
			t.Errorf("%s: got exit code %d and %q after %d reads, want success and a warning after 2", tt.command, code, errs, reads.Load())
		}
	}
}

package cli

import (
	"net/http"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/cli/internal/exit"
)

// runInterrupted runs a command line and simulates Ctrl-C when the command first sends a request
// that has no stubbed response.
func (f *stubNodeFixture) runInterrupted(args ...string) (code int, out, errs string) {
	f.t.Helper()
	f.stubMux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/logs") || r.URL.Path == "/v1/events" {
			w.Header().Set("Content-Type", "text/event-stream")
			w.WriteHeader(http.StatusOK)
			_ = http.NewResponseController(w).Flush()
		}
		f.interrupt()
		<-r.Context().Done()
	})
	return f.runCLI(args...)
}

// TestInterruptedCommands checks that blocking commands exit with exit.Interrupted, and that they
// print the ID of a job that was already submitted.
func TestInterruptedCommands(t *testing.T) {
	const pending = `{"id":7,"type":"echo","queue":"default","state":"pending","priority":4,"max_attempts":5,"created_at":"2027-01-31T08:00:00.000Z"}`
	const stillRunningText = "orrery: interrupted; job 7 was not cancelled\n" +
		"hint: wait for it with `orrery job wait 7`, or cancel it with `orrery job cancel 7`\n"
	for _, tt := range []struct {
		line string
		want string // expected stderr
	}{
		{"job submit echo --wait", stillRunningText},
		{"job submit echo --follow", stillRunningText},
		{"job submit echo --wait --json", stillRunningText},
		{"job wait 7", stillRunningText},
		{"job wait 7 --timeout 1h", stillRunningText},
		{"job logs 7 --follow", "orrery: interrupted\n"},
		{"run logs 7 --follow", "orrery: interrupted\n"},
		{"job ls", "orrery: interrupted\n"},
		{"schedule run s --wait", stillRunningText},
		{"events --follow", "orrery: interrupted\n"},
		{"events", "orrery: interrupted\n"},
		{"cluster verify", "orrery: interrupted\n"},
		{"cluster drain n", "orrery: interrupted\n"},
		{"cluster snapshot", "orrery: interrupted\n"},
	} {
		t.Run(tt.line, func(t *testing.T) {
			f := newFixture(t)
			f.stubMux.HandleFunc("POST /v1/jobs", func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("Prefer") != "" {
					f.interrupt()
					<-r.Context().Done() // block like a node that waits for the job to finish
				}
				w.WriteHeader(http.StatusCreated)
				_, _ = w.Write([]byte(pending))
			})
			f.stubResponse("POST /v1/schedules/s/run", 201, pending)
			if code, _, errs := f.runInterrupted(strings.Fields(tt.line)...); code != exit.Interrupted || errs != tt.want {
				t.Errorf("got exit code %d and stderr %q, want exit code 130 and an interrupt message", code, errs)
			}
		})
	}
	t.Run("before the node responds", func(t *testing.T) {
		f := newFixture(t)
		code, _, errs := f.runInterrupted("job", "submit", "echo", "--wait")
		if code != exit.Interrupted || !strings.Contains(errs, "the job may have been submitted") || !strings.Contains(errs, "orrery job ls --type echo") {
			t.Errorf("got exit code %d and stderr %q, want exit code 130 and an interrupt message", code, errs)
		}
	})
}

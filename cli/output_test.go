package cli

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/orrery-io/orrery/cli/internal/exit"
)

// diskFullWriter fails every write, like a full disk.
type diskFullWriter struct{}

func (diskFullWriter) Write([]byte) (int, error) { return 0, errors.New("no space left on device") }

// TestWriteErrorFailsCommand checks that a command fails if it cannot write its output. It also
// checks that such a write error stops a command that is streaming output.
func TestWriteErrorFailsCommand(t *testing.T) {
	f := newFixture(t)
	f.stubResponse("POST /v1/jobs", 201, completedJobJSON)
	f.stubResponse("GET /v1/jobs/7", 200, completedJobJSON)
	f.stubResponse("GET /v1/jobs", 200, `{"jobs":[`+completedJobJSON+`]}`)
	f.stubMux.HandleFunc("GET /v1/jobs/7/logs", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = io.WriteString(w, "event: log\ndata: {\"attempt\":1,\"fence\":9,\"seq\":1,\"text\":\"x\"}\n\n")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	f.stubMux.HandleFunc("GET /v1/events", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = io.WriteString(w, "id: 1.0\nevent: job.ready\ndata: {\"id\":\"1.0\",\"type\":\"job.ready\"}\n\n")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	for _, line := range []string{"--help", "help job", "job", "version", "job wait 7", "job show 7", "job ls", "job ls --json", "job logs 7 --follow", "job logs 7 -f --raw", "events --follow --after oldest", "events --follow --json --after oldest"} {
		code, errs := f.runWithStdout(diskFullWriter{}, strings.Fields(line)...)
		if code != exit.Failure || errs != "orrery: no space left on device\n" {
			t.Errorf("%s: got exit code %d and unexpected output %q", line, code, errs)
		}
	}
	// The error must state that the job was submitted, or the user would submit it again.
	f.stubResponse("POST /v1/schedules/s/run", 201, completedJobJSON)
	for _, line := range []string{"job submit echo", "job submit echo -q", "job submit echo --json", "job submit echo --wait --json", "schedule run s -q"} {
		code, errs := f.runWithStdout(diskFullWriter{}, strings.Fields(line)...)
		if code != exit.Failure || !strings.HasPrefix(errs, "orrery: job 7 was submitted, but its ID could not be printed: no space left on device\nhint: do not submit it again") {
			t.Errorf("%s: got exit code %d and unexpected output %q", line, code, errs)
		}
	}
}

func TestRetryNotice(t *testing.T) {
	t.Parallel()
	for problem, wantNotices := range map[string]int{"disk_low": 1, "quota_exceeded": 1, "overloaded": 0} {
		f := newFixture(t)
		var requests atomic.Int32
		f.stubMux.HandleFunc("POST /v1/jobs", func(w http.ResponseWriter, _ *http.Request) {
			if requests.Add(1) > 2 {
				w.Header().Set("Content-Type", "application/json")
				fmt.Fprint(w, `{"id":1,"state":"pending"}`)
				return
			}
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusTooManyRequests)
			fmt.Fprintf(w, `{"status":429,"code":%q,"detail":"no space"}`, problem)
		})
		code, _, stderr := f.runCLI("job", "submit", "mail")
		if code != 0 || strings.Count(stderr, "no space; retrying\n") != wantNotices {
			t.Errorf("%s: got exit code %d and %q, want 0 and %d notices", problem, code, stderr, wantNotices)
		}
	}
}

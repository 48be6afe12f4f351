package cli

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// failingWriter is a disk on which nothing more fits.
type failingWriter struct{}

func (failingWriter) Write([]byte) (int, error) { return 0, errors.New("no space left on device") }

// TestWriteErrorFailsCommand: what was asked for and could not be written is a failure, and ends what
// would go on for ever.
func TestWriteErrorFailsCommand(t *testing.T) {
	b := newFixture(t)
	b.respond("POST /v1/jobs", 201, completedJobJSON)
	b.respond("GET /v1/jobs/7", 200, completedJobJSON)
	b.respond("GET /v1/jobs", 200, `{"jobs":[`+completedJobJSON+`]}`)
	b.mux.HandleFunc("GET /v1/jobs/7/logs", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = io.WriteString(w, "event: log\ndata: {\"attempt\":1,\"fence\":9,\"seq\":1,\"text\":\"x\"}\n\n")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	b.mux.HandleFunc("GET /v1/events", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = io.WriteString(w, "id: 1.0\nevent: job.ready\ndata: {\"id\":\"1.0\",\"type\":\"job.ready\"}\n\n")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	for _, line := range []string{"--help", "help job", "job", "version", "job wait 7", "job show 7", "job ls", "job ls --json", "job logs 7 --follow", "job logs 7 -f --raw", "events --follow --after oldest", "events --follow --json --after oldest"} {
		var e bytes.Buffer
		code := Run(t.Context(), Env{In: b.in, Out: failingWriter{}, Err: &e, Getenv: func(k string) string { return b.env[k] }}, strings.Fields(line))
		if code != exitFailure || e.String() != "orrery: no space left on device\n" {
			t.Errorf("%s: exit code %d, %q", line, code, e.String())
		}
	}
	// Who doesn't learn that the job was recorded submits it again.
	b.respond("POST /v1/schedules/s/run", 201, completedJobJSON)
	for _, line := range []string{"job submit echo", "job submit echo -q", "job submit echo --json", "job submit echo --wait --json", "schedule run s -q"} {
		var e bytes.Buffer
		code := Run(t.Context(), Env{In: b.in, Out: failingWriter{}, Err: &e, Getenv: func(k string) string { return b.env[k] }}, strings.Fields(line))
		if code != exitFailure || !strings.HasPrefix(e.String(), "orrery: job 7 was submitted, but its id could not be written: no space left on device\nhint: don't submit it again") {
			t.Errorf("%s: exit code %d, %q", line, code, e.String())
		}
	}
}

func TestFormatAge(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	tests := []struct {
		ago  time.Duration
		want string
	}{
		{0, "0s"},
		{-time.Second, "0s"}, // a clock that is a little ahead
		{99 * time.Second, "99s"},
		{100 * time.Second, "1m"},
		{99 * time.Minute, "99m"},
		{100 * time.Minute, "1h"},
		{47 * time.Hour, "47h"},
		{48 * time.Hour, "2d"},
		{-5 * time.Minute, "in 5m"},
	}
	for _, tt := range tests {
		if got := formatAge(job.TimeOf(now.Add(-tt.ago)), now); got != tt.want {
			t.Errorf("%v ago: %q, want %q", tt.ago, got, tt.want)
		}
	}
	if got := formatAge(job.TimeOf(time.Date(2500, 1, 1, 0, 0, 0, 0, time.UTC)), now); got != "in 172745d" {
		t.Errorf("the year 2500: %q", got)
	}
	if got := formatAge(0, now); got != "" {
		t.Errorf("unset: %q", got)
	}
}

func TestFormatElapsed(t *testing.T) {
	for d, want := range map[time.Duration]string{
		-time.Second: "0ms", 12 * time.Millisecond: "12ms", 1234 * time.Millisecond: "1.2s", 92 * time.Second: "1m32s",
	} {
		if got := formatElapsed(d); got != want {
			t.Errorf("%v: %q, want %q", d, got, want)
		}
	}
}

func TestSanitize(t *testing.T) {
	for in, want := range map[string]string{
		"plain ä\n\tx":     "plain ä\n\tx",
		"\x1b[31mred\x07":  "·[31mred·",
		"a\rb":             "a·b",
		"\xff":             "·",
		"evil\u202egnp.js": "evil·gnp.js",
	} {
		if got := sanitize(in); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
}

func TestTable(t *testing.T) {
	var b bytes.Buffer
	tb := newTable(&b, "ID", "NAME", "NOTE")
	tb.addRow(1, "ä", "")
	tb.addRow(100, "longer name", "two\nlines\x1b")
	if err := tb.flush(); err != nil {
		t.Fatal(err)
	}
	want := "ID   NAME         NOTE\n1    ä            -\n100  longer name  two lines·\n"
	if b.String() != want {
		t.Errorf("got\n%s\nwant\n%s", b.String(), want)
	}
}

func TestTruncate(t *testing.T) {
	if got := truncate("a  b\nc", 10); got != "a b c" {
		t.Errorf("%q", got)
	}
	if got := truncate("äöüäöü", 4); got != "äöü…" {
		t.Errorf("%q", got)
	}
	if got := truncateLeft("a/b/c.go", 5); got != "…c.go" {
		t.Errorf("%q", got)
	}
	if got := truncateBytes("äö", 3); got != "ä" {
		t.Errorf("%q", got)
	}
}

func TestLocalURL(t *testing.T) {
	for in, want := range map[string]string{
		"127.0.0.1:7700": "http://127.0.0.1:7700",
		"[::]:80":        "http://127.0.0.1:80",
		"0.0.0.0:80":     "http://127.0.0.1:80",
		"[::1]:80":       "http://[::1]:80",
		":80":            "http://127.0.0.1:80",
	} {
		if got := "http://" + localAddr(in); got != want {
			t.Errorf("%s: %s, want %s", in, got, want)
		}
	}
}

// What a service has for its streams is a character device, and nobody sits there.
func TestIsTerminal(t *testing.T) {
	for _, name := range []string{"/dev/null", "/dev/zero", "/dev/full"} {
		f, err := os.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		if isTerminal(f) {
			t.Errorf("%s is taken for a terminal", name)
		}
		_ = f.Close()
	}
}

package cli

import (
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/cli/internal/exit"
)

func TestQueue(t *testing.T) {
	f := newFixture(t)
	f.stubResponse("GET /v1/queues", 200, `{"queues":[{"name":"mail","paused":true,"reason":"provider is down","backlog":2,"counts":{"pending":3,"running":1,"dispatched":1,"failed":2}}]}`)
	f.stubResponse("GET /v1/queues/mail", 200, `{"name":"mail"}`)
	f.stubResponse("POST /v1/queues/mail/pause", 200, `{"name":"mail"}`)
	code, out, _ := f.runCLI("queue", "ls")
	if rows := strings.Split(out, "\n"); code != 0 || strings.Join(strings.Fields(rows[1]), " ") != "mail 2 0 3 2 0 2 0 - 0 0 (provider is down) -" {
		t.Errorf("got exit code %d and unexpected output:\n%s", code, out)
	}
	if code, out, _ := f.runCLI("queue", "pause", "mail", "--reason", "x"); code != 0 || out != "queue mail is paused\n" {
		t.Errorf("got exit code %d and unexpected output:\n%s", code, out)
	}
}

func TestDeadPurge(t *testing.T) {
	tests := []struct {
		name  string
		args  []string
		in    string
		code  int
		out   string
		calls []string
	}{
		{"prompt confirmed", []string{"--type", "a"}, "y\n", 0, "2 dead letters permanently deleted\n", []string{`POST /v1/dead-letters/purge?dry_run=true {"filter":{"type":"a"}}`, `POST /v1/dead-letters/purge {"filter":{"type":"a"}}`}},
		{"prompt declined", []string{"--type", "a"}, "n\n", exit.Failure, "", []string{`POST /v1/dead-letters/purge?dry_run=true {"filter":{"type":"a"}}`}},
		{"no input at prompt", []string{"--all"}, "", exit.Failure, "", []string{`POST /v1/dead-letters/purge?dry_run=true {"filter":{}}`}},
		{"prompt skipped", []string{"--all", "--yes"}, "", 0, "2 dead letters permanently deleted\n", []string{`POST /v1/dead-letters/purge {"filter":{}}`}},
		{"by ID", []string{"7", "8"}, "", 0, "2 dead letters permanently deleted\n", []string{`POST /v1/dead-letters/purge {"ids":[7,8]}`}},
		{"some IDs are not dead letters", []string{"7", "8", "9"}, "", exit.Failure, "2 dead letters permanently deleted\n", []string{`POST /v1/dead-letters/purge {"ids":[7,8,9]}`, "GET /v1/jobs/7", "GET /v1/jobs/8", "GET /v1/jobs/9"}},
		{"dry run", []string{"--all", "--dry-run"}, "", 0, "2 dead letters would be permanently deleted\n", []string{`POST /v1/dead-letters/purge?dry_run=true {"filter":{}}`}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t)
			f.stdin = strings.NewReader(tt.in)
			f.stubMux.HandleFunc("POST /v1/dead-letters/purge", func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Query().Has("dry_run") {
					_, _ = io.WriteString(w, `{"matched":2,"changed":0}`)
					return
				}
				_, _ = io.WriteString(w, `{"matched":2,"changed":2}`)
			})
			code, out, errs := f.runCLI(append([]string{"dead", "purge"}, tt.args...)...)
			if code != tt.code || out != tt.out {
				t.Errorf("got exit code %d and unexpected output:\n%s%s", code, out, errs)
			}
			if strings.Join(f.requestLog, "\n") != strings.Join(tt.calls, "\n") {
				t.Errorf("unexpected requests:\n%s", strings.Join(f.requestLog, "\n"))
			}
		})
	}
}

func TestDeadPurgeWithoutTerminal(t *testing.T) {
	f := newFixture(t)
	f.stubResponse("POST /v1/dead-letters/purge", 200, `{"matched":2,"changed":0}`)
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	f.stdin = r
	if code, _, errs := f.runCLI("dead", "purge", "--all"); code != exit.Usage || !strings.Contains(errs, "use --yes to skip the prompt") {
		t.Errorf("got exit code %d and unexpected output:\n%s", code, errs)
	}
}

func TestDeadLs(t *testing.T) {
	f := newFixture(t)
	f.stubResponse("GET /v1/dead-letters", 200, `{"groups":[{"type":"fail","title":"fail","error_kind":"exit","message":"exit code 3","count":12}],"total":12,"jobs":[`+failedJobJSON+`]}`)
	code, out, _ := f.runCLI("dead", "ls", "--since", "1h")
	if code != 0 || !strings.Contains(out, "fail  exit   12 ") || !strings.Contains(out, "\n12 dead letters; most recent:\n") || !strings.Contains(out, "exit: exit code 3") {
		t.Errorf("got exit code %d and unexpected output:\n%s", code, out)
	}
	if !strings.HasPrefix(f.requestLog[0], "GET /v1/dead-letters?created_after=20") {
		t.Errorf("unexpected request: %s", f.requestLog[0])
	}
}

func TestAgentLs(t *testing.T) {
	f := newFixture(t)
	f.stubResponse("GET /v1/agents", 200, `{"agents":[{"id":"a1","name":"n","status":"ready","version":"v1.2.3","slots":4,"queues":["default"],"capabilities":[{"type":"echo"},{"type":"exec"}],`+
		`"load":{"assigned":3,"waiting":1,"credit":0,"backoff":{"reason":"lost","failures":3,"window":1}}},{"id":"a2","status":"lost","slots":2}]}`)
	code, out, _ := f.runCLI("agent", "ls")
	rows := strings.Split(out, "\n")
	if code != 0 || strings.Join(strings.Fields(rows[1]), " ") != "a1 n - ready, in backoff 2/4 +1 default echo,exec v1.2.3 -" || !strings.Contains(rows[2], "lost               -/2") {
		t.Errorf("got exit code %d and unexpected output:\n%s", code, out)
	}
}

// A Celery worker has a job type for every task in its application.
func TestAgentLsCountsManyTypes(t *testing.T) {
	f := newFixture(t)
	capabilities := strings.Repeat(`{"type":"shop.orders.tasks.send_confirmation"},`, 99) + `{"type":"celery.control"}`
	f.stubResponse("GET /v1/agents", 200, `{"agents":[{"id":"a1","status":"ready","capabilities":[`+capabilities+`]}]}`)

	code, out, _ := f.runCLI("agent", "ls")
	if code != 0 || !strings.Contains(out, " 100 types ") || strings.Contains(out, "shop.orders") {
		t.Errorf("got exit code %d and unexpected output:\n%s", code, out)
	}
}

func TestEvents(t *testing.T) {
	f := newFixture(t)
	f.stubResponse("GET /v1/events", 200, "event: job.failed\nid: 4.1\ndata: {\"id\":\"4.1\",\"time\":\"2027-01-31T08:00:00.000Z\",\"type\":\"job.failed\",\"job\":8,\"job_type\":\"fail\","+
		"\"queue\":\"q\",\"attempt\":1,\"agent\":\"a1\",\"detail\":\"no\"}\n\nevent: end\ndata: {}\n\n")
	code, out, errs := f.runCLI("events", "--type", "job.failed")
	if code != 0 || !strings.HasPrefix(out, "4.1 ") || !strings.HasSuffix(out, "job.failed         job 8 fail in q attempt 1 on a1: no\n") {
		t.Errorf("got exit code %d and unexpected output:\n%s%s", code, out, errs)
	}
	if want := "GET /v1/events?after=oldest&follow=false&types=job.failed"; f.requestLog[0] != want {
		t.Errorf("got request %s, want %s", f.requestLog[0], want)
	}
}

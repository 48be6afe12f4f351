package builtin

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// probeGaps calls probe every second, as an agent with waiting jobs does. It returns the seconds between
// the first eight requests, and the first error.
func (p *proberTest) probeGaps(t *testing.T) (gaps []int, problem string) {
	t.Helper()
	for last := time.Now(); len(gaps) < 7; time.Sleep(time.Second) {
		err := p.probe(t.Context())
		switch {
		case err == nil:
			t.Fatal("the endpoint is ready")
		case p.posts.Swap(0) == 0:
		case problem == "":
			problem = err.Error()
		default:
			gaps = append(gaps, int(time.Since(last).Seconds()))
			last = time.Now()
		}
	}
	return gaps, problem
}

func TestPushProbesUntilReady(t *testing.T) {
	t.Parallel()
	growing := []int{5, 20, 80, 320, 1280, 3600, 3600}
	steady := []int{1, 1, 1, 1, 1, 1, 1}
	for _, tt := range []struct {
		status     int
		body, want string
		gaps       []int
	}{
		{200, "", "200 OK; the endpoint must " + probeHint + "; the next probe is due at 2000-01-01T00:00:05Z", growing},
		{200, resultBody, "200 OK: " + resultBody, growing},
		{200, `{"Ready":true}`, `{"Ready":true}`, growing},
		{200, "<h1>Maintenance</h1>", "HTML page", growing},
		{202, "\n" + strings.Repeat("x", 200), "Accepted: " + strings.Repeat("x", 100) + "…;", growing},
		{204, "", "204", growing},
		{200, `{"ready":false,"error":"migrating"}`, "migrating", steady},
		{302, "", "final URL", steady},
		{422, `{"error":"bad token"}`, "bad token; exempt the route from CSRF", steady},
		{500, readyBody, "500 Internal Server Error;", steady},
		{502, "<h1>Bad Gateway</h1>", "502", steady},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &proberTest{}
			p.client = newFakePushClient(p.roundTrip)
			p.respond(tt.status, tt.body, 0)
			if gaps, problem := p.probeGaps(t); !slices.Equal(gaps, tt.gaps) || !strings.Contains(problem, tt.want) {
				t.Errorf("%+v: got the pauses %v and %q", tt, gaps, problem)
			}

			p.respond(200, `{"ready": true}`, 0)
			time.Sleep(maxProbePause)
			if err := p.probe(t.Context()); err != nil {
				t.Errorf("%+v: after the repair, got %v", tt, err)
			}

			p.respond(tt.status, tt.body, 0)
			if gaps, _ := p.probeGaps(t); !slices.Equal(gaps, steady) {
				t.Errorf("%+v: in a later outage, got the pauses %v", tt, gaps)
			}
		})
	}
}

// A route that ignores the body may still be working when its probe times out.
func TestPushPausesAfterSlowProbe(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := &proberTest{}
		p.client = newFakePushClient(p.roundTrip)
		p.respond(200, "", time.Hour)

		for start := time.Now(); time.Since(start) < time.Hour; time.Sleep(time.Second) {
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			_ = p.probe(ctx)
			cancel()
		}
		if got := p.posts.Load(); got != 6 {
			t.Errorf("got %d probes in an hour, want 6", got)
		}
	})
}

func TestPushSendsNoJobUntilReady(t *testing.T) {
	t.Parallel()
	n := startPush(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"result":"hunter4"}`)
	}, func(http.ResponseWriter, *http.Request) {
		t.Error("a job was sent")
	})
	if o := n.runJob("work", ""); o.Outcome != "not_ready" || !strings.Contains(o.Error.Message, `200 OK: {"result":"***"}`) {
		t.Errorf("got %s, %+v", o.Outcome, o.Error)
	}
}

package httpapi

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/token"
)

// startServer puts the API behind a real server.
func (p *testAPI) startServer() string {
	p.t.Helper()
	srv := httptest.NewServer(p)
	p.t.Cleanup(func() {
		p.Close()
		srv.Close()
	})
	return srv.URL
}

// sseEvent is one server-sent event.
type sseEvent struct{ id, name, data string }

// streamClient reads a stream.
type streamClient struct {
	t    testing.TB
	resp *http.Response
	r    *bufio.Reader
}

func openStreamClient(t testing.TB, target string, headers ...string) *streamClient {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, target, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	if resp.StatusCode != 200 {
		body, _ := io.ReadAll(resp.Body)
		t.Fatalf("%s: %s", resp.Status, body)
	}
	return &streamClient{t, resp, bufio.NewReader(resp.Body)}
}

// nextEvent returns the next event; false at the end of the stream.
func (c *streamClient) nextEvent() (ev sseEvent, ok bool) {
	c.t.Helper()
	for {
		line, err := c.r.ReadString('\n')
		if err != nil {
			return ev, false
		}
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		switch name {
		case "id":
			ev.id = value
		case "event":
			ev.name = value
		case "data":
			ev.data = value
		case "":
			if ev.data != "" {
				return ev, true
			}
			ev = sseEvent{}
		}
	}
}

func (c *streamClient) wantEvent(name string) sseEvent {
	c.t.Helper()
	ev, ok := c.nextEvent()
	if !ok || ev.name != name {
		c.t.Fatalf("got %+v, %v; want %s", ev, ok, name)
	}
	return ev
}

func TestEventsPage(t *testing.T) {
	t.Parallel()
	b := newTestAPI(t)
	id := b.submitJob()
	other := b.submitJob(func(s *job.Spec) { s.Queue, s.Type = "other", "mail" })
	b.finishJob(id, b.dispatchJob(id), job.Completed)
	types := func(target string) (got []string, next string) {
		t.Helper()
		var list api.EventList
		b.get(target).wantStatus(200).decode(&list)
		for _, e := range list.Events {
			got = append(got, e.Type.String())
		}
		return got, list.Next
	}
	all, next := types("/v1/events")
	if want := "job.submitted job.submitted agent.connected job.dispatched job.completed"; strings.Join(all, " ") != want {
		t.Errorf("got %q", all)
	}
	if got, again := types("/v1/events?after=" + next); len(got) != 0 || again != next {
		t.Errorf("after the last: %q, %q", got, again)
	}
	first, position := types("/v1/events?limit=2")
	rest, _ := types("/v1/events?after=" + position)
	if len(first) != 2 || len(rest) != 3 {
		t.Errorf("pages of %d and %d", len(first), len(rest))
	}
	for target, want := range map[string]int{
		"?types=job.submitted": 2, "?types=job.*": 4, "?types=agent.*,job.completed": 2, "?queue=other": 1, "?job_type=mail": 1,
		fmt.Sprintf("?job=%d", id): 3, fmt.Sprintf("?job=%d,%d", id, other): 4, "?after=latest": 0, "?after=oldest": 5, "?after=0": 5,
		"?kind=job": 4, "?kind=agent,queue": 1, "?kind=job&types=agent.*": 0, "?kind=job&types=job.submitted,agent.*": 2,
		fmt.Sprintf("?subject=%d", id): 3, "?subject=a1": 1, "?subject=nothing": 0, "?namespace=default": 5, "?namespace=other": 0,
	} {
		if got, _ := types("/v1/events" + target); len(got) != want {
			t.Errorf("%s: %q", target, got)
		}
	}
	if p := b.get("/v1/events?kind=jbo").wantProblem(400, "invalid_value"); !strings.Contains(p.Detail, `did you mean "job"`) {
		t.Errorf("got %+v", p)
	}
	// NDJSON and server-sent events, without following.
	r := b.get("/v1/events", "Accept", "application/x-ndjson").wantStatus(200)
	if lines := strings.Split(strings.TrimSpace(string(r.body)), "\n"); len(lines) != 5 || !json.Valid([]byte(lines[4])) {
		t.Errorf("NDJSON: %s", r.body)
	}
	r = b.get("/v1/events?follow=false&after=oldest", "Accept", "text/event-stream").wantStatus(200)
	if text := string(r.body); strings.Count(text, "data: ") != 6 || !strings.HasSuffix(text, "event: end\ndata: {\"next\":\""+next+"\"}\n\n") {
		t.Errorf("SSE: %s", text)
	}
	if r := b.sendRequest(http.MethodHead, "/v1/events", "", "Accept", "text/event-stream").wantStatus(200); len(r.body) != 0 {
		t.Errorf("HEAD answered with %s", r.body)
	}
	b.get("/v1/events", "Accept", "application/xml").wantProblem(406, "not_acceptable")
}

func TestEventsTrimmed(t *testing.T) {
	t.Parallel()
	b := newTestAPI(t)
	b.submitJob()
	index := uint64(b.dispatchJob(b.submitJob()))
	b.propose(&command.TrimFeed{ThroughIndex: index - 1})
	p := b.get("/v1/events?after=1.0").wantProblem(404, "events_trimmed")
	if p.Hint == "" {
		t.Errorf("%+v", p)
	}
	var list api.EventList
	b.get("/v1/events").wantStatus(200).decode(&list)
	if len(list.Events) != 1 {
		t.Errorf("%+v", list)
	}
	l := openStreamClient(t, b.startServer()+"/v1/events?after=1.0", "Accept", "text/event-stream")
	if ev := l.wantEvent("error"); !strings.Contains(ev.data, "events_trimmed") {
		t.Errorf("%+v", ev)
	}
}

func TestEventsFollowAndResume(t *testing.T) {
	t.Parallel()
	b := newTestAPI(t)
	b.submitJob() // before the stream: not shown
	url := b.startServer()
	l := openStreamClient(t, url+"/v1/events", "Accept", "text/event-stream")
	if got := l.resp.Header.Get("Content-Type"); got != "text/event-stream" {
		t.Errorf("Content-Type %q", got)
	}
	b.waitForLongRequests(1)
	id := b.submitJob()
	ev := l.wantEvent("job.submitted")
	var e job.Event
	if err := json.Unmarshal([]byte(ev.data), &e); err != nil || e.Job != id || e.ID.String() != ev.id {
		t.Errorf("%+v, %v", ev, err)
	}
	l.resp.Body.Close()
	// While nobody listens, things happen.
	fence := b.dispatchJob(id)
	b.finishJob(id, fence, job.Completed)
	l = openStreamClient(t, url+"/v1/events?after=latest&types=job.*", "Accept", "text/event-stream", "Last-Event-ID", ev.id)
	l.wantEvent("job.dispatched")
	l.wantEvent("job.completed")
	b.submitJob()
	l.wantEvent("job.submitted")
	// Closing the API ends the stream.
	b.Close()
	if ev, ok := l.nextEvent(); ok {
		t.Errorf("after Close: %+v", ev)
	}
}

func TestEventsFollowNDJSON(t *testing.T) {
	t.Parallel()
	b := newTestAPI(t)
	l := openStreamClient(t, b.startServer()+"/v1/events?follow=true&after=oldest", "Accept", "application/x-ndjson")
	b.submitJob()
	line, err := l.r.ReadString('\n')
	if err != nil || !strings.Contains(line, `"type":"job.submitted"`) {
		t.Errorf("%q, %v", line, err)
	}
}

func TestJobEvents(t *testing.T) {
	t.Parallel()
	b := newTestAPI(t)
	id := b.submitJob()
	b.submitJob()
	url := b.startServer()
	l := openStreamClient(t, fmt.Sprintf("%s/v1/jobs/%d/events", url, id), "Accept", "text/event-stream")
	first := l.wantEvent("job.submitted")
	fence := b.dispatchJob(id)
	l.wantEvent("job.dispatched")
	b.finishJob(id, fence, job.Completed)
	l.wantEvent("job.completed")
	if ev := l.wantEvent("end"); ev.data != fmt.Sprintf(`{"job":%d,"state":"completed"}`, id) {
		t.Errorf("%+v", ev)
	}
	if _, ok := l.nextEvent(); ok {
		t.Error("the stream goes on")
	}
	var list api.JobEvents
	b.get(fmt.Sprintf("/v1/jobs/%d/events", id)).wantStatus(200).decode(&list)
	if len(list.Events) != 3 {
		t.Errorf("%+v", list)
	}
	l = openStreamClient(t, fmt.Sprintf("%s/v1/jobs/%d/events", url, id), "Accept", "text/event-stream", "Last-Event-ID", first.id)
	l.wantEvent("job.dispatched")
	b.get("/v1/jobs/99/events").wantProblem(404, "job_not_found")
	b.get("/v1/jobs/99/events", "Accept", "text/event-stream").wantProblem(404, "job_not_found")
	b.get(fmt.Sprintf("/v1/jobs/%d/events", id), "Last-Event-ID", "x").wantProblem(400, "invalid_header")
	b.get("/v1/events", "Last-Event-ID", "x").wantProblem(400, "invalid_header")
}

// TestStreamsEndWithClient leaves nothing behind.
func TestStreamsEndWithClient(t *testing.T) {
	t.Parallel()
	b := newTestAPI(t)
	url := b.startServer()
	id := b.submitJob()
	for _, target := range []string{"/v1/events", fmt.Sprintf("/v1/jobs/%d/events", id), fmt.Sprintf("/v1/jobs/%d/logs", id)} {
		l := openStreamClient(t, url+target, "Accept", "text/event-stream")
		b.waitForLongRequests(1)
		l.resp.Body.Close()
		b.waitForNoLongRequests()
	}
	if n := b.backend.WatchedIDCount(); n != 0 {
		t.Errorf("%d jobs are still watched", n)
	}
}

// TestStreamsEndWhenTokenIsRevoked end with it, and with their client.
func TestStreamsEndWhenTokenIsRevoked(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "tokens")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	secret := strings.Repeat("s", 32)
	write(secret + "\n")
	tokens, err := token.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	b := newTestAPI(t, func(c *Config) { c.Tokens = tokens })
	url := b.startServer()
	l := openStreamClient(t, url+"/v1/events", "Accept", "text/event-stream", "Authorization", "Bearer "+secret)
	b.waitForLongRequests(1)
	l.resp.Body.Close()
	b.waitForNoLongRequests()

	l = openStreamClient(t, url+"/v1/events", "Accept", "text/event-stream", "Authorization", "Bearer "+secret)
	b.waitForLongRequests(1)
	write(strings.Repeat("o", 32) + "\n")
	if _, err := tokens.Reload(); err != nil {
		t.Fatal(err)
	}
	for ok := true; ok; {
		_, ok = l.nextEvent()
	}
	b.waitForNoLongRequests()
}

package featuretest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func makeLogLines(first int64, texts ...string) []job.LogLine {
	var out []job.LogLine
	for i, text := range texts {
		out = append(out, job.LogLine{Seq: first + int64(i), Time: 1_800_000_000_000, Level: "info", Text: text})
	}
	return out
}

func TestLogs(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		id := a.submitJob()
		target := fmt.Sprintf("/v1/jobs/%d/logs", id)
		var log api.JobLog
		a.get(target).wantStatus(200).decode(&log)
		if log.Attempt != 0 || log.Lines == nil || log.State != job.Pending {
			t.Errorf("%+v", log)
		}
		fence := a.dispatchJob(id)
		a.propose(&command.AppendLog{Job: id, Fence: fence, Lines: makeLogLines(1, "one", "two\nlines", "three", "four")})
		a.get(target).wantStatus(200).decode(&log)
		if len(log.Lines) != 4 || log.Lines[0].Text != "one" || log.Lines[3].Seq != 4 || log.Attempt != 1 || log.Lines[0].Attempt != 1 || log.Lines[0].Fence != fence {
			t.Errorf("%+v", log)
		}
		for query, want := range map[string]string{
			"?tail=2": "3,4", "?after=3": "4", "?limit=3": "1,2,3", "?after=1&limit=2": "2,3", "?attempt=1&after=9": "", "?tail=1&limit=5": "4",
		} {
			log = api.JobLog{}
			a.get(target + query).wantStatus(200).decode(&log)
			var got []string
			for _, l := range log.Lines {
				got = append(got, fmt.Sprint(l.Seq))
			}
			if strings.Join(got, ",") != want {
				t.Errorf("%s: got unexpected lines %q", query, got)
			}
		}
		a.get(target + "?limit=3").wantStatus(200).decode(&log)
		if log.NextCursor != "1.3" {
			t.Errorf("got next_cursor %q, want 1.3", log.NextCursor)
		}
		r := a.get(target, "Accept", "text/plain").wantStatus(200)
		if want := "2027-01-15T08:00:00.000Z info   two\\nlines\n"; !strings.Contains(string(r.body), want) || strings.Count(string(r.body), "\n") != 4 {
			t.Errorf("unexpected plain text log %q", r.body)
		}
		if r = a.get(target, "Accept", "application/x-ndjson").wantStatus(200); strings.Count(string(r.body), "\n") != 4 {
			t.Errorf("got NDJSON %q, want 4 lines", r.body)
		}
		for query, want := range map[string]string{"?before=4&tail=2": "2,3", "?before=2&tail=2": "1", "?before=3": "1,2", "?before=1": ""} {
			log = api.JobLog{}
			a.get(target + query).wantStatus(200).decode(&log)
			var got []string
			for _, l := range log.Lines {
				got = append(got, fmt.Sprint(l.Seq))
			}
			if strings.Join(got, ",") != want {
				t.Errorf("%s: got unexpected lines %q", query, got)
			}
		}
		a.get(target+"?attempt=2").wantProblem(404, "attempt_not_found")
		a.get("/v1/jobs/99/logs").wantProblem(404, "job_not_found")
		a.get("/v1/jobs/99/logs", "Accept", "text/event-stream").wantProblem(404, "job_not_found")
		a.get(target, "Last-Event-ID", "x", "Accept", "text/event-stream").wantProblem(400, "invalid_header")
		a.get(target+"?limit=3", "Accept", "text/event-stream").wantProblem(400, "invalid_value")
		a.get(target+"?before=3", "Accept", "text/event-stream").wantProblem(400, "invalid_value")
	})
}

func TestLogsReportGaps(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		id := a.submitJob()
		target := fmt.Sprintf("/v1/jobs/%d/logs", id)
		fence := a.dispatchJob(id)
		line := func(seq, cut int64) job.LogLine {
			return job.LogLine{Seq: seq, Time: 1_800_000_000_000, Level: "info", Text: "text", DroppedLines: cut, DroppedBytes: 10 * cut, Continued: seq == 1}
		}
		a.propose(&command.AppendLog{Job: id, Fence: fence, Lines: []job.LogLine{line(1, 0), line(5, 3), line(6, 0), line(9, 2)}})
		var log api.JobLog
		a.get(target).wantStatus(200).decode(&log)
		if g := log.Gap; g == nil || g.Lines != 5 || g.Bytes != 50 || g.After != 1 || log.Lines[1].DroppedLines != 3 || log.Lines[3].DroppedBytes != 20 || !log.Lines[0].Continued {
			t.Errorf("got log %+v with gap %+v, want 5 lines and 50 bytes missing", log, log.Gap)
		}
		log = api.JobLog{}
		a.get(target + "?tail=2").wantStatus(200).decode(&log)
		if g := log.Gap; g == nil || g.Lines != 2 || g.After != 6 || g.Attempt != 1 {
			t.Errorf("tail: got gap %+v, want 2 lines missing after line 6", log.Gap)
		}
		r := a.get(target, "Accept", "text/plain").wantStatus(200)
		if s := string(r.body); !strings.Contains(s, "text …\n… 3 lines (30 bytes) are missing here\n2027-") || strings.Count(s, "missing") != 2 {
			t.Errorf("got plain text %q, want two gap markers", s)
		}
		a.finishJob(id, fence, job.Completed)
		r = a.get(target, "Accept", "text/event-stream").wantStatus(200)
		if s := string(r.body); !strings.Contains(s, "event: gap\ndata: {\"attempt\":1,\"lines\":3,\"bytes\":30,\"after\":1}\n\nid: 1.5\nevent: log\n") || strings.Count(s, "event: gap") != 2 {
			t.Errorf("got stream %q, want two gap events", s)
		}
	})
}

// connectTestAgent runs the hub, connects to the API as agent a1 and sends the hello message.
func (p *testAPI) connectTestAgent(url string) *websocket.Conn {
	p.t.Helper()
	ctx, stop := context.WithCancel(context.WithoutCancel(p.t.Context()))
	done := make(chan error)
	go func() { done <- p.hub.Run(ctx) }()
	p.t.Cleanup(func() {
		stop()
		<-done
	})
	synctest.Wait() // the hub returns 503 until Run has started
	c, _, err := websocket.Dial(p.t.Context(), url+wire.ConnectPath, &websocket.DialOptions{HTTPClient: p.host.HTTPClient(), Subprotocols: []string{wire.SubprotocolJSON}})
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { _ = c.CloseNow() })
	p.sendAgentMessage(c, wire.Message{Hello: &wire.Hello{ProtocolVersion: wire.ProtocolVersion, ID: "a1", Slots: 4, Capabilities: []job.Capability{{Type: "echo"}}}})
	return c
}

func (p *testAPI) sendAgentMessage(c *websocket.Conn, m wire.Message) {
	p.t.Helper()
	data, err := json.Marshal([]wire.Message{m})
	if err != nil {
		p.t.Fatal(err)
	}
	if err := c.Write(p.t.Context(), websocket.MessageText, data); err != nil {
		p.t.Fatal(err)
	}
}

// dispatchToAgent delivers a dispatch as the leader would, and waits until the agent has received
// it.
func (p *testAPI) dispatchToAgent(c *websocket.Conn, session string, id job.ID, fence job.Fence) {
	p.t.Helper()
	p.hub.Deliver([]wire.Envelope{{Session: session, Node: "n1", Agent: "a1", Messages: []wire.Message{
		{Welcome: &wire.Welcome{LeaseMillis: 15000, LeaseMarginMillis: 3000, HeartbeatIntervalMillis: 5000}},
		{Dispatch: &wire.Dispatch{Job: id, Fence: fence, Type: "echo", Queue: "default", Attempt: 1}},
	}}})
	for {
		_, data, err := c.Read(p.t.Context())
		if err != nil {
			p.t.Fatal(err)
		}
		if strings.Contains(string(data), fmt.Sprintf(`"fence":%d`, fence)) {
			return
		}
	}
}

func TestLogsFollow(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newTestAPI(t, func(c *httpapi.Config) { c.Hub = nil })
		sessions := make(chan string, 10)
		a.hub = agentconn.New(agentconn.Config{NodeID: "n1", SendToLeader: func(envs []wire.Envelope) {
			if envs[0].OpenSessionHello != nil {
				sessions <- envs[0].Session
			}
		}})
		a.reconfigure(func(c *httpapi.Config) { c.Hub = localHub{a.hub} })
		url := a.startServer()
		c := a.connectTestAgent(url)
		id := a.submitJob()
		fence := a.dispatchJob(id)
		session := <-sessions
		a.dispatchToAgent(c, session, id, fence)
		a.propose(&command.AppendLog{Job: id, Fence: fence, Lines: makeLogLines(1, "kept")})
		target := fmt.Sprintf("%s/v1/jobs/%d/logs", url, id)
		client := a.openStream(target, "Accept", "text/event-stream")
		text := func(ev sseEvent) string {
			var line api.LogLine
			if err := json.Unmarshal([]byte(ev.data), &line); err != nil {
				t.Fatal(err)
			}
			return line.Text
		}
		if ev := client.wantEvent("log"); text(ev) != "kept" || ev.id != "1.1" {
			t.Errorf("%+v", ev)
		}
		logged := func(fence job.Fence, seq int64, text string) {
			a.sendAgentMessage(c, wire.Message{Log: &wire.Log{Job: id, Fence: fence, Lines: []wire.LogLine{{Seq: seq, UnixMillis: 1, Level: "info", Text: text}}}})
		}
		logged(fence, 2, "live")
		ev := client.wantEvent("log")
		if text(ev) != "live" || ev.id != "1.2" {
			t.Errorf("%+v", ev)
		}
		a.sendAgentMessage(c, wire.Message{Progress: &wire.Progress{Job: id, Fence: fence, Percent: 50}})
		if ev := client.wantEvent("progress"); !strings.Contains(ev.data, `"percent":50`) {
			t.Errorf("%+v", ev)
		}
		// Simulate the loss of line 3 from the live stream. The server holds back line 4 until line 3
		// has been stored, and then sends both in order.
		logged(fence, 4, "four")
		a.propose(&command.AppendLog{Job: id, Fence: fence, Lines: makeLogLines(2, "live", "three")})
		if ev := client.wantEvent("log"); text(ev) != "three" {
			t.Errorf("%+v", ev)
		}
		if ev := client.wantEvent("log"); text(ev) != "four" {
			t.Errorf("%+v", ev)
		}
		// The stream continues with the next attempt.
		a.propose(&command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeFailed, NextState: job.Pending, Error: &job.Failure{Kind: "error"}})
		second := a.dispatchJob(id)
		a.dispatchToAgent(c, session, id, second)
		logged(second, 1, "again")
		if ev := client.wantEvent("log"); text(ev) != "again" || ev.id != "2.1" {
			t.Errorf("%+v", ev)
		}
		a.propose(&command.AppendLog{Job: id, Fence: second, Lines: makeLogLines(1, "again", "last")})
		a.finishJob(id, second, job.Completed)
		if ev := client.wantEvent("log"); text(ev) != "last" {
			t.Errorf("%+v", ev)
		}
		if ev := client.wantEvent("end"); !strings.Contains(ev.data, `"state":"completed"`) {
			t.Errorf("%+v", ev)
		}
		if _, ok := client.nextEvent(); ok {
			t.Error("the stream did not end")
		}
		// A resumed stream repeats no lines. A plain text stream returns all lines of one attempt.
		client = a.openStream(target, "Accept", "text/event-stream", "Last-Event-ID", "1.2")
		var got []string
		for ev, ok := client.nextEvent(); ok; ev, ok = client.nextEvent() {
			got = append(got, ev.id+ev.name)
		}
		if want := "1.3log 2.1log 2.2log 2.2end"; strings.Join(got, " ") != want && strings.Join(got, " ") != "1.3log 2.1log 2.2log end" {
			t.Errorf("unexpected events after resuming: %q", got)
		}
		client = a.openStream(target+"?attempt=1&follow=true", "Accept", "text/plain")
		all, err := io.ReadAll(client.r)
		if err != nil || strings.Count(string(all), "\n") != 3 {
			t.Errorf("got %q, %v; want 3 lines", all, err)
		}
	})
}

func TestLogOfDurableJobSpansAttempts(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		id := a.submitJob()
		for i, texts := range [][]string{{"a", "b"}, {}, {"c", strings.Repeat("d", 9000)}, {"e"}, {}} {
			fence := a.dispatchJob(id)
			a.propose(&command.SaveStep{Job: id, Fence: fence, Name: fmt.Sprint("step ", i), Result: job.JSON("1")})
			a.propose(&command.AppendLog{Job: id, Fence: fence, Lines: makeLogLines(1, texts...)})
			a.propose(&command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeSnoozed, NextState: job.Scheduled})
			a.propose(&command.Promote{Job: id})
		}
		a.propose(&command.Cancel{Job: id})
		target := fmt.Sprintf("/v1/jobs/%d/logs?", id)
		for query, want := range map[string]string{
			"limit=9": "abcde", "limit=1": "abcde", "limit=2": "abcde", "attempt=3&limit=1": "cd",
			"tail=1": "e", "tail=2": "de", "tail=4&limit=3": "bcde", "tail=9": "abcde",
		} {
			var paged, followed strings.Builder
			for next := query; ; {
				var page api.JobLog
				a.get(target + next).wantStatus(200).decode(&page)
				for _, l := range page.Lines {
					paged.WriteByte(l.Text[0])
				}
				if page.NextCursor == "" {
					break
				}
				next = query + "&cursor=" + page.NextCursor
			}
			unlimited, _, _ := strings.Cut(query, "limit=")
			for line := range strings.Lines(string(a.get(target+"follow=true&"+unlimited, "Accept", "text/plain").wantStatus(200).body)) {
				followed.WriteByte(strings.Fields(line)[2][0])
			}
			if paged.String() != want || followed.String() != want {
				t.Errorf("%s: got %q in pages and %q in a stream, want %q", query, &paged, &followed, want)
			}
		}
		a.get(target + "cursor=x").wantStatus(400)
	})
}

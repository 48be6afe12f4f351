package agentconn

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/prometheus/client_golang/prometheus"
)

// newDetachedSession returns a session that has no socket, and its fake leader.
func newDetachedSession(f wire.Format) (*session, *fakeLeader) {
	l := newFakeLeader()
	h := New(Config{NodeID: "n1", SendToLeader: l.recordEnvelopes, Registerer: prometheus.NewRegistry()})
	return &session{hub: h, id: "s1", agentKey: "a1", wireFormat: f, announcedHello: newHello("a1"), sendQueue: sendQueue{writerActive: true}}, l
}

// takeMessageSummaries returns a one-line summary of each message that the leader has received, and
// clears the recorded envelopes.
func (l *fakeLeader) takeMessageSummaries() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []string
	for _, env := range l.envs {
		for _, m := range env.Messages {
			switch {
			case m.Log != nil:
				out = append(out, fmt.Sprintf("log %d of %d: %d lines", m.Log.Job, m.Log.Fence, len(m.Log.Lines)))
			case m.Progress != nil:
				out = append(out, fmt.Sprintf("progress %d of %d: %v", m.Progress.Job, m.Progress.Fence, m.Progress.Percent))
			default:
				out = append(out, m.Kind().String())
			}
		}
	}
	l.envs = nil
	return out
}

func logMessage(id job.ID, fence job.Fence, texts ...string) wire.Message {
	return logMessageFrom(id, fence, 1, texts...)
}

func logMessageFrom(id job.ID, fence job.Fence, first int, texts ...string) wire.Message {
	m := &wire.Log{Job: id, Fence: fence}
	for i, t := range texts {
		m.Lines = append(m.Lines, wire.LogLine{Seq: int64(first + i), UnixMillis: 1, Level: "info", Text: t})
	}
	return wire.Message{Log: m}
}

func progressMessage(id job.ID, fence job.Fence, percent float64) wire.Message {
	return wire.Message{Progress: &wire.Progress{Job: id, Fence: fence, Percent: percent}}
}

func resultMessage(id job.ID, fence job.Fence) wire.Message {
	return wire.Message{Result: &wire.Result{Job: id, Fence: fence, Outcome: "completed"}}
}

func TestLogBatching(t *testing.T) {
	t.Parallel()
	relay := func(t *testing.T, s *session, msgs ...wire.Message) {
		t.Helper()
		if r := s.handleMessages(t.Context(), msgs); r != nil {
			t.Fatal(r.reason)
		}
	}
	want := func(t *testing.T, when string, l *fakeLeader, want ...string) {
		t.Helper()
		if got := l.takeMessageSummaries(); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", when, got, want)
		}
	}

	runSynctestCase(t, "flushes_after_a_second", func(t *testing.T) {
		s, l := newDetachedSession(wire.Msgpack)
		for i := range 10 {
			relay(t, s, logMessageFrom(1, 2, i+1, "x"), progressMessage(1, 2, 5), logMessageFrom(3, 2, i+1, "y"))
		}
		relay(t, s, progressMessage(1, 2, 6))
		want(t, "immediately", l)
		time.Sleep(logFlushInterval)
		synctest.Wait()
		got := l.takeMessageSummaries()
		slices.Sort(got)
		if !slices.Equal(got, []string{"log 1 of 2: 10 lines", "log 3 of 2: 10 lines", "progress 1 of 2: 6"}) {
			t.Errorf("after a second: got %q, want one log batch per job and the latest progress", got)
		}
		time.Sleep(time.Minute)
		want(t, "later", l)
		if s.logFlushScheduled || s.logBuffers != nil || s.bufferedLogBytes != 0 {
			t.Error("the idle session still has a log timer or buffers")
		}
		relay(t, s, logMessage(1, 2, "z"))
		time.Sleep(logFlushInterval)
		synctest.Wait()
		want(t, "after being idle", l, "log 1 of 2: 1 lines")
	})

	runSynctestCase(t, "forwards_resent_lines_that_precede_the_buffer", func(t *testing.T) {
		s, l := newDetachedSession(wire.Msgpack)
		relay(t, s, logMessageFrom(1, 2, 3, "c"), logMessage(1, 2, "a", "b", "c"), resultMessage(1, 2))
		want(t, "after the result", l, "log 1 of 2: 3 lines", "result")
		if s.bufferedLogBytes != 0 {
			t.Errorf("got %d buffered bytes, want 0", s.bufferedLogBytes)
		}
	})

	runSynctestCase(t, "flushes_before_the_result", func(t *testing.T) {
		s, l := newDetachedSession(wire.Msgpack)
		relay(t, s, logMessage(1, 2, "a"), progressMessage(1, 2, 50), logMessage(9, 2, "other"))
		relay(t, s, logMessageFrom(1, 2, 2, "b"), resultMessage(7, 2), resultMessage(1, 2))
		want(t, "immediately", l, "result", "log 1 of 2: 2 lines", "progress 1 of 2: 50", "result")
		relay(t, s, wire.Message{Reject: &wire.Reject{Job: 9, Fence: 2}})
		want(t, "before the reject", l, "log 9 of 2: 1 lines", "reject")
		time.Sleep(time.Minute)
		want(t, "later", l)
	})

	runSynctestCase(t, "buffers_attempts_of_one_job_separately", func(t *testing.T) {
		s, l := newDetachedSession(wire.Msgpack)
		relay(t, s, logMessage(1, 2, "a"), logMessage(1, 3, "b", "c"))
		relay(t, s, resultMessage(1, 3))
		want(t, "immediately", l, "log 1 of 3: 2 lines", "result")
		time.Sleep(logFlushInterval)
		synctest.Wait()
		want(t, "after a second", l, "log 1 of 2: 1 lines")
	})

	runSynctestCase(t, "flushes_full_batches_immediately", func(t *testing.T) {
		s, l := newDetachedSession(wire.Msgpack)
		line := strings.Repeat("x", 1000-logLineOverheadBytes)
		relay(t, s, logMessage(1, 2, slices.Repeat([]string{line}, 70)...))
		want(t, "immediately", l, "log 1 of 2: 32 lines", "log 1 of 2: 32 lines")
		relay(t, s, resultMessage(1, 2))
		want(t, "before the result", l, "log 1 of 2: 6 lines", "result")
		relay(t, s, logMessage(1, 2, "small", strings.Repeat("x", maxLogLineBytes), "small"), resultMessage(1, 2))
		want(t, "a long line", l, "log 1 of 2: 1 lines", "log 1 of 2: 1 lines", "log 1 of 2: 1 lines", "result")
	})

	runSynctestCase(t, "keeps_head_and_tail_when_rate_limited", func(t *testing.T) {
		s, l := newDetachedSession(wire.Msgpack)
		var last int64
		arrived := func(when string, atMost int) {
			t.Helper()
			l.mu.Lock()
			defer l.mu.Unlock()
			size := 0
			for _, env := range l.envs {
				for _, m := range env.Messages {
					if m.Log == nil {
						continue
					}
					for _, line := range m.Log.Lines {
						if line.Seq != last+line.DroppedLinesBefore+1 {
							t.Errorf("%s: line %d follows line %d, but %d lines are reported as dropped", when, line.Seq, last, line.DroppedLinesBefore)
						}
						if missing := int64(1024 - logLineOverheadBytes); line.DroppedBytesBefore != missing*line.DroppedLinesBefore {
							t.Errorf("%s: %d dropped lines are reported with the wrong size, %d bytes", when, line.DroppedLinesBefore, line.DroppedBytesBefore)
						}
						last = line.Seq
						size += len(line.Text) + logLineOverheadBytes
					}
				}
			}
			l.envs = nil
			if size > atMost {
				t.Errorf("%s: forwarded %d bytes, which exceeds the rate limit", when, size)
			}
		}
		seq := int64(0)
		log := func(n int) wire.Message {
			m := &wire.Log{Job: 1, Fence: 2}
			for range n {
				seq++
				m.Lines = append(m.Lines, wire.LogLine{Seq: seq, Level: "info", Text: strings.Repeat("x", 1024-logLineOverheadBytes)})
			}
			return wire.Message{Log: m}
		}
		for range 50 {
			relay(t, s, log(100))
		}
		arrived("immediately", logBurstBytes)
		if last != logBurstBytes/1024 {
			t.Errorf("the initial burst ends at line %d, want it to fill logBurstBytes", last)
		}
		time.Sleep(logFlushInterval)
		synctest.Wait()
		arrived("after a second", throttledLogTailBytes)
		if last != seq {
			t.Errorf("got last line %d, want %d", last, seq)
		}
		relay(t, s, log(1000))
		relay(t, s, resultMessage(1, 2))
		arrived("with the result", logBytesPerInterval)
		if last != seq {
			t.Errorf("got last line %d, want %d", last, seq)
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		s.upstreamMu.Lock()
		defer s.upstreamMu.Unlock()
		if s.logFlushScheduled || s.logBuffers != nil || s.bufferedLogBytes != 0 {
			t.Error("the idle session still has a log timer or buffers")
		}
	})

	runSynctestCase(t, "deduplicates_buffered_lines", func(t *testing.T) {
		s, l := newDetachedSession(wire.Msgpack)
		relay(t, s, logMessage(1, 2, "a", "b"))
		relay(t, s, logMessage(1, 2, "a", "b", "c"))
		time.Sleep(logFlushInterval)
		synctest.Wait()
		want(t, "waiting", l, "log 1 of 2: 3 lines")
		relay(t, s, logMessage(1, 2, "a", "b", "c"), resultMessage(1, 2))
		want(t, "resent after the flush", l, "log 1 of 2: 3 lines", "result")
	})

	runSynctestCase(t, "is_bounded_over_all_attempts", func(t *testing.T) {
		s, l := newDetachedSession(wire.Msgpack)
		for i := range 100 {
			relay(t, s, logMessage(job.ID(i+1), 2, strings.Repeat("x", 20<<10)))
			if s.bufferedLogBytes > maxBufferedLogBytes {
				t.Fatalf("%d bytes are buffered, want at most maxBufferedLogBytes", s.bufferedLogBytes)
			}
		}
		if len(l.takeMessageSummaries()) == 0 {
			t.Error("no lines were forwarded to the leader")
		}
	})

	runSynctestCase(t, "flushes_before_the_session_closes", func(t *testing.T) {
		f := newHubFixture(t)
		a, _ := f.connect(t, wire.Msgpack, "a1")
		a.send(t, logMessage(1, 2, "last line"))
		a.send(t, wire.Message{Bye: &wire.Bye{}})
		f.leader.nextEnvelope(t) // bye
		if env := f.leader.nextEnvelope(t); len(env.Messages) != 1 || env.Messages[0].Log == nil {
			t.Errorf("got %s, want the buffered log line", formatAsJSON(env))
		}
		if env := f.leader.nextEnvelope(t); env.CloseSessionError == nil {
			t.Errorf("got %s, want CloseSessionError", formatAsJSON(env))
		}
	})
}

func TestLeaderChangeReannouncesSessions(t *testing.T) {
	t.Parallel()
	forEachFormat(t, func(t *testing.T, f wire.Format) {
		fixture := newHubFixture(t)
		a := fixture.dial(t, f)
		h := newHello("a1")
		h.AssignedAttempts = []wire.AssignedAttempt{{Job: 1, Fence: 2}, {Job: 2, Fence: 2, NotStarted: true}}
		h.UnackedResults = []wire.AssignedAttempt{{Job: 3, Fence: 2}}
		a.send(t, wire.Message{Hello: h})
		up := fixture.leader.waitSessionUp(t)
		send := func(msgs ...wire.Message) {
			t.Helper()
			a.send(t, msgs...)
			fixture.leader.nextEnvelope(t)
		}
		expect := func(when string, assigned, outbox []wire.AssignedAttempt) {
			t.Helper()
			fixture.hub.ReannounceSessions(t.Context())
			env := fixture.leader.waitSessionUp(t)
			if env.Session != up.Session {
				t.Errorf("%s: the session ID changed", when)
			}
			assertJSONEqual(t, when+": assigned", env.OpenSessionHello.AssignedAttempts, assigned)
			assertJSONEqual(t, when+": outbox", env.OpenSessionHello.UnackedResults, outbox)
		}
		expect("hello", h.AssignedAttempts, h.UnackedResults)

		send(
			wire.Message{Ack: &wire.Ack{Job: 4, Fence: 5}}, wire.Message{Ack: &wire.Ack{Job: 5, Fence: 5}}, wire.Message{Ack: &wire.Ack{Job: 6, Fence: 5}},
			wire.Message{Start: &wire.AttemptStarted{Job: 4, Fence: 5}}, wire.Message{Reject: &wire.Reject{Job: 5, Fence: 5}}, resultMessage(1, 2),
		)
		expect("acks, start, reject, result",
			[]wire.AssignedAttempt{{Job: 2, Fence: 2, NotStarted: true}, {Job: 4, Fence: 5}, {Job: 6, Fence: 5, NotStarted: true}},
			[]wire.AssignedAttempt{{Job: 1, Fence: 2}, {Job: 3, Fence: 2}})

		fixture.deliverToSession(up, wire.Message{ResultAck: &wire.ResultAck{Job: 1, Fence: 2, Accepted: true}})
		a.mustReadFrame(t)
		send(wire.Message{Heartbeat: &wire.Heartbeat{Seq: 1, AssignedAttempts: []wire.AssignedAttempt{{Job: 2, Fence: 2}, {Job: 3, Fence: 2}}}})
		expect("heartbeat and acknowledgement", []wire.AssignedAttempt{{Job: 2, Fence: 2}}, []wire.AssignedAttempt{{Job: 3, Fence: 2}})

		fixture.deliverToSession(up, wire.Message{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: 1, RevokedAttempts: []wire.AssignedAttempt{{Job: 3, Fence: 2}}}}, wire.Message{Cancel: &wire.Cancel{Job: 2, Fence: 2, Revoked: true}})
		a.mustReadFrame(t)
		expect("drops", nil, nil)

		send(wire.Message{Drain: &wire.Drain{}})
		fixture.hub.ReannounceSessions(t.Context())
		if env := fixture.leader.waitSessionUp(t); !env.OpenSessionHello.Draining {
			t.Error("the re-announced hello does not have Draining set")
		}
	})

	runSynctestCase(t, "skips_connections_without_a_hello", func(t *testing.T) {
		fixture := newHubFixture(t)
		fixture.dial(t, wire.JSON)
		synctest.Wait()
		fixture.hub.ReannounceSessions(t.Context())
		synctest.Wait()
		if got := fixture.leader.envs; len(got) != 0 {
			t.Errorf("got %s, want no envelopes", formatAsJSON(got))
		}
	})
}

func TestTooManyAttempts(t *testing.T) {
	t.Parallel()
	s, _ := newDetachedSession(wire.Msgpack)
	for i := range maxTrackedAttempts {
		s.trackAttempts([]wire.Message{{Ack: &wire.Ack{Job: job.ID(i + 1), Fence: 1}}})
	}
	if r := s.handleMessages(t.Context(), []wire.Message{{Ack: &wire.Ack{Job: maxTrackedAttempts + 1, Fence: 1}}}); r == nil || r.code != "too_many_attempts" {
		t.Errorf("got %v, want too_many_attempts", r)
	}
}

func TestMessageSanitizing(t *testing.T) {
	t.Parallel()
	big := `"` + strings.Repeat("x", job.MaxPayloadBytes) + `"`
	code := 3
	for _, tt := range []struct {
		name string
		in   wire.Result
		want wire.Result
	}{
		{
			"valid result is unchanged",
			wire.Result{Outcome: "completed", HandlerResult: job.HandlerResult{Result: job.JSON(`[1]`)}},
			wire.Result{Outcome: "completed", HandlerResult: job.HandlerResult{Result: job.JSON(`[1]`)}},
		},
		{
			"largest result is unchanged",
			wire.Result{Outcome: "completed", HandlerResult: job.HandlerResult{ResultBytes: make([]byte, job.MaxPayloadBytes)}},
			wire.Result{Outcome: "completed", HandlerResult: job.HandlerResult{ResultBytes: make([]byte, job.MaxPayloadBytes)}},
		},
		{
			"failure is unchanged",
			wire.Result{Outcome: "failed", Error: &wire.Failure{Kind: "exit", Message: "m", ExitCode: &code, RetryAfterMillis: 5}},
			wire.Result{Outcome: "failed", Error: &wire.Failure{Kind: "exit", Message: "m", ExitCode: &code, RetryAfterMillis: 5}},
		},
		{
			"oversized result is discarded",
			wire.Result{Outcome: "completed", HandlerResult: job.HandlerResult{Result: job.JSON(big)}},
			wire.Result{Outcome: "completed", HandlerResult: job.HandlerResult{ResultDiscarded: true, Warning: "the result is 1048578 bytes; the limit is 1048576"}},
		},
		{
			"invalid JSON is discarded",
			wire.Result{Outcome: "completed", HandlerResult: job.HandlerResult{Result: job.JSON(`{`)}},
			wire.Result{Outcome: "completed", HandlerResult: job.HandlerResult{ResultDiscarded: true, Warning: "the result is not valid UTF-8 JSON"}},
		},
		{
			"invalid UTF-8 is discarded",
			wire.Result{Outcome: "completed", HandlerResult: job.HandlerResult{Result: job.JSON("\"\xff\"")}},
			wire.Result{Outcome: "completed", HandlerResult: job.HandlerResult{ResultDiscarded: true, Warning: "the result is not valid UTF-8 JSON"}},
		},
		{
			"deep nesting is discarded",
			wire.Result{Outcome: "completed", HandlerResult: job.HandlerResult{Result: job.JSON(strings.Repeat("[", 65) + strings.Repeat("]", 65))}},
			wire.Result{Outcome: "completed", HandlerResult: job.HandlerResult{ResultDiscarded: true, Warning: "the result is nested more than 64 levels deep"}},
		},
		{
			"both result and result_bytes is discarded",
			wire.Result{Outcome: "completed", HandlerResult: job.HandlerResult{Result: job.JSON(`1`), ResultBytes: []byte{1}}},
			wire.Result{Outcome: "completed", HandlerResult: job.HandlerResult{ResultDiscarded: true, Warning: "the agent set both result and result_bytes; only one is allowed"}},
		},
		{
			"an unknown outcome fails",
			wire.Result{Outcome: "lost"},
			wire.Result{Outcome: "failed", Error: &wire.Failure{
				Kind: "result_invalid", Permanent: true,
				Message: `the agent reported the invalid outcome "lost"; it must be one of [completed failed timed_out cancelled snoozed suspended replay not_ready]`,
			}},
		},
		{
			"failure gets a default error",
			wire.Result{Outcome: "failed"},
			wire.Result{Outcome: "failed", Error: &wire.Failure{Kind: "error", Message: "the agent reported a failure without an error message"}},
		},
		{
			"error gets a default kind",
			wire.Result{Outcome: "timed_out", Error: &wire.Failure{RetryAfterMillis: -1}},
			wire.Result{Outcome: "timed_out", Error: &wire.Failure{Kind: "error"}},
		},
		{
			"long error message is truncated",
			wire.Result{Outcome: "failed", Error: &wire.Failure{Kind: "k", Message: strings.Repeat("m", maxErrorMessageBytes+7)}},
			wire.Result{Outcome: "failed", Error: &wire.Failure{Kind: "k", Message: strings.Repeat("m", maxErrorMessageBytes) + "… [7 bytes truncated]"}},
		},
		{
			"completed result loses its error",
			wire.Result{Outcome: "completed", Error: &wire.Failure{Kind: "k"}},
			wire.Result{Outcome: "completed"},
		},
	} {
		t.Run("result/"+strings.ReplaceAll(tt.name, " ", "_"), func(t *testing.T) {
			s, l := newDetachedSession(wire.Msgpack)
			tt.in.Job, tt.in.Fence, tt.want.Job, tt.want.Fence = 1, 2, 1, 2
			if r := s.handleMessages(t.Context(), []wire.Message{{Result: &tt.in}}); r != nil {
				t.Fatal(r.reason)
			}
			assertJSONEqual(t, "result", l.nextEnvelope(t).Messages[0].Result, tt.want)
		})
	}

	t.Run("lines_are_truncated", func(t *testing.T) {
		m := logMessage(1, 2, strings.Repeat("x", maxLogLineBytes+10), "a\xffb")
		m.Log.Lines[1].Level = "fatal"
		sanitizeLogLines(m.Log.Lines)
		if got := m.Log.Lines[0].Text; !strings.HasSuffix(got, "x… [10 bytes truncated]") || len(got) > maxLogLineBytes+30 {
			t.Errorf("got a line of %d bytes, want it truncated to the limit with a marker", len(got))
		}
		if got := m.Log.Lines[1]; got.Text != "a\uFFFDb" || got.Level != "info" {
			t.Errorf("got %s, want valid UTF-8 and level info", formatAsJSON(got))
		}
	})

	t.Run("progress_is_a_percentage", func(t *testing.T) {
		for in, want := range map[float64]float64{-1: 0, 50.5: 50.5, 101: 100, math.Inf(1): 100} {
			p := &wire.Progress{Percent: in, CurrentStep: -1, Message: strings.Repeat("x", 5000)}
			sanitizeProgress(p)
			if p.Percent != want || p.CurrentStep != 0 || len(p.Message) > 1100 {
				t.Errorf("percent %v: got %v, want clamped values and a truncated message", in, p)
			}
		}
		p := &wire.Progress{Percent: math.NaN()}
		if sanitizeProgress(p); p.Percent != 0 {
			t.Errorf("got percent %v for NaN, want 0", p.Percent)
		}
	})

	t.Run("gauges_are_numbers", func(t *testing.T) {
		h := &wire.Heartbeat{Gauges: map[string]float64{"cpu": 0.5, "nan": math.NaN(), "inf": math.Inf(-1), "a b": 1}}
		sanitizeGauges(h)
		assertJSONEqual(t, "gauges", h.Gauges, map[string]float64{"cpu": 0.5})
		for i := range maxGauges + 1 {
			h.Gauges[fmt.Sprint("g", i)] = 1
		}
		if sanitizeGauges(h); len(h.Gauges) != 0 {
			t.Errorf("got %d gauges, want 0 when the limit is exceeded", len(h.Gauges))
		}
	})
}

func TestLogSubscriber(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "receives_lines_and_progress_immediately", func(t *testing.T) {
		fixture := newHubFixture(t)
		a, env := fixture.connect(t, wire.JSON, "a1")
		fixture.assignAttempts(t, a, env, wire.AssignedAttempt{Job: 1, Fence: 2}, wire.AssignedAttempt{Job: 2, Fence: 2})
		f, other, same := fixture.hub.SubscribeLog(1), fixture.hub.SubscribeLog(2), fixture.hub.SubscribeLog(1)
		defer other.Close()
		defer same.Close()
		a.send(t, logMessage(1, 2, "a", "b"), progressMessage(1, 2, 50), logMessage(3, 2, "no subscriber"), logMessage(2, 2, "other"))
		assertJSONEqual(t, "lines", <-f.C, LogUpdate{Job: 1, Fence: 2, Lines: []job.LogLine{{Seq: 1, Time: 1, Level: "info", Text: "a"}, {Seq: 2, Time: 1, Level: "info", Text: "b"}}})
		assertJSONEqual(t, "progress", <-f.C, LogUpdate{Job: 1, Fence: 2, Progress: &job.Progress{Percent: 50}})
		assertJSONEqual(t, "the other job", (<-other.C).Lines[0].Text, "other")
		assertJSONEqual(t, "the second subscriber", len((<-same.C).Lines), 2)
		f.Close()
		f.Close()
		if _, ok := <-f.C; ok {
			t.Error("a closed subscriber received an update")
		}
		a.send(t, logMessage(1, 2, "c"))
		if u := <-same.C; u.Progress == nil {
			t.Errorf("got %s, want a progress update", formatAsJSON(u))
		}
		assertJSONEqual(t, "after the first subscriber closed", (<-same.C).Lines[0].Text, "c")
	})

	runSynctestCase(t, "ignores_unassigned_attempts", func(t *testing.T) {
		fixture := newHubFixture(t)
		a := fixture.dial(t, wire.JSON)
		h := newHello("a1")
		h.AssignedAttempts = []wire.AssignedAttempt{{Job: 1, Fence: 2}, {Job: 1, Fence: 3}}
		h.UnackedResults = []wire.AssignedAttempt{{Job: 1, Fence: 8}}
		a.send(t, wire.Message{Hello: h})
		env := fixture.leader.waitSessionUp(t)
		f := fixture.hub.SubscribeLog(1)
		defer f.Close()
		fixture.deliverToSession(env, wire.Message{Welcome: &wire.Welcome{LeaseMillis: 15000, LeaseMarginMillis: 3000, HeartbeatIntervalMillis: 5000, RevokedAttempts: []wire.AssignedAttempt{{Job: 1, Fence: 3}}}})
		a.mustReadFrame(t)
		a.send(
			t, logMessage(1, 3, "dropped"), progressMessage(1, 3, 3), logMessage(1, 4, "never dispatched"), progressMessage(1, 4, 4),
			wire.Message{Ack: &wire.Ack{Job: 1, Fence: 5}}, wire.Message{Start: &wire.AttemptStarted{Job: 1, Fence: 6}},
			wire.Message{Heartbeat: &wire.Heartbeat{Seq: 1, AssignedAttempts: []wire.AssignedAttempt{{Job: 1, Fence: 2}, {Job: 1, Fence: 7}}, UnackedResults: []wire.AssignedAttempt{{Job: 1, Fence: 9}}}},
		)
		a.send(t, logMessage(1, 8, "claimed"), logMessage(1, 9, "claimed"), logMessage(1, 5, "claimed"), logMessage(1, 6, "claimed"), progressMessage(1, 7, 7), logMessage(1, 2, "assigned"))
		assertJSONEqual(t, "shown", (<-f.C).Lines[0].Text, "assigned")
	})

	t.Run("counts_dropped_lines_when_slow", func(t *testing.T) {
		s, _ := newDetachedSession(wire.JSON)
		f := s.hub.SubscribeLog(1)
		const sent = logSubscriberQueueLen + 10
		for i := range sent {
			s.hub.publishLog(1, new(logMessage(1, 2, fmt.Sprint(i), "x")))
		}
		seen, dropped := 0, 0
		for range logSubscriberQueueLen {
			u := <-f.C
			seen += len(u.Lines)
			dropped += u.DroppedLines
		}
		if seen != 2*logSubscriberQueueLen || dropped != 20 {
			t.Errorf("got %d lines and %d dropped of %d, want 20 dropped and the rest received", seen, dropped, 2*sent)
		}
		s.hub.publishLog(1, new(logMessage(1, 2, "now")))
		assertJSONEqual(t, "afterwards", (<-f.C).DroppedLines, 0)
		f.Close()
		if s.hub.logSubscribers.count.Load() != 0 || len(s.hub.logSubscribers.byKey) != 0 {
			t.Error("the closed subscriber is still registered")
		}
	})

	t.Run("gets_large_logs_in_pieces", func(t *testing.T) {
		s, _ := newDetachedSession(wire.JSON)
		f := s.hub.SubscribeLog(1)
		defer f.Close()
		s.hub.publishLog(1, new(logMessage(1, 2, slices.Repeat([]string{strings.Repeat("x", 7<<10)}, 5)...)))
		for _, want := range []int{2, 2, 1} {
			assertJSONEqual(t, "lines", len((<-f.C).Lines), want)
		}
	})

	runSynctestCase(t, "is_closed_if_the_hub_has_stopped", func(t *testing.T) {
		fixture := newHubFixture(t)
		fixture.stopHub()
		<-fixture.hubStopped
		if _, ok := <-fixture.hub.SubscribeLog(1).C; ok {
			t.Error("a subscriber of a stopped hub received an update")
		}
	})
}

func TestQuietAnnouncementRepeatsLostMessages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fixture := newHubFixture(t)
		a, up := fixture.connect(t, wire.JSON, "a")
		time.Sleep(reportSettleTime)
		fixture.deliverToSession(up, wire.Message{Welcome: &wire.Welcome{LeaseMillis: 9}}, wire.Message{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: 1}})
		a.mustReadFrame(t)
		a.sendRaw(t, false, []byte(`[{"heartbeat": {"seq": 2, "gauges": {"cpu": 1}}}]`))
		lost := fixture.leader.nextEnvelope(t)
		fixture.hub.ReannounceSessions(t.Context())
		got := fixture.leader.nextEnvelope(t)
		assertJSONEqual(t, "messages", got.Messages, lost.Messages)
		assertJSONEqual(t, "resumption", got.Resumption, wire.Resumption{LeaseMillis: 9, Gauges: map[string]float64{"cpu": 1}})
	})
}

func TestAnnouncementsStartWithTheOldestLease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const lease = 10 * time.Second
		fixture := newHubFixture(t)
		var want []string
		for i := range announceGroupSize + 1 {
			a, up := fixture.connect(t, wire.JSON, fmt.Sprint("a", i))
			fixture.deliverToSession(up, wire.Message{Welcome: &wire.Welcome{LeaseMillis: lease.Milliseconds()}}, wire.Message{HeartbeatAck: &wire.HeartbeatAck{}})
			a.mustReadFrame(t)
			want = append(want, up.Agent)
			time.Sleep(time.Millisecond)
		}
		for _, pause := range []time.Duration{announcePause, 0} { // the second time, no lease can wait
			start := time.Now()
			go fixture.hub.ReannounceSessions(t.Context())
			for _, agent := range want {
				if got := fixture.leader.waitSessionUp(t).Agent; got != agent {
					t.Fatalf("announced %s, want %s", got, agent)
				}
			}
			if took := time.Since(start); took != pause {
				t.Errorf("the announcements took %s, want %s", took, pause)
			}
			time.Sleep(lease / 2)
		}
	})
}

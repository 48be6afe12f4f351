package agent

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// runAndCollectMessages runs one attempt with the given handler and returns the messages about it.
func runAndCollectMessages(t *testing.T, fn func(context.Context, *Job[job.JSON]) (int, error)) []wire.Message {
	t.Helper()
	n := startAgent(t, Config{}, func(a *Agent) { Handle(a, "t", fn) })
	c := n.acceptAndWelcome()
	c.send(dispatchMessage(1, 7, "t"))
	time.Sleep(time.Minute)
	var jobMessages []wire.Message
	for _, m := range c.takeMessages() {
		if m.Log != nil || m.Progress != nil || m.Result != nil {
			jobMessages = append(jobMessages, m)
			if m.Result != nil {
				break // the unacknowledged result is resent later
			}
		}
	}
	return jobMessages
}

func extractLogLines(msgs []wire.Message) []wire.LogLine {
	var lines []wire.LogLine
	for _, m := range msgs {
		if m.Log != nil {
			lines = append(lines, m.Log.Lines...)
		}
	}
	return lines
}

func TestLog(t *testing.T) {
	t.Run("lines have sequence numbers, levels and attributes, and precede the result", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			msgs := runAndCollectMessages(t, func(_ context.Context, j *Job[job.JSON]) (int, error) {
				j.Logf("hello %d", 1)
				log := j.Log().With("user", "Ann Lee").WithGroup("req")
				log.Warn("slow", "took", 3*time.Second, "size", 7, slog.Group("from", "host", "h"))
				time.Sleep(time.Second)
				log.Debug("two\nlines")
				log.Error("bad", "err", errors.New("broken"), "when", start)
				j.LogLine("stderr", "with an end\r\n")
				j.LogLine("stdout", "")
				return 0, nil
			})
			if msgs[len(msgs)-1].Result == nil {
				t.Errorf("the last message is not the result")
			}
			want := []struct{ level, text string }{
				{"info", "hello 1"},
				{"warn", `slow user="Ann Lee" req.took=3s req.size=7 req.from.host=h`},
				{"debug", "two"},
				{"debug", `lines user="Ann Lee"`},
				{"error", `bad user="Ann Lee" req.err=broken req.when=` + start.Format("2006-01-02T15:04:05.000Z07:00")},
				{"stderr", "with an end"},
				{"stdout", ""},
			}
			lines := extractLogLines(msgs)
			expectEqual(t, "lines", len(lines), len(want))
			for i, l := range lines {
				expectEqual(t, "seq", l.Seq, int64(i+1))
				expectEqual(t, "level", l.Level, want[i].level)
				expectEqual(t, "text", l.Text, want[i].text)
			}
			expectEqual(t, "time", lines[2].UnixMillis, start.Add(time.Second).UnixMilli())
		})
	})
	t.Run("a long line is split and invalid UTF-8 is replaced", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			long := "x" + strings.Repeat("é", 50_000) + strings.Repeat("€", 10_000)
			lines := extractLogLines(runAndCollectMessages(t, func(_ context.Context, j *Job[job.JSON]) (int, error) {
				j.LogLine("info", long)
				j.LogLine("info", "a\xffb")
				return 0, nil
			}))
			var joined strings.Builder
			last := len(lines) - 1
			for i, l := range lines[:last] {
				if len(l.Text) > maxLogLineBytes || !utf8.ValidString(l.Text) || l.Continued != (i < last-1) {
					t.Errorf("line %d: %d bytes, valid %v, more %v", i, len(l.Text), utf8.ValidString(l.Text), l.Continued)
				}
				joined.WriteString(l.Text)
			}
			expectEqual(t, "joined", joined.String() == long, true)
			expectEqual(t, "text", lines[last].Text, "a\uFFFDb")
		})
	})
	t.Run("a large log arrives complete, in frames of limited size", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			const count = 20_000
			msgs := runAndCollectMessages(t, func(_ context.Context, j *Job[job.JSON]) (int, error) {
				for range count {
					j.LogLine("stdout", strings.Repeat("x", 200))
				}
				return 0, nil
			})
			lines := extractLogLines(msgs)
			expectEqual(t, "lines", len(lines), count)
			expectEqual(t, "last sequence number", lines[count-1].Seq, count)
			for _, m := range msgs {
				if m.Log != nil && m.Log.Msgsize() > 2*wire.TargetFrameSize {
					t.Errorf("got a log message of %d bytes, want at most twice the target frame size", m.Log.Msgsize())
				}
			}
		})
	})
	t.Run("while disconnected, the first and last lines are kept and the gap is counted", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			const count = 10_000
			gone := make(chan bool)
			n := startAgent(t, Config{}, func(a *Agent) {
				Handle(a, "t", func(_ context.Context, j *Job[job.JSON]) (int, error) {
					j.Logf("first")
					<-gone
					for range count {
						j.LogLine("stdout", strings.Repeat("x", 200))
					}
					return 0, nil
				})
			})
			l := n.acceptAndWelcome()
			l.send(dispatchMessage(1, 7, "t"))
			l.takeMessages()
			l.closeNow()
			synctest.Wait()
			gone <- true
			l2 := n.acceptAndWelcome()
			msgs := l2.takeMessages()
			lines := extractLogLines(msgs)
			last, cut := int64(0), int64(0)
			for _, l := range lines {
				expectEqual(t, "seq", l.Seq, last+l.DroppedLinesBefore+1)
				if last, cut = l.Seq, cut+l.DroppedLinesBefore; l.DroppedLinesBefore > 0 {
					expectEqual(t, "dropped bytes", l.DroppedBytesBefore, 200*l.DroppedLinesBefore)
				}
			}
			expectEqual(t, "last sequence number", last, count+1)
			expectEqual(t, "kept plus dropped lines", int64(len(lines))+cut, count+1)
			if len(lines) < 1500 || cut == 0 {
				t.Errorf("kept %d lines, want at least 1500 with some dropped", len(lines))
			}
			if r := msgs[len(msgs)-1].Result; r == nil || r.LastLogSeq != count+1 {
				t.Errorf("want the last message to be a result with the last log sequence number, got %+v", r)
			}
			l2.send(wire.Message{ResultAck: &wire.ResultAck{Job: 1, Fence: 7, Accepted: true}})
			synctest.Wait()
		})
	})
	t.Run("lines are resent until they are acknowledged", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := startAgent(t, Config{}, func(a *Agent) {
				Handle(a, "t", func(ctx context.Context, j *Job[job.JSON]) (int, error) {
					for range 4 {
						j.Logf("line")
					}
					<-ctx.Done()
					j.Logf("last")
					return 0, nil
				})
			})
			numbers := func(l *fakeConn) (all []int64) {
				for _, line := range extractLogLines(l.takeMessages()) {
					all = append(all, line.Seq)
				}
				return all
			}
			want := func(when string, got []int64, want ...int64) {
				t.Helper()
				if !slices.Equal(got, want) {
					t.Errorf("%s: got lines %v, want %v", when, got, want)
				}
			}
			l := n.acceptAndWelcome()
			l.send(dispatchMessage(1, 7, "t"))
			want("initially", numbers(l), 1, 2, 3, 4)
			l.send(wire.Message{LogAck: &wire.LogAck{Job: 1, Fence: 7, AckedThroughSeq: 1}})
			want("acknowledged", numbers(l))
			l.send(wire.Message{LogAck: &wire.LogAck{Job: 1, Fence: 7, AckedThroughSeq: 1, Resend: true}})
			want("after a resend request", numbers(l), 2, 3, 4)
			l.send(wire.Message{Welcome: &wire.Welcome{SessionID: "s", LeaseMillis: 15000, LeaseMarginMillis: 3000, HeartbeatIntervalMillis: 5000}})
			want("after a leader change", numbers(l), 2, 3, 4)
			l.closeNow()
			l = n.acceptAndWelcome()
			want("in a new session", numbers(l), 2, 3, 4)
			l.send(wire.Message{LogAck: &wire.LogAck{Job: 1, Fence: 7, AckedThroughSeq: 3}})
			l.send(wire.Message{Cancel: &wire.Cancel{Job: 1, Fence: 7, Revoked: true}})
			// Check only the last two line numbers, because line 5 may arrive twice. The agent may
			// send it while the handler is still running, and then again with the other
			// unacknowledged lines when the handler returns.
			dropped := numbers(l)
			want("dropped", dropped[max(len(dropped)-2, 0):], 4, 5)
		})
	})
	t.Run("logs and progress are discarded after the handler returns", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			var late *Job[job.JSON]
			msgs := runAndCollectMessages(t, func(_ context.Context, j *Job[job.JSON]) (int, error) { late = j; return 0, nil })
			late.Logf("too late")
			late.Progress(1, "too late")
			expectEqual(t, "messages", len(msgs), 1)
			expectEqual(t, "kept", len(late.attempt.logBuffer.retainedLines), 0)
		})
	})
}

func TestProgress(t *testing.T) {
	t.Run("reports are throttled and the last one precedes the result", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			msgs := runAndCollectMessages(t, func(_ context.Context, j *Job[job.JSON]) (int, error) {
				for i := range 1000 {
					j.ProgressStep(i+1, 1000, "working")
					time.Sleep(time.Millisecond)
				}
				return 0, nil
			})
			if n := len(msgs); n < 5 || n > 15 {
				t.Errorf("got %d messages in one second, want 5 to 15", n)
			}
			last := msgs[len(msgs)-2].Progress
			if last == nil || last.CurrentStep != 1000 || last.TotalSteps != 1000 || last.Percent != 100 || last.Message != "working" {
				t.Errorf("got last progress %+v, want step 1000 of 1000", last)
			}
		})
	})
	t.Run("values are clamped and the message is truncated", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			msgs := runAndCollectMessages(t, func(_ context.Context, j *Job[job.JSON]) (int, error) {
				j.Progress(250, strings.Repeat("x", 5000))
				time.Sleep(time.Second)
				j.ProgressStep(-3, 0, "")
				return 0, nil
			})
			expectEqual(t, "percent", msgs[0].Progress.Percent, 100)
			if n := len(msgs[0].Progress.Message); n > maxProgressMessageBytes {
				t.Errorf("the progress message is too long: %d bytes", n)
			}
			expectEqual(t, "step", msgs[1].Progress.CurrentStep, 0)
		})
	})
}

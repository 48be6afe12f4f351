package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
)

// formatLogGaps writes a log as "1 2 +3 6": the numbers of the lines, and before them with a
// plus how many are said to be missing.
func formatLogGaps(rows []query.LogRow) string {
	var s strings.Builder
	for _, r := range rows {
		if r.DroppedLines > 0 {
			s.WriteString(fmt.Sprintf("+%d ", r.DroppedLines))
		}
		s.WriteString(fmt.Sprintf("%d ", r.Seq))
	}
	return s.String()
}

func TestLogGaps(t *testing.T) {
	t.Parallel()
	begin := func(t *testing.T) (b *harness, id job.ID, f job.Fence) {
		b = newHarness(t, Config{})
		id = b.mustApply(submitCommand(nil)).Job
		return b, id, b.dispatch(id)
	}
	cut := func(l []job.LogLine, n int64) []job.LogLine {
		l[0].DroppedLines, l[0].DroppedBytes = n, 10*n
		return l
	}
	want := func(t *testing.T, b *harness, id job.ID, want string) {
		t.Helper()
		if got := formatLogGaps(b.readJobLog(id, query.LogQuery{})); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	t.Run("what follows a gap that nobody explains is not stored", func(t *testing.T) {
		b, id, f := begin(t)
		for _, step := range []struct {
			lines []job.LogLine
			last  int64
		}{
			{logLines(1, 2, 10), 2},
			{logLines(4, 2, 10), 2},
			{cut(logLines(6, 1, 10), 2), 2},
			{logLines(3, 1, 10), 3},
			{logLines(3, 3, 10), 5},
		} {
			if r := b.mustApply(&command.AppendLog{Job: id, Fence: f, Lines: step.lines}); r.LastLogLineSeq != step.last {
				t.Errorf("after lines from %d the last one is %d, want %d", step.lines[0].Seq, r.LastLogLineSeq, step.last)
			}
		}
		want(t, b, id, "1 2 3 4 5 ")
	})
	t.Run("a gap that is explained is kept, as far as it is one", func(t *testing.T) {
		b, id, f := begin(t)
		b.mustApply(&command.AppendLog{Job: id, Fence: f, Lines: cut(logLines(3, 2, 10), 2)})
		b.mustApply(&command.AppendLog{Job: id, Fence: f, Lines: cut(logLines(10, 1, 10), 8)})
		want(t, b, id, "+2 3 4 +5 10 ")
		if rows := b.readJobLog(id, query.LogQuery{BeforeSeq: 10, TailLines: 1}); len(rows) != 1 || rows[0].Seq != 4 {
			t.Errorf("before the last line: %v", rows)
		}
		if rows := b.readJobLog(id, query.LogQuery{AfterSeq: 4}); rows[0].DroppedBytes != 50 {
			t.Errorf("%d bytes are said to be missing", rows[0].DroppedBytes)
		}
	})
	t.Run("gaps in what is left out of the middle are counted", func(t *testing.T) {
		b := newHarness(t, Config{})
		b.setSetting("attempt_log_size", 100<<10)
		id := b.mustApply(submitCommand(nil)).Job
		f := b.dispatch(id)
		const total = 3000
		for seq := 1; seq <= total; seq += 10 {
			b.mustApply(&command.AppendLog{Job: id, Fence: f, Lines: cut(logLines(seq+4, 6, 100), 4)})
		}
		last := int64(0)
		for _, r := range b.readJobLog(id, query.LogQuery{}) {
			if r.Seq != last+r.DroppedLines+1 {
				t.Fatalf("line %d after %d, cut %d", r.Seq, last, r.DroppedLines)
			}
			last = r.Seq
		}
		if last != total {
			t.Errorf("the last line is %d", last)
		}
	})
	t.Run("an end that did not come is stated", func(t *testing.T) {
		b, id, f := begin(t)
		b.mustApply(&command.AppendLog{Job: id, Fence: f, Lines: logLines(1, 2, 10)})
		b.finishAttempt(id, job.OutcomeFailed, job.Pending, func(c *command.Finish) { c.LastLogLineSeq = 5 })
		want(t, b, id, "1 2 +3 6 ")
		b.dispatch(id)
		b.finishAttempt(id, job.OutcomeCompleted, job.Completed, func(c *command.Finish) { c.LastLogLineSeq = 2 })
		b.reopen()
		want(t, b, id, "+2 3 ")
		if b.job(id).Attempts[1].HasLog != true {
			t.Error("the attempt is said to have no log")
		}
	})
	t.Run("lines of an attempt that has ended are taken for a minute, from its agent", func(t *testing.T) {
		b, id, f := begin(t)
		b.finishAttempt(id, job.OutcomeLost, job.Pending, nil)
		second := b.dispatch(id)
		late := func(agent string, from int) *command.AppendLog {
			return &command.AppendLog{Job: id, Fence: f, Agent: agent, Lines: logLines(from, 1, 10)}
		}
		b.mustReject(late("", 1), job.ErrStaleFence.Code)
		b.mustReject(late("agent-2", 1), job.ErrStaleFence.Code)
		b.mustApply(late("agent-1", 1))
		b.mustApply(&command.AppendLog{Job: id, Fence: second, Lines: logLines(1, 2, 10)})
		b.now += lateLogGraceMillis - 10
		b.mustApply(late("agent-1", 2))
		b.now += 10
		b.mustReject(late("agent-1", 3), job.ErrStaleFence.Code)
		if got := formatLogGaps(b.readJobLog(id, query.LogQuery{AttemptNumber: 1})); got != "1 2 " {
			t.Errorf("the first attempt has %q", got)
		}
		want(t, b, id, "1 2 ")
	})
}

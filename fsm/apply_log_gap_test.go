package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/query"
)

// formatLogGaps formats a log's sequence numbers as in "1 2 +3 6", where +3 means that three lines
// were dropped.
func formatLogGaps(rows []query.JobLogLine) string {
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
	begin := func(t *testing.T) (h *harness, id job.ID, f job.Fence) {
		h = newHarness(t, Config{})
		id = h.mustApply(submitCommand(nil)).Job
		return h, id, h.dispatch(id)
	}
	cut := func(l []job.LogLine, n int64) []job.LogLine {
		l[0].DroppedLines, l[0].DroppedBytes = n, 10*n
		return l
	}
	want := func(t *testing.T, h *harness, id job.ID, want string) {
		t.Helper()
		if got := formatLogGaps(h.readJobLog(id, query.LogQuery{})); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	t.Run("lines after an undeclared gap are not stored", func(t *testing.T) {
		h, id, f := begin(t)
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
			if r := h.mustApply(&command.AppendLog{Job: id, Fence: f, Lines: step.lines}); r.LastLogLineSeq != step.last {
				t.Errorf("after appending from line %d: got last line %d, want %d", step.lines[0].Seq, r.LastLogLineSeq, step.last)
			}
		}
		want(t, h, id, "1 2 3 4 5 ")
	})
	t.Run("a declared gap is recorded, excluding lines already stored", func(t *testing.T) {
		h, id, f := begin(t)
		h.mustApply(&command.AppendLog{Job: id, Fence: f, Lines: cut(logLines(3, 2, 10), 2)})
		h.mustApply(&command.AppendLog{Job: id, Fence: f, Lines: cut(logLines(10, 1, 10), 8)})
		want(t, h, id, "+2 3 4 +5 10 ")
		if rows := h.readJobLog(id, query.LogQuery{BeforeSeq: 10, TailLines: 1}); len(rows) != 1 || rows[0].Seq != 4 {
			t.Errorf("got %v before line 10, want line 4", rows)
		}
		if rows := h.readJobLog(id, query.LogQuery{AfterSeq: 4}); rows[0].DroppedBytes != 50 {
			t.Errorf("got %d dropped bytes, want 50", rows[0].DroppedBytes)
		}
	})
	t.Run("gaps within evicted lines are counted", func(t *testing.T) {
		h := newHarness(t, Config{})
		h.setSetting("attempt_log_size", 100<<10)
		id := h.mustApply(submitCommand(nil)).Job
		f := h.dispatch(id)
		const total = 3000
		for seq := 1; seq <= total; seq += 10 {
			h.mustApply(&command.AppendLog{Job: id, Fence: f, Lines: cut(logLines(seq+4, 6, 100), 4)})
		}
		last := int64(0)
		for _, r := range h.readJobLog(id, query.LogQuery{}) {
			if r.Seq != last+r.DroppedLines+1 {
				t.Fatalf("line %d follows line %d, which does not match %d dropped lines", r.Seq, last, r.DroppedLines)
			}
			last = r.Seq
		}
		if last != total {
			t.Errorf("got last line %d, want 3000", last)
		}
	})
	t.Run("missing final lines are reported as a gap", func(t *testing.T) {
		h, id, f := begin(t)
		h.mustApply(&command.AppendLog{Job: id, Fence: f, Lines: logLines(1, 2, 10)})
		h.finishAttempt(id, job.OutcomeFailed, job.Pending, func(c *command.FinishAttempt) { c.LastLogLineSeq = 5 })
		want(t, h, id, "1 2 +3 6 ")
		h.dispatch(id)
		h.finishAttempt(id, job.OutcomeCompleted, job.Completed, func(c *command.FinishAttempt) { c.LastLogLineSeq = 2 })
		h.reopen()
		want(t, h, id, "+2 3 ")
		if h.job(id).Attempts[1].HasLog != true {
			t.Error("HasLog is false, want true")
		}
	})
	t.Run("a finished attempt accepts lines from its agent for a minute", func(t *testing.T) {
		h, id, f := begin(t)
		h.finishAttempt(id, job.OutcomeLost, job.Pending, nil)
		second := h.dispatch(id)
		late := func(agent string, from int) *command.AppendLog {
			return &command.AppendLog{Job: id, Fence: f, Agent: agent, Lines: logLines(from, 1, 10)}
		}
		h.mustReject(late("", 1), job.ErrStaleFence.Code)
		h.mustReject(late("agent-2", 1), job.ErrStaleFence.Code)
		h.mustApply(late("agent-1", 1))
		h.mustApply(&command.AppendLog{Job: id, Fence: second, Lines: logLines(1, 2, 10)})
		h.now += jobs.LateLogGraceMillis - 10
		h.mustApply(late("agent-1", 2))
		h.now += 10
		h.mustReject(late("agent-1", 3), job.ErrStaleFence.Code)
		if got := formatLogGaps(h.readJobLog(id, query.LogQuery{AttemptNumber: 1})); got != "1 2 " {
			t.Errorf("got log %q for the first attempt, want lines 1 and 2", got)
		}
		want(t, h, id, "1 2 ")
	})
}

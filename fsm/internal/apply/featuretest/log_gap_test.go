package featuretest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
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
	begin := func(t *testing.T) (h *machinetest.Harness, id job.ID, f job.Fence) {
		h = machinetest.New(t, fsm.Config{})
		id = h.MustApply(machinetest.SubmitCommand(nil)).Job
		return h, id, h.Dispatch(id)
	}
	cut := func(l []job.LogLine, n int64) []job.LogLine {
		l[0].DroppedLines, l[0].DroppedBytes = n, 10*n
		return l
	}
	want := func(t *testing.T, h *machinetest.Harness, id job.ID, want string) {
		t.Helper()
		if got := formatLogGaps(h.ReadJobLog(id, query.LogQuery{})); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	t.Run("lines after an undeclared gap are not stored", func(t *testing.T) {
		h, id, f := begin(t)
		for _, step := range []struct {
			lines []job.LogLine
			last  int64
		}{
			{machinetest.LogLines(1, 2, 10), 2},
			{machinetest.LogLines(4, 2, 10), 2},
			{cut(machinetest.LogLines(6, 1, 10), 2), 2},
			{machinetest.LogLines(3, 1, 10), 3},
			{machinetest.LogLines(3, 3, 10), 5},
		} {
			if r := h.MustApply(&command.AppendLog{Job: id, Fence: f, Lines: step.lines}); r.LastLogLineSeq != step.last {
				t.Errorf("after appending from line %d: got last line %d, want %d", step.lines[0].Seq, r.LastLogLineSeq, step.last)
			}
		}
		want(t, h, id, "1 2 3 4 5 ")
	})
	t.Run("a declared gap is recorded, excluding lines already stored", func(t *testing.T) {
		h, id, f := begin(t)
		h.MustApply(&command.AppendLog{Job: id, Fence: f, Lines: cut(machinetest.LogLines(3, 2, 10), 2)})
		h.MustApply(&command.AppendLog{Job: id, Fence: f, Lines: cut(machinetest.LogLines(10, 1, 10), 8)})
		want(t, h, id, "+2 3 4 +5 10 ")
		if rows := h.ReadJobLog(id, query.LogQuery{BeforeSeq: 10, TailLines: 1}); len(rows) != 1 || rows[0].Seq != 4 {
			t.Errorf("got %v before line 10, want line 4", rows)
		}
		if rows := h.ReadJobLog(id, query.LogQuery{AfterSeq: 4}); rows[0].DroppedBytes != 50 {
			t.Errorf("got %d dropped bytes, want 50", rows[0].DroppedBytes)
		}
	})
	t.Run("gaps within evicted lines are counted", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		h.SetSetting("attempt_log_size", 100<<10)
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		f := h.Dispatch(id)
		const total = 3000
		for seq := 1; seq <= total; seq += 10 {
			h.MustApply(&command.AppendLog{Job: id, Fence: f, Lines: cut(machinetest.LogLines(seq+4, 6, 100), 4)})
		}
		last := int64(0)
		for _, r := range h.ReadJobLog(id, query.LogQuery{}) {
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
		h.MustApply(&command.AppendLog{Job: id, Fence: f, Lines: machinetest.LogLines(1, 2, 10)})
		h.FinishAttempt(id, job.OutcomeFailed, job.Pending, func(c *command.FinishAttempt) { c.LastLogLineSeq = 5 })
		want(t, h, id, "1 2 +3 6 ")
		h.Dispatch(id)
		h.FinishAttempt(id, job.OutcomeCompleted, job.Completed, func(c *command.FinishAttempt) { c.LastLogLineSeq = 2 })
		h.Reopen()
		want(t, h, id, "+2 3 ")
		if h.Job(id).Attempts[1].HasLog != true {
			t.Error("HasLog is false, want true")
		}
	})
	t.Run("a finished attempt accepts lines from its agent for a minute", func(t *testing.T) {
		h, id, f := begin(t)
		h.FinishAttempt(id, job.OutcomeLost, job.Pending, nil)
		second := h.Dispatch(id)
		late := func(agent string, from int) *command.AppendLog {
			return &command.AppendLog{Job: id, Fence: f, Agent: agent, Lines: machinetest.LogLines(from, 1, 10)}
		}
		h.MustReject(late("", 1), job.ErrStaleFence.Code)
		h.MustReject(late("agent-2", 1), job.ErrStaleFence.Code)
		h.MustApply(late("agent-1", 1))
		h.MustApply(&command.AppendLog{Job: id, Fence: second, Lines: machinetest.LogLines(1, 2, 10)})
		h.Now += jobs.LateLogGraceMillis - 10
		h.MustApply(late("agent-1", 2))
		h.Now += 10
		h.MustReject(late("agent-1", 3), job.ErrStaleFence.Code)
		if got := formatLogGaps(h.ReadJobLog(id, query.LogQuery{AttemptNumber: 1})); got != "1 2 " {
			t.Errorf("got log %q for the first attempt, want lines 1 and 2", got)
		}
		want(t, h, id, "1 2 ")
	})
}

package featuretest

import (
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/fsm/record"
)

func lineSeqs(rows []query.JobLogLine) []int64 {
	list := make([]int64, len(rows))
	for i := range rows {
		list[i] = rows[i].Seq
	}
	return list
}

func TestAttemptLog(t *testing.T) {
	t.Parallel()
	t.Run("lines are read in order before and after a flush", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		f := h.Dispatch(id)
		if rows := h.ReadJobLog(id, query.LogQuery{}); len(rows) != 0 {
			t.Errorf("got log %v before the first append, want no lines", rows)
		}
		rev := h.Job(id).Rev
		for i := range 10 {
			h.MustApply(&command.AppendLog{Job: id, Fence: f, Lines: machinetest.LogLines(i*10+1, 10, jobs.MaxInlineLogBytes/100)})
			if i == 4 {
				h.Reopen()
			}
		}
		if got := h.Job(id).Rev; got != rev {
			t.Errorf("log lines changed the revision from %d to %d", rev, got)
		}
		for range 2 {
			rows := h.ReadJobLog(id, query.LogQuery{})
			if len(rows) != 100 {
				t.Fatalf("got %d lines, want 100", len(rows))
			}
			for i, r := range rows {
				if r.Seq != int64(i+1) || r.DroppedLines != 0 || r.Attempt != 1 || r.Fence != f {
					t.Fatalf("wrong line at index %d: %+v", i, r)
				}
			}
			h.Reopen()
		}
		if head := logHead(h, id, f); len(head.Chunks) != 1 {
			t.Errorf("small appends created %d chunks, want 1", len(head.Chunks))
		}
	})
	t.Run("duplicate lines are ignored", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		f := h.Dispatch(id)
		h.MustApply(&command.AppendLog{Job: id, Fence: f, Lines: machinetest.LogLines(1, 5, 10)})
		h.MustApply(&command.AppendLog{Job: id, Fence: f, Lines: machinetest.LogLines(1, 5, 10)})
		h.MustApply(&command.AppendLog{Job: id, Fence: f, Lines: machinetest.LogLines(3, 5, 10)})
		h.MustApply(&command.AppendLog{Job: id, Fence: f, Lines: []job.LogLine{{Text: "without a number"}}})
		if got := fmt.Sprint(lineSeqs(h.ReadJobLog(id, query.LogQuery{}))); got != "[1 2 3 4 5 6 7 8]" {
			t.Errorf("got lines %v, want 1 through 8", got)
		}
	})
	t.Run("an oversized log drops its middle and reports the gap", func(t *testing.T) {
		const limit = 200 << 10
		h := machinetest.New(t, fsm.Config{})
		h.SetSetting("attempt_log_size", limit)
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		f := h.Dispatch(id)
		const total = 5000
		for i := 0; i < total; i += 100 {
			h.MustApply(&command.AppendLog{Job: id, Fence: f, Lines: machinetest.LogLines(i+1, 100, 100)})
			if i%1000 == 0 {
				h.Reopen()
			}
		}
		rows := h.ReadJobLog(id, query.LogQuery{})
		kept, gaps := int64(0), 0
		for i, r := range rows {
			kept += int64(len(r.Text)) + record.LogLineOverhead
			if r.DroppedLines == 0 {
				if i > 0 && r.Seq != rows[i-1].Seq+1 {
					t.Fatalf("unreported gap before line %d", r.Seq)
				}
				continue
			}
			gaps++
			if missing := r.Seq - rows[i-1].Seq - 1; r.DroppedLines != missing || r.DroppedBytes != 100*missing {
				t.Errorf("%d lines (%d bytes) are reported as dropped, but %d lines are missing", r.DroppedLines, r.DroppedBytes, missing)
			}
		}
		if gaps != 1 || rows[0].Seq != 1 || rows[len(rows)-1].Seq != total {
			t.Errorf("got %d gaps in lines %d to %d, want one gap with the first and last lines kept", gaps, rows[0].Seq, rows[len(rows)-1].Seq)
		}
		if kept > limit || kept < limit-2*jobs.MaxLogChunkBytes {
			t.Errorf("kept %d bytes, want just under the limit of %d", kept, limit)
		}
		h.Flush()
		var n int
		if err := h.Live().DB.ScanPool.QueryRowContext(t.Context(), "SELECT count(*) FROM log_chunks").Scan(&n); err != nil || n != len(logHead(h, id, f).Chunks) {
			t.Errorf("got %d stored chunks (error %v), but the log head lists %d", n, err, len(logHead(h, id, f).Chunks))
		}
	})
	t.Run("a line larger than half the size limit", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		h.SetSetting("attempt_log_size", 10<<10)
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		f := h.Dispatch(id)
		h.MustApply(&command.AppendLog{Job: id, Fence: f, Lines: machinetest.LogLines(1, 3, 6<<10)})
		rows := h.ReadJobLog(id, query.LogQuery{})
		if len(rows) != 1 || rows[0].Seq != 3 || rows[0].DroppedLines != 2 {
			t.Errorf("got lines %v with %d dropped, want [3] with 2 dropped", lineSeqs(rows), rows[0].DroppedLines)
		}
	})
	t.Run("each attempt has its own log", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		for i := range 3 {
			f := h.Dispatch(id)
			if i != 1 {
				h.MustApply(&command.AppendLog{Job: id, Fence: f, Lines: machinetest.LogLines(1, i+1, 20)})
			}
			h.FinishAttempt(id, job.OutcomeFailed, job.Pending, nil)
		}
		for _, tt := range []struct {
			name string
			q    query.LogQuery
			want string
		}{
			{"newest", query.LogQuery{}, "[1 2 3]"},
			{"first", query.LogQuery{AttemptNumber: 1}, "[1]"},
			{"attempt without a log", query.LogQuery{AttemptNumber: 2}, "[]"},
			{"unknown attempt", query.LogQuery{AttemptNumber: 9}, "[]"},
			{"all", query.LogQuery{AttemptNumber: -1}, "[1 1 2 3]"},
			{"after", query.LogQuery{AfterSeq: 2}, "[3]"},
			{"tail", query.LogQuery{TailLines: 2}, "[2 3]"},
			{"limit", query.LogQuery{Limit: 2}, "[1 2]"},
			{"tail and limit", query.LogQuery{TailLines: 2, Limit: 1}, "[2]"},
		} {
			if got := fmt.Sprint(lineSeqs(h.ReadJobLog(id, tt.q))); got != tt.want {
				t.Errorf("%s: got %v, want %s", tt.name, got, tt.want)
			}
		}
		if _, err := h.Machine.Query().JobLog(t.Context(), 77, query.LogQuery{}); err == nil {
			t.Error("JobLog returned no error for an unknown job")
		}
	})
}

func logHead(ha *machinetest.Harness, id job.ID, f job.Fence) *record.LogManifest {
	ha.T.Helper()
	h, err := ha.Live().Tables.LogHeads.Get(ha.T.Context(), record.AttemptKey{Job: id, Fence: f})
	if err != nil || h == nil {
		ha.T.Fatalf("got log head %v, %v; want a row", h, err)
	}
	return h
}

package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// storedLogSeqs returns the sequence numbers of the job's stored log lines.
func (h *harness) storedLogSeqs(id job.ID) (seqs []int64) {
	h.t.Helper()
	rows, err := h.machine.Query().JobLog(h.t.Context(), id, query.LogQuery{})
	if err != nil {
		h.t.Fatal(err)
	}
	for _, r := range rows {
		seqs = append(seqs, r.Seq)
	}
	return seqs
}

func newLogLinesMessage(d *wire.Dispatch, from, to int64) wire.Message {
	m := &wire.Log{Job: d.Job, Fence: d.Fence}
	for seq := from; seq <= to; seq++ {
		m.Lines = append(m.Lines, wire.LogLine{Seq: seq, UnixMillis: 1, Level: "info", Text: "text"})
	}
	return wire.Message{Log: m}
}

// takeLogAcks empties the inbox and returns its log acknowledgments.
func (f *fakeAgent) takeLogAcks() (acks []wire.LogAck) {
	for _, m := range f.takeInbox() {
		if m.LogAck != nil {
			acks = append(acks, *m.LogAck)
		}
	}
	return acks
}

func (f *fakeAgent) wantLogAcks(description string, want ...wire.LogAck) {
	f.harness.t.Helper()
	got := f.takeLogAcks()
	if len(got) != len(want) {
		f.harness.t.Errorf("%s: got acknowledgments %+v, want %+v", description, got, want)
		return
	}
	for i := range want {
		if got[i] != want[i] {
			f.harness.t.Errorf("%s: got acknowledgment %+v, want %+v", description, got[i], want[i])
		}
	}
}

func TestLogs(t *testing.T) {
	t.Parallel()
	t.Run("lines are acknowledged once they are committed", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			x.takeInbox()
			h.setProposeHook(func([]command.Item) error { return job.ErrNotLeader })
			x.sendMessages(newLogLinesMessage(d, 1, 3))
			x.wantLogAcks("before the commit")
			h.setProposeHook(nil)
			h.advanceClock(time.Second)
			x.wantLogAcks("recorded", wire.LogAck{Job: id, Fence: d.Fence, AckedThroughSeq: 3})
			if got := h.storedLogSeqs(id); len(got) != 3 {
				t.Errorf("got lines %v, want 3 lines", got)
			}
		})
	})

	t.Run("a gap triggers one resend request per interval", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			x.takeInbox()
			x.sendMessages(newLogLinesMessage(d, 3, 4))
			x.sendMessages(newLogLinesMessage(d, 5, 6))
			x.wantLogAcks("after a gap", wire.LogAck{Job: id, Fence: d.Fence, Resend: true})
			x.sendMessages(newLogLinesMessage(d, 1, 6))
			x.wantLogAcks("after all lines", wire.LogAck{Job: id, Fence: d.Fence, AckedThroughSeq: 6})
			if got := h.storedLogSeqs(id); len(got) != 6 {
				t.Errorf("got lines %v, want 6 lines", got)
			}
		})
	})

	t.Run("a result waits for earlier log lines", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			x.takeInbox()
			result := wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed", LastLogSeq: 2}}
			x.sendMessages(result)
			x.wantLogAcks("result without its lines", wire.LogAck{Job: id, Fence: d.Fence, Resend: true})
			h.wantJobState(id, job.Dispatched)
			x.sendMessages(newLogLinesMessage(d, 1, 2), result)
			h.wantJobState(id, job.Completed)
			x.wantLogAcks("result with its lines")
			if got := h.storedLogSeqs(id); len(got) != 2 {
				t.Errorf("got lines %v, want 2 lines", got)
			}
		})
	})

	t.Run("a result stops waiting after the maximum number of resend requests", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			for range maxLogResends {
				x.sendMessages(wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed", LastLogSeq: 2}})
				h.wantJobState(id, job.Dispatched)
			}
			x.sendMessages(wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed", LastLogSeq: 2}})
			h.wantJobState(id, job.Completed)
			rows, err := h.machine.Query().JobLog(t.Context(), id, query.LogQuery{})
			if err != nil || len(rows) != 1 || rows[0].DroppedLines != 2 {
				t.Errorf("JobLog() = %+v, %v; want one entry for 2 dropped lines", rows, err)
			}
		})
	})

	t.Run("a new leader continues after the last stored line", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			x.sendMessages(newLogLinesMessage(d, 1, 2))
			h.restartTerm()
			x.announceSession()
			x.takeInbox()
			x.sendMessages(newLogLinesMessage(d, 3, 4), wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed", LastLogSeq: 4}})
			h.wantJobState(id, job.Completed)
			if got := h.storedLogSeqs(id); len(got) != 4 {
				t.Errorf("got lines %v, want 4 lines", got)
			}
		})
	})

	t.Run("late lines are stored only if they come from the attempt's agent", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x, y := h.connectAgent("x", 1), h.connectAgent("y", 0)
			id := h.submitJob(model.Spec{MaxAttempts: 1})
			d := x.acceptOnlyDispatch()
			x.sendMessages(newLogLinesMessage(d, 1, 1))
			x.completeAttempt(d)
			y.takeInbox()
			x.takeInbox()
			y.sendMessages(newLogLinesMessage(d, 2, 2))
			y.wantLogAcks("lines from another agent", wire.LogAck{Job: id, Fence: d.Fence, AckedThroughSeq: 2})
			if got := h.storedLogSeqs(id); len(got) != 1 {
				t.Errorf("got lines %v, want none from the other agent", got)
			}
			x.sendMessages(newLogLinesMessage(d, 2, 3))
			x.wantLogAcks("late", wire.LogAck{Job: id, Fence: d.Fence, AckedThroughSeq: 3})
			if got := h.storedLogSeqs(id); len(got) != 3 {
				t.Errorf("got lines %v, want 3 lines", got)
			}
		})
	})
}

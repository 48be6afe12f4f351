package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/wire"
)

// logged returns the numbers of the kept lines.
func (b *harness) logged(id job.ID) (seqs []int64) {
	b.t.Helper()
	rows, err := b.machine.Query().JobLog(b.t.Context(), id, query.LogQuery{})
	if err != nil {
		b.t.Fatal(err)
	}
	for _, r := range rows {
		seqs = append(seqs, r.Seq)
	}
	return seqs
}

func logLines(d *wire.Dispatch, from, to int64) wire.Message {
	m := &wire.Log{Job: d.Job, Fence: d.Fence}
	for seq := from; seq <= to; seq++ {
		m.Lines = append(m.Lines, wire.LogLine{Seq: seq, Time: 1, Level: "info", Text: "text"})
	}
	return wire.Message{Log: m}
}

// logAcks returns the acknowledgements of lines that came since.
func (p *fakeAgent) logAcks() (acks []wire.LogAck) {
	for _, m := range p.takeInbox() {
		if m.LogAck != nil {
			acks = append(acks, *m.LogAck)
		}
	}
	return acks
}

func (p *fakeAgent) wantAcks(what string, want ...wire.LogAck) {
	p.b.t.Helper()
	got := p.logAcks()
	if len(got) != len(want) {
		p.b.t.Errorf("%s: %+v, want %+v", what, got, want)
		return
	}
	for i := range want {
		if got[i] != want[i] {
			p.b.t.Errorf("%s: %+v, want %+v", what, got[i], want[i])
		}
	}
}

func TestLogs(t *testing.T) {
	t.Parallel()
	t.Run("lines are acknowledged when they are recorded", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			x.takeInbox()
			b.setProposeHook(func([]command.Item) error { return job.ErrNotLeader })
			x.sendMessages(logLines(d, 1, 3))
			x.wantAcks("not recorded yet")
			b.setProposeHook(nil)
			b.advance(time.Second)
			x.wantAcks("recorded", wire.LogAck{Job: id, Fence: d.Fence, Seq: 3})
			if got := b.logged(id); len(got) != 3 {
				t.Errorf("lines %v", got)
			}
		})
	})

	t.Run("lines behind a gap are asked for again, at a pace", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			x.takeInbox()
			x.sendMessages(logLines(d, 3, 4))
			x.sendMessages(logLines(d, 5, 6))
			x.wantAcks("a gap", wire.LogAck{Job: id, Fence: d.Fence, Resend: true})
			x.sendMessages(logLines(d, 1, 6))
			x.wantAcks("all of them", wire.LogAck{Job: id, Fence: d.Fence, Seq: 6})
			if got := b.logged(id); len(got) != 6 {
				t.Errorf("lines %v", got)
			}
		})
	})

	t.Run("a result waits for the lines before it", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			x.takeInbox()
			result := wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed", LogSeq: 2}}
			x.sendMessages(result)
			x.wantAcks("without the lines", wire.LogAck{Job: id, Fence: d.Fence, Resend: true})
			b.wantState(id, job.Dispatched)
			x.sendMessages(logLines(d, 1, 2), result)
			b.wantState(id, job.Completed)
			x.wantAcks("the result's answer is enough")
			if got := b.logged(id); len(got) != 2 {
				t.Errorf("lines %v", got)
			}
		})
	})

	t.Run("a result does not wait for ever", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			for range maxLogResends {
				x.sendMessages(wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed", LogSeq: 2}})
				b.wantState(id, job.Dispatched)
			}
			x.sendMessages(wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed", LogSeq: 2}})
			b.wantState(id, job.Completed)
			rows, err := b.machine.Query().JobLog(t.Context(), id, query.LogQuery{})
			if err != nil || len(rows) != 1 || rows[0].DroppedLines != 2 {
				t.Errorf("the log has %+v, %v", rows, err)
			}
		})
	})

	t.Run("a new leader knows what is recorded", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			x.sendMessages(logLines(d, 1, 2))
			b.restartTerm()
			x.announce()
			x.takeInbox()
			x.sendMessages(logLines(d, 3, 4), wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed", LogSeq: 4}})
			b.wantState(id, job.Completed)
			if got := b.logged(id); len(got) != 4 {
				t.Errorf("lines %v", got)
			}
		})
	})

	t.Run("lines come late, and only of the agent's own", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x, y := b.agent("x", 1), b.agent("y", 0)
			id := b.submit(job.Spec{MaxAttempts: 1})
			d := x.acceptOne()
			x.sendMessages(logLines(d, 1, 1))
			x.complete(d)
			y.takeInbox()
			x.takeInbox()
			y.sendMessages(logLines(d, 2, 2))
			y.wantAcks("never recorded, so forgotten", wire.LogAck{Job: id, Fence: d.Fence, Seq: 2})
			if got := b.logged(id); len(got) != 1 {
				t.Errorf("lines of another agent: %v", got)
			}
			x.sendMessages(logLines(d, 2, 3))
			x.wantAcks("late", wire.LogAck{Job: id, Fence: d.Fence, Seq: 3})
			if got := b.logged(id); len(got) != 3 {
				t.Errorf("lines %v", got)
			}
		})
	})
}

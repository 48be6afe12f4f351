package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/wire"
)

// logged returns the numbers of the kept lines.
func (b *bundle) logged(id job.ID) (seqs []int64) {
	b.t.Helper()
	rows, err := b.machine.JobLog(b.t.Context(), id, fsm.LogQuery{})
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
func (p *player) logAcks() (acks []wire.LogAck) {
	for _, m := range p.got() {
		if m.LogAck != nil {
			acks = append(acks, *m.LogAck)
		}
	}
	return acks
}

func (p *player) wantAcks(what string, want ...wire.LogAck) {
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
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			d := x.take()
			x.got()
			b.refusing(func([]command.Item) error { return job.ErrNotLeader })
			x.say(logLines(d, 1, 3))
			x.wantAcks("not recorded yet")
			b.refusing(nil)
			b.pass(time.Second)
			x.wantAcks("recorded", wire.LogAck{Job: id, Fence: d.Fence, Seq: 3})
			if got := b.logged(id); len(got) != 3 {
				t.Errorf("lines %v", got)
			}
		})
	})

	t.Run("lines behind a gap are asked for again, at a pace", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			d := x.take()
			x.got()
			x.say(logLines(d, 3, 4))
			x.say(logLines(d, 5, 6))
			x.wantAcks("a gap", wire.LogAck{Job: id, Fence: d.Fence, Resend: true})
			x.say(logLines(d, 1, 6))
			x.wantAcks("all of them", wire.LogAck{Job: id, Fence: d.Fence, Seq: 6})
			if got := b.logged(id); len(got) != 6 {
				t.Errorf("lines %v", got)
			}
		})
	})

	t.Run("a result waits for the lines before it", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			d := x.take()
			x.got()
			result := wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed", LogSeq: 2}}
			x.say(result)
			x.wantAcks("without the lines", wire.LogAck{Job: id, Fence: d.Fence, Resend: true})
			b.is(id, job.Dispatched)
			x.say(logLines(d, 1, 2), result)
			b.is(id, job.Completed)
			x.wantAcks("the result's answer is enough")
			if got := b.logged(id); len(got) != 2 {
				t.Errorf("lines %v", got)
			}
		})
	})

	t.Run("a result does not wait for ever", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			d := x.take()
			for range maxResends {
				x.say(wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed", LogSeq: 2}})
				b.is(id, job.Dispatched)
			}
			x.say(wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed", LogSeq: 2}})
			b.is(id, job.Completed)
			rows, err := b.machine.JobLog(t.Context(), id, fsm.LogQuery{})
			if err != nil || len(rows) != 1 || rows[0].DroppedLines != 2 {
				t.Errorf("the log has %+v, %v", rows, err)
			}
		})
	})

	t.Run("a new leader knows what is recorded", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{})
			d := x.take()
			x.say(logLines(d, 1, 2))
			b.leadAgain()
			x.up()
			x.got()
			x.say(logLines(d, 3, 4), wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed", LogSeq: 4}})
			b.is(id, job.Completed)
			if got := b.logged(id); len(got) != 4 {
				t.Errorf("lines %v", got)
			}
		})
	})

	t.Run("lines come late, and only of the agent's own", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			x, y := b.agent("x", 1), b.agent("y", 0)
			id := b.submit(job.Spec{MaxAttempts: 1})
			d := x.take()
			x.say(logLines(d, 1, 1))
			x.complete(d)
			y.got()
			x.got()
			y.say(logLines(d, 2, 2))
			y.wantAcks("never recorded, so forgotten", wire.LogAck{Job: id, Fence: d.Fence, Seq: 2})
			if got := b.logged(id); len(got) != 1 {
				t.Errorf("lines of another agent: %v", got)
			}
			x.say(logLines(d, 2, 3))
			x.wantAcks("late", wire.LogAck{Job: id, Fence: d.Fence, Seq: 3})
			if got := b.logged(id); len(got) != 3 {
				t.Errorf("lines %v", got)
			}
		})
	})
}

package scheduler

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

// handleStep proposes the outcome of a durable step, or the start or end of a wait, and acknowledges
// it. A duplicate has no effect.
func (buf *reportProposer) handleStep(a *agent, m *wire.Step, fx *deferredEffects) {
	att := buf.attempts.findUnfinished(a, m.Job, m.Fence)
	if att == nil {
		return
	}
	if m.Wait == nil && buf.predatesRestore(m.Fence) {
		// The restore may have discarded steps that this attempt recorded earlier. Storing a later
		// step would leave a gap: a replay would repeat the earlier step, and skip this one, which
		// used the earlier step's first result. So let the attempt continue without storing the step.
		fx.sendToAgent(a, wire.Message{StepAck: m.Ack()})
		return
	}
	c := &command.SaveStep{Job: m.Job, Fence: m.Fence, Name: m.Name, Result: m.Result, RunTime: job.Duration(m.RunMillis), Handled: m.Handled}
	c.Error, _ = failureFromWire(m.Error)
	if m.Wait != nil {
		// Polling a wait does not write to the log. The exception is a poll that follows a proposal in
		// flight. That proposal could still consume a signal, so the poll must not overtake it.
		if ack, mayEnd := buf.storedWaitAck(m); ack != nil && !mayEnd && att.waitProposals == 0 {
			fx.sendToAgent(a, wire.Message{StepAck: ack})
			return
		}
		c.IsWait, c.Signal, c.Timeout = true, m.Wait.Signal, job.Duration(m.Wait.TimeoutMillis)
	}
	size := c.Msgsize()
	if !buf.fits(size) {
		return
	}
	buf.usedBytes += size
	if c.IsWait {
		att.waitProposals++
	}
	seq := m.Seq
	fx.queueProposal(c, func(r command.Result, err error, fx *deferredEffects) {
		buf.usedBytes -= size
		if c.IsWait {
			att.waitProposals--
		}
		ack := &wire.StepAck{Job: c.Job, Fence: c.Fence, Name: c.Name, Seq: seq}
		switch {
		case err != nil:
			return
		case r.Err != nil:
			ack.Reject(r.Err)
		case c.IsWait || c.Error != nil: // a failure can cancel a wait, unless that wait has already ended
			ack, _ = buf.storedWaitAck(&wire.Step{Job: c.Job, Fence: c.Fence, Name: c.Name, Seq: seq, Wait: &wire.StepWait{Signal: c.Signal}})
		}
		if ack != nil {
			fx.sendToAgent(a, wire.Message{StepAck: ack})
		}
	})
}

// storedWaitAck describes the stored state of the wait m. It returns nil if the wait is not stored.
// mayEnd is set if the wait is pending, and proposing m could change that.
func (buf *reportProposer) storedWaitAck(m *wire.Step) (ack *wire.StepAck, mayEnd bool) {
	row, err := buf.store.Job(context.Background(), m.Job) // an active job is usually cached, so this rarely reads from disk
	if err != nil || row.Steps == nil || !row.State.Active() {
		return nil, false
	}
	ack = m.Ack()
	w, isPending := row.Steps.PendingWait(m.Name)
	if !isPending {
		done, _ := buf.store.JobStep(context.Background(), row, m.Name)
		if done == nil || done.Children != nil {
			return nil, false
		}
		ack.Result, ack.Error = done.Result, wire.FailureOf(done.Error)
		return ack, done.Signal != m.Wait.Signal // the state machine rejects a step that has changed
	}
	now := buf.store.Now()
	ack.Pending = true
	if buf.predatesRestore(m.Fence) && model.SignalForWait(row.Steps, w, now) >= 0 {
		// An attempt that started before a restore receives no signals, so this wait cannot end until
		// the job is suspended. Omit the deadline, because agents do not suspend a wait that ends soon.
		return ack, w.Signal != m.Wait.Signal
	}
	if w.Until != 0 {
		ack.RemainingMillis = max(1, int64(w.Until.Sub(now)))
	}
	return ack, w.Signal != m.Wait.Signal || model.IsWaitOver(row.Steps, w, now)
}

// handleChildrenChanged watches a job's child steps for timeouts and cancellations. It also tells a running
// attempt that a step has ended, so that a parent whose children are quick is not suspended.
func (t *leaderTerm) handleChildrenChanged(e *model.Event, fx *deferredEffects) {
	if e.Row == nil {
		t.dueJobProcessor.expiryAlarm.wakeNoLaterThan(e.Time)
		return
	}
	t.dueJobProcessor.expiryAlarm.wakeNoLaterThan(record.ExpiryOrNotifyTime(e.Row))
	att := t.attempts.byJobID[e.Job]
	if att == nil || att.fence != e.Row.Fence || t.reportProposer.predatesRestore(att.fence) {
		return
	}
	if step, _ := t.reportProposer.store.JobStep(context.Background(), e.Row, e.Detail); step != nil && step.At != 0 && e.State.Active() {
		ack := &wire.StepAck{Job: e.Job, Fence: att.fence, Name: step.Name}
		ack.ReportChildStep(step)
		fx.sendToAgent(att.agent, wire.Message{StepAck: ack})
	}
}

// addSteps adds a job's parent and the progress of its earlier attempts to a dispatch.
func addSteps(d *wire.Dispatch, row *model.Job) {
	if row.Parent != nil {
		d.Parent = row.Parent.Job
	}
	s := row.Steps
	if s == nil {
		return
	}
	d.MoreSteps = s.More
	for i := range s.Done {
		d.CompletedSteps = append(d.CompletedSteps, wire.CompletedStepOf(&s.Done[i]))
	}
	for _, w := range s.Waits {
		d.PendingWaits = append(d.PendingWaits, w.Step)
	}
	for i := range s.ChildSteps {
		if s.ChildSteps[i].Awaited {
			d.PendingWaits = append(d.PendingWaits, s.ChildSteps[i].Name)
		}
	}
}

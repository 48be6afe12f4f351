package scheduler

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// droppedOutputWait is how long the leader waits for output that it has dropped. The wait must end, because the node
// has nothing to resend if an earlier message has stored the same output.
const droppedOutputWait = 3 * time.Second

// handleOutput proposes an attempt's output. Proposals commit in order, so the output is stored before the step,
// checkpoint or result that follows it.
func (t *leaderTerm) handleOutput(env *wire.Envelope, a *agent, m *wire.StoreOutput, now time.Duration, fx *deferredEffects) {
	from := wire.Envelope{Session: env.Session, Node: env.Node, Agent: env.Agent}
	att := t.attempts.findOwnedByAgent(a, m.Job, m.Fence)
	if att == nil {
		t.handleLateOutput(from, m, fx)
		return
	}

	att.awaitsOutputUntil = 0
	if !t.reportProposer.proposeOutput(from, t.reportProposer.activeRow(att), m, fx) {
		att.awaitsOutputUntil = now + droppedOutputWait
	}
}

// handleLateOutput handles the output of an attempt that has ended without a result, as after a forced cancellation.
func (t *leaderTerm) handleLateOutput(from wire.Envelope, m *wire.StoreOutput, fx *deferredEffects) {
	fx.afterUnlock = append(fx.afterUnlock, func(ctx context.Context) {
		row, err := t.scheduler.machine.Job(ctx, m.Job)
		if err != nil && !errors.Is(err, job.ErrJobNotFound) {
			t.log.WarnContext(ctx, "cannot read job to store late output", obs.JobID(m.Job), obs.Fence(m.Fence), obs.Err(err))
			return
		}

		isLatest := err == nil && row.Fence == m.Fence && !t.attempts.predatesForeignRestore(m.Fence)
		t.withLockThenRunEffects(ctx, func(fx *deferredEffects) {
			if isLatest && row.AgentKey() == model.Key(from.Agent) {
				t.reportProposer.proposeOutput(from, row, m, fx)
			} else {
				fx.sendToSession(from, ackOutput(m, true))
			}
		})
	})
}

// proposeOutput proposes m and acknowledges it once it is committed. It returns false if it has no memory for m.
// row is the job, or nil if that is unknown.
func (rp *reportProposer) proposeOutput(from wire.Envelope, row *model.Job, m *wire.StoreOutput, fx *deferredEffects) bool {
	if row != nil && row.OutputStopped {
		fx.sendToSession(from, ackOutput(m, true)) // keeps the output out of the Raft log
		return true
	}

	c := &command.AppendOutput{Job: m.Job, Fence: m.Fence, Stop: m.Stop}
	for _, batch := range m.Batches {
		c.Batches = append(c.Batches, model.OutputBatch(batch))
	}
	size := min(c.Msgsize(), rp.maxBytes/2) // on a small node, the largest message would otherwise never fit
	if !rp.fits(size) {
		return false
	}

	rp.usedBytes += size
	fx.queueProposal(c, func(r command.Result, err error, fx *deferredEffects) {
		rp.usedBytes -= size
		if err == nil { // otherwise the disk is full, and readers see a gap unless the node can resend in time
			fx.sendToSession(from, ackOutput(m, m.Stop || r.Err != nil))
		}
		rp.requestDroppedResults(fx)
	})
	return true
}

func ackOutput(m *wire.StoreOutput, stopped bool) wire.Message {
	ack := &wire.StoreOutputAck{Job: m.Job, Fence: m.Fence, Stopped: stopped}
	if n := len(m.Batches); n > 0 {
		ack.End = m.Batches[n-1].End
	}
	return wire.Message{StoreOutputAck: ack}
}

// followsDroppedOutput reports whether a step, checkpoint or result must be dropped, because the output before it was.
// Recording it would leave a permanent gap. The agent resends it, and its node then resends the output.
func (t *leaderTerm) followsDroppedOutput(id job.ID, now time.Duration) bool {
	att := t.attempts.byJobID[id]
	return att != nil && now < att.awaitsOutputUntil
}

// droppedResult is a result that the leader dropped with the output before it.
type droppedResult struct {
	att  *attempt
	from wire.Envelope
}

// noteDroppedResult arranges for requestDroppedResults to ask for an attempt's result again.
func (rp *reportProposer) noteDroppedResult(att *attempt, from wire.Envelope) {
	if !slices.ContainsFunc(rp.droppedResults, func(r droppedResult) bool { return r.att == att }) {
		rp.droppedResults = append(rp.droppedResults, droppedResult{att: att, from: from})
	}
}

// requestDroppedResults asks for the dropped results, now that memory is free. Agents resend a step or checkpoint
// after a second, but a result only after two heartbeat intervals.
func (rp *reportProposer) requestDroppedResults(fx *deferredEffects) {
	for _, r := range rp.droppedResults {
		r.att.awaitsOutputUntil = 0 // any unstored output precedes the resent result
		fx.sendToSession(r.from, resendRequest(r.att))
	}
	rp.droppedResults = nil
}

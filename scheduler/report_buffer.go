package scheduler

import (
	"context"
	"log/slog"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/prometheus/client_golang/prometheus"
)

// reportProposer proposes the reports that agents send while they work. A report contains log lines
// (logs.go), output (output.go), a checkpoint, a step (steps.go) or a twin update (twins.go).
//
// reportProposer also limits the memory used by uncommitted reports. If a report does not fit, it
// is dropped, and the agent resends it later.
type reportProposer struct {
	usedBytes, maxBytes int
	// droppedResults lists the results that followed dropped output, until requestDroppedResults runs.
	droppedResults []droppedResult

	attempts               *attemptTable
	store                  reportStore
	restoreIndex           uint64 // log index of the last restore or recovery, or zero
	log                    *slog.Logger
	droppedLogLinesCounter prometheus.Counter
}

// reportStore is the part of the state machine that reportProposer reads.
type reportStore interface {
	Job(ctx context.Context, id job.ID) (*model.Job, error)
	JobStep(ctx context.Context, j *model.Job, name string) (*job.Step, error)
	Now() job.Time
}

// fits reports whether a report of the given size, in bytes, fits within the memory limit for
// uncommitted reports.
func (rp *reportProposer) fits(size int) bool { return rp.usedBytes+size <= rp.maxBytes }

// predatesRestore reports whether fence was issued before the last restore or recovery. The cluster
// may have lost reports that it acknowledged for such an attempt.
func (rp *reportProposer) predatesRestore(fence job.Fence) bool {
	return uint64(fence) < rp.restoreIndex
}

// handleCheckpoint proposes a checkpoint and acknowledges it once it is committed. Each attempt has
// at most one checkpoint in flight.
func (rp *reportProposer) handleCheckpoint(a *agent, m *wire.Checkpoint, fx *deferredEffects) {
	att := rp.attempts.findUnfinished(a, m.Job, m.Fence)
	size := len(m.Data)
	if att == nil || att.savingCheckpoint || !rp.fits(size) {
		return
	}

	att.savingCheckpoint = true
	rp.usedBytes += size
	save := &command.SaveCheckpoint{Job: m.Job, Fence: m.Fence, Seq: m.Seq, Data: m.Data}
	if m.OutputBytes != nil {
		save.OutputBytes = *m.OutputBytes
	}
	fx.queueProposal(save, func(r command.Result, err error, fx *deferredEffects) {
		att.savingCheckpoint = false
		rp.usedBytes -= size
		if err != nil {
			return
		}

		ack := wire.CheckpointAck{Job: m.Job, Fence: m.Fence, Seq: m.Seq}
		if r.Err != nil {
			ack.RejectionReason = r.Err.Message
		}
		fx.sendToAgent(a, wire.Message{CheckpointAck: &ack})
	})
}

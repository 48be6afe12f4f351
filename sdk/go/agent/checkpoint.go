package agent

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// ackResendInterval is how long the agent waits for an acknowledgement before it resends a
// checkpoint, a step or a twin report. Resending is necessary because a message can be lost in a
// disconnect or a leader change.
const ackResendInterval = time.Second

// checkpointState tracks an attempt's checkpoints. At most one is in flight.
type checkpointState struct {
	// saveSlot is a semaphore with one slot. The first checkpoint creates it.
	saveSlot     chan struct{}
	saveSlotOnce sync.Once

	mu          sync.Mutex // guards the fields below
	lastSentSeq int64
	ackCh       chan *wire.CheckpointAck
}

// Checkpoint saves data for the job's next attempt, which receives the data in LastCheckpoint. The
// data survives a crash of this process. It can be at most 256 KiB. Each checkpoint replaces the
// previous checkpoint. When the job completes, its checkpoint is deleted.
//
// A checkpoint keeps the output that the handler has sent so far, so the next attempt should send only the rest.
//
// Checkpoint blocks until the cluster has stored the data. If Checkpoint returns an error, the next
// attempt may receive an older checkpoint. If ctx or the attempt is cancelled, the error is the
// cancellation cause. In the handler of a call, Checkpoint stores nothing.
func (j *RawJob) Checkpoint(ctx context.Context, data []byte) error {
	if len(data) > job.MaxCheckpointBytes {
		return fmt.Errorf("agent: the checkpoint is %d bytes; the limit is %d", len(data), job.MaxCheckpointBytes)
	}
	if call, ok := j.asCall(); ok {
		return cmp.Or(call.cancellationCause(), context.Cause(ctx))
	}
	if !j.hasAttempt() {
		return nil
	}

	data = bytes.Clone(data) // the message may still be queued when Checkpoint returns
	at := j.attempt
	state := &at.checkpoints
	checkpoint := &wire.Checkpoint{Job: j.ID, Fence: j.Fence, Data: data, OutputBytes: new(at.outputStream.size())}

	state.saveSlotOnce.Do(func() { state.saveSlot = make(chan struct{}, 1) })
	select {
	case state.saveSlot <- struct{}{}: // if the slot is free, send the checkpoint once even if ctx has ended
	default:
		if !chanutil.Acquire(ctx, state.saveSlot) {
			return context.Cause(ctx)
		}
	}
	defer func() { <-state.saveSlot }()

	acks := make(chan *wire.CheckpointAck, 1)
	state.mu.Lock()
	state.lastSentSeq++
	state.ackCh = acks
	checkpoint.Seq = state.lastSentSeq
	state.mu.Unlock()

	retry := time.NewTicker(ackResendInterval)
	defer retry.Stop()
	for {
		at.queueUnlessAbandoned(wire.Message{Checkpoint: checkpoint})
		select {
		case ack := <-acks:
			if ack.RejectionReason != "" {
				return errors.New("agent: the checkpoint was rejected: " + ack.RejectionReason)
			}
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-at.ctx.Done():
			return context.Cause(at.ctx)
		case <-retry.C:
		}
	}
}

// handleAck passes an acknowledgement to the waiting Checkpoint call. It ignores acknowledgements
// of any checkpoint but the latest.
func (c *checkpointState) handleAck(ack *wire.CheckpointAck) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ackCh != nil && ack.Seq == c.lastSentSeq {
		c.ackCh <- ack
		c.ackCh = nil
	}
}

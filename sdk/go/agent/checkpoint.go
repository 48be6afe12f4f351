package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// ackResendInterval is after how long without an answer a checkpoint is sent again: it may have been
// lost with a connection or a leader.
const ackResendInterval = time.Second

// checkpointState are those of an attempt: one is under way at a time.
type checkpointState struct {
	saveMu sync.Mutex

	mu          sync.Mutex // guards the fields below
	lastSentSeq int64
	ackCh       chan *wire.CheckpointAck
}

// Checkpoint stores data, at most 256 KiB, for the job's next attempt, which has it in LastCheckpoint
// however this one ends: also when this process dies. It returns when the cluster has recorded
// it. A checkpoint replaces the one before, and is forgotten when the job has completed.
//
// An error means that the next attempt may get an older one; when ctx or the attempt has ended
// it is the cause of that.
func (j *RawJob) Checkpoint(ctx context.Context, data []byte) error {
	if len(data) > job.MaxCheckpointBytes {
		return fmt.Errorf("agent: the checkpoint has %d bytes; the limit is %d", len(data), job.MaxCheckpointBytes)
	}
	if at := j.asLocalAttempt(); at != nil {
		return at.SaveCheckpoint(data)
	}
	if !j.hasAttempt() {
		return nil
	}
	at := j.attempt
	c := &at.checkpoints
	c.saveMu.Lock()
	defer c.saveMu.Unlock()
	acks := make(chan *wire.CheckpointAck, 1)
	c.mu.Lock()
	c.lastSentSeq++
	c.ackCh = acks
	m := wire.Message{Checkpoint: &wire.Checkpoint{Job: j.ID, Fence: j.Fence, Seq: c.lastSentSeq, Data: data}}
	c.mu.Unlock()
	retry := time.NewTicker(ackResendInterval)
	defer retry.Stop()
	for {
		at.sendQueue.queueControl(m)
		select {
		case ack := <-acks:
			if ack.RejectionReason != "" {
				return errors.New("agent: the checkpoint was refused: " + ack.RejectionReason)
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

// handleAck takes the answer to a checkpoint.
func (c *checkpointState) handleAck(ack *wire.CheckpointAck) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ackCh != nil && ack.Seq == c.lastSentSeq {
		c.ackCh <- ack
		c.ackCh = nil
	}
}

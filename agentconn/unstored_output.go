package agentconn

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Output goes to the leader ahead of each step, checkpoint and result, and when the session or the attempt ends.
// These constants control how often it goes in between.
const (
	// outputFlushCost is how much output accumulates first, as counted by wire.Chunk.CreditCost.
	outputFlushCost = 32 << 10
	// After a burst of job.MaxStoredOutputBytes, an attempt sends at most storedOutputBytesPerSecond.
	storedOutputBytesPerSecond = 256 << 10
	storedOutputBurst          = job.MaxStoredOutputBytes / storedOutputBytesPerSecond * time.Second
	// outputAckTimeout is how long an attempt waits for an acknowledgment before it sends again.
	outputAckTimeout = 2 * time.Second
)

const (
	// maxUnstoredMemoryBytes limits an attempt's batches, so that they fit in one message between nodes.
	maxUnstoredMemoryBytes = 4 << 20
	// batchOverheadBytes is the memory charged for a batch in addition to its values.
	batchOverheadBytes = 64
)

// unstoredOutput holds an attempt's JSON output until the leader has stored it. It is guarded by outputRegistry.mu.
type unstoredOutput struct {
	batches []model.OutputBatch
	// isLastSent is set if the last batch has been sent. It then takes no more values, so that
	// an acknowledgment never ends inside a batch.
	isLastSent bool
	// outputBytes is the batches' size as output, and memoryBytes the memory that they use.
	outputBytes, memoryBytes int64
	unsentCost               int64

	// stopped is set once no more output is stored. owesStop is set until the leader knows that too.
	stopped, owesStop bool

	ackDueAt time.Time // zero if no acknowledgment is outstanding
	// paidUntil is when the rate limit will have covered everything that was sent.
	paidUntil time.Time
}

func (u *unstoredOutput) isEmpty() bool { return len(u.batches) == 0 && !u.owesStop }

// add takes the attempt's next chunk, and reports whether the output should be sent now.
func (u *unstoredOutput) add(chunk *wire.Chunk) (isDue bool) {
	switch {
	case u.stopped:
		return false
	case len(chunk.Data) == 0:
		u.stopped = true
		u.owesStop = true
		return true
	}

	v := model.OutputValue{Offset: chunk.OutputOffset, LogSeq: chunk.PrecedingLogSeq, Data: chunk.Data}
	if n := len(u.batches); n == 0 || u.isLastSent || !u.batches[n-1].Accepts(v) {
		u.batches = append(u.batches, model.OutputBatch{})
		u.isLastSent = false
		u.memoryBytes += batchOverheadBytes
	}
	last := &u.batches[len(u.batches)-1]
	u.memoryBytes -= int64(cap(last.Values))
	last.Append(v)
	u.memoryBytes += int64(cap(last.Values))
	u.outputBytes += chunk.OutputLength()
	u.unsentCost += chunk.CreditCost()

	for len(u.batches) > 1 {
		wouldBeEvicted := u.outputBytes-(u.batches[0].End-u.batches[0].Offset) >= job.MaxStoredOutputBytes
		if !wouldBeEvicted && u.memoryBytes <= maxUnstoredMemoryBytes {
			break
		}
		u.dropOldest()
	}

	if u.unsentCost < outputFlushCost {
		return false
	}
	now := time.Now()
	return !now.Before(u.ackDueAt) && u.paidUntil.Sub(now) < storedOutputBurst
}

func (u *unstoredOutput) dropOldest() {
	oldest := &u.batches[0]
	u.outputBytes -= oldest.End - oldest.Offset
	u.memoryBytes -= int64(cap(oldest.Values)) + batchOverheadBytes
	u.batches = slices.Delete(u.batches, 0, 1)
}

// message returns all unacknowledged output as a message to the leader.
func (u *unstoredOutput) message(key attemptKey) wire.Message {
	m := &wire.StoreOutput{Job: key.jobID, Fence: key.fence, Stop: u.owesStop}
	for _, batch := range u.batches {
		m.Batches = append(m.Batches, wire.OutputBatch(batch))
	}

	now := time.Now()
	if u.paidUntil.Before(now) {
		u.paidUntil = now
	}
	u.paidUntil = u.paidUntil.Add(time.Duration(u.outputBytes) * time.Second / storedOutputBytesPerSecond)
	u.ackDueAt = now.Add(outputAckTimeout)
	u.isLastSent = true
	u.unsentCost = 0
	return wire.Message{StoreOutput: m}
}

// acknowledge drops the output that the leader has stored or rejected.
func (u *unstoredOutput) acknowledge(ack *wire.StoreOutputAck) {
	if ack.Stopped {
		u.stopped = true
		u.owesStop = false
	}
	for len(u.batches) > 0 && (ack.Stopped || u.batches[0].End <= ack.End) {
		u.dropOldest()
	}
	u.ackDueAt = time.Time{}
}

// batchAfter returns the first batch that ends after offset, or an empty one.
func (u *unstoredOutput) batchAfter(offset int64) model.OutputBatch {
	for _, batch := range u.batches {
		if batch.End > offset {
			return batch
		}
	}
	return model.OutputBatch{}
}

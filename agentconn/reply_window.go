package agentconn

import (
	"time"

	"github.com/orrery-io/orrery/internal/overload/memory"
)

const (
	// maxReplyWindowBytes is the largest flow control window for the chunks of a call's reply.
	maxReplyWindowBytes = 2 << 20
	// The window doubles if the caller reads all of it within fastWindowTime, and halves if that takes
	// longer than slowWindowTime. An agent's heartbeats queue behind its chunks, so a large window on a
	// link with little bandwidth would make the agent lose its lease.
	fastWindowTime = 500 * time.Millisecond
	slowWindowTime = 4 * fastWindowTime
)

// replyWindow decides how much credit an agent gets for the chunks of one call. An agent can send only one
// window per round trip, so the window grows while the link and the caller are fast enough.
type replyWindow struct {
	// sizeBytes is the agent's credit, plus the cost of the chunks whose credit has not been returned. It
	// follows targetBytes with a delay, because granted credit cannot be taken back.
	sizeBytes, targetBytes int64
	uncreditedBytes        int64         // read since the last grant
	growth                 memory.Charge // for the part of the window that exceeds callFlowWindowBytes

	sampleStart time.Time
	sampleBytes int64 // read since sampleStart
}

// newReplyWindow returns a window of callFlowWindowBytes, which grows only while growthBudget has room.
func newReplyWindow(growthBudget *memory.Semaphore) replyWindow {
	return replyWindow{
		sizeBytes:   callFlowWindowBytes,
		targetBytes: callFlowWindowBytes,
		growth:      growthBudget.NewCharge(),
		sampleStart: time.Now(),
	}
}

// recordRead records that the caller has read a chunk of the given cost, and returns the credit to grant.
// It returns zero until the uncredited chunks add up to half of the initial window.
func (w *replyWindow) recordRead(cost int64) (credit int64) {
	w.sampleBytes += cost
	if w.sampleBytes >= w.targetBytes {
		w.adjustTarget()
	}

	w.uncreditedBytes += cost
	if w.uncreditedBytes < callFlowWindowBytes/2 {
		return 0
	}
	credit = max(w.uncreditedBytes+w.targetBytes-w.sizeBytes, 0)
	w.sizeBytes += credit - w.uncreditedBytes
	w.uncreditedBytes = 0
	w.growth.Shrink(w.sizeBytes - callFlowWindowBytes)
	return credit
}

// adjustTarget judges the time that the last window took, and starts a new sample.
func (w *replyWindow) adjustTarget() {
	switch took := time.Since(w.sampleStart); {
	case took > slowWindowTime:
		w.targetBytes = max(w.targetBytes/2, callFlowWindowBytes)
	case took <= fastWindowTime:
		doubled := min(2*w.targetBytes, maxReplyWindowBytes)
		if w.growth.Grow(memory.Unread, doubled-callFlowWindowBytes) {
			w.targetBytes = doubled
		}
	}
	w.sampleStart = time.Now()
	w.sampleBytes = 0
}

func (w *replyWindow) release() { w.growth.Release() }

package agentconn

import (
	"context"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/memory"
	"github.com/orrery-io/orrery/internal/share"
)

var errPayloadBudgetFull = job.Errorf(job.Overloaded, "agent_busy", "the agent's node has reached its memory limit for payloads queued for agents").
	WithHint("try again in a second, or raise --memory")

// maxUnbudgetedPayloadBytes is the size of the largest payload that is exempt from payloadBudget.
// Such small payloads are subject only to the limits of the agent's send queue. Ordinary RPCs
// therefore still work when large payloads have used up the budget.
const maxUnbudgetedPayloadBytes = 4 << 10

// payloadBudget tracks the total size of the RPC and user message payloads in the send queues of
// all agents. A payload that is sent to many agents is counted once. It is safe for concurrent use.
type payloadBudget struct {
	mu        sync.Mutex
	refCounts map[payloadKey]int
	usedBytes int
	// encodedCopyMemory limits the memory for encoded copies of the payloads. Each agent's writer
	// encodes its own copy.
	encodedCopyMemory *memory.Pool
}

// reserveEncodedCopy reserves memory for encoding a message's payload. Pass a JSON payload as
// "payload" and a binary payload as "raw". The method waits for memory if necessary, so a broadcast
// proceeds only as fast as the agents read.
//
// The caller should call payloadBudget.acquire next. If that succeeds, payloadBudget.release later
// frees the reservation. Otherwise, the caller must free it by calling the returned cancel function.
func (h *Hub) reserveEncodedCopy(ctx context.Context, namespace string, payload, raw []byte) (cancel func(), err error) {
	size := int64(max(len(payload), len(raw)))
	if size <= maxUnbudgetedPayloadBytes {
		return func() {}, nil
	}
	ctx, stop := context.WithTimeout(ctx, maxPayloadMemoryWait)
	defer stop()
	pool := h.payloadBudget.encodedCopyMemory.For(h.tenant(namespace))
	if pool.AcquireWait(ctx, size) != nil {
		return nil, errPayloadBudgetFull
	}
	return func() { pool.Release(size) }, nil
}

// maxPayloadMemoryWait limits the wait in reserveEncodedCopy. It is longer than the default
// Config.WriteTimeout. An agent that has stopped reading is therefore disconnected, and its memory
// is freed, before the wait times out.
const maxPayloadMemoryWait = time.Minute

type payloadKey struct {
	namespace   string
	dataPointer *byte
	sizeBytes   int
}

// acquire charges a message's payload to the budget. A payload is either JSON or raw bytes, so
// acquire charges the longer of its two slice arguments. It appends the payload's key to *held,
// which the caller later passes to p.release. Payloads of up to maxUnbudgetedPayloadBytes are free.
//
// acquire returns false if the total would exceed limit bytes. However, if nothing is charged to
// the budget yet, it accepts a payload of any size.
func (p *payloadBudget) acquire(held *[]payloadKey, namespace string, payload, raw []byte, limit int) bool {
	if len(raw) > len(payload) {
		payload = raw
	}
	if len(payload) <= maxUnbudgetedPayloadBytes {
		return true
	}
	key := payloadKey{namespace, &payload[0], len(payload)}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refCounts[key] == 0 {
		if p.usedBytes > 0 && p.usedBytes+key.sizeBytes > limit {
			return false
		}
		p.usedBytes += key.sizeBytes
	}
	if p.refCounts == nil {
		p.refCounts = make(map[payloadKey]int)
	}
	p.refCounts[key]++
	*held = append(*held, key)
	return true
}

// release returns the memory that acquire reserved for the listed payloads. It then empties the
// list.
func (p *payloadBudget) release(held *[]payloadKey) {
	if len(*held) == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, key := range *held {
		p.encodedCopyMemory.For(share.Tenant{Name: key.namespace}).Release(int64(key.sizeBytes))
		if p.refCounts[key]--; p.refCounts[key] == 0 {
			delete(p.refCounts, key)
			p.usedBytes -= key.sizeBytes
		}
	}
	*held = nil
}

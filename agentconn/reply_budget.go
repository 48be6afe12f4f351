package agentconn

import (
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

var errRepliesFull = job.Errorf(job.Overloaded, "memory_full",
	"the handler ran, but its reply was discarded because the agent's node holds too many unread replies; read faster, call fewer agents at a time, or raise --memory")

// exemptReplyBytes is how much of each call's reply is exempt from Config.MaxUnreadReplyBytes, so that large
// replies cannot block ordinary calls.
const exemptReplyBytes = 4 << 10

// replyBudget counts the bytes of replies that callers have not read yet. It is safe for concurrent use.
type replyBudget struct {
	mu          sync.Mutex
	total       int64
	byNamespace map[string]int64
}

// add changes a namespace's usage by n bytes. It rejects an increase after which the namespace
// would use more than remains free, so that one namespace gets at most half of limit.
func (b *replyBudget) add(namespace string, n, limit int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	used := b.byNamespace[namespace] + n
	if n > 0 && used > limit-b.total-n {
		return false
	}
	if b.byNamespace == nil {
		b.byNamespace = make(map[string]int64)
	}
	b.total += n
	if b.byNamespace[namespace] = used; used == 0 {
		delete(b.byNamespace, namespace)
	}
	return true
}

// setUnreadBytes sets a.unreadBytes, and returns false if the hub's budget does not allow it. a.mu
// must be held.
func (a *ActiveCall) setUnreadBytes(unread int64) bool {
	n, h := max(unread, exemptReplyBytes)-max(a.unreadBytes, exemptReplyBytes), a.session.hub
	if n != 0 && !h.replyBudget.add(a.session.namespace, n, int64(h.cfg.MaxUnreadReplyBytes)) {
		return false
	}
	a.unreadBytes = unread
	return true
}

// callMessageSize returns the size in bytes of a chunk or a reply.
func callMessageSize(m *wire.Message) int64 {
	if m.Chunk != nil {
		return m.Chunk.CreditCost()
	}
	return int64(m.Reply.Msgsize())
}

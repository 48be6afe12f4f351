package agentconn

import (
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

var errReplyBudgetFull = job.Errorf(job.Overloaded, "memory_full",
	"the handler ran, but its reply was discarded because the agent's node holds too many unread replies; "+
		"read faster, call fewer agents at a time, or raise --memory")

// unbudgetedBytesPerReply is the number of bytes of each reply that do not count toward
// Config.MaxUnreadReplyBytes. Because of this exemption, ordinary calls still work when large
// replies have used up the budget.
const unbudgetedBytesPerReply = 4 << 10

// replyBudget counts the bytes of replies that callers have not read yet. It is safe for concurrent use.
type replyBudget struct {
	mu               sync.Mutex
	totalBytes       int64
	bytesByNamespace map[string]int64
}

// tryAdd changes a namespace's usage by n bytes and reports whether it succeeded. It rejects an
// increase if the namespace would then use more bytes than remain free in the budget. A single
// namespace can therefore use at most half of the limit.
func (b *replyBudget) tryAdd(namespace string, n, limit int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	used := b.bytesByNamespace[namespace] + n
	if n > 0 && used > limit-b.totalBytes-n {
		return false
	}
	if b.bytesByNamespace == nil {
		b.bytesByNamespace = make(map[string]int64)
	}
	b.totalBytes += n
	if b.bytesByNamespace[namespace] = used; used == 0 {
		delete(b.bytesByNamespace, namespace)
	}
	return true
}

// trySetUnreadBytes sets a.unreadBytes and charges the difference to the hub's reply budget. If an
// increase does not fit in the budget, it changes nothing and returns false. a.mu must be held.
func (a *ActiveCall) trySetUnreadBytes(unread int64) bool {
	n, h := max(unread, unbudgetedBytesPerReply)-max(a.unreadBytes, unbudgetedBytesPerReply), a.session.hub
	if n != 0 && !h.replyBudget.tryAdd(a.session.namespace, n, int64(h.cfg.MaxUnreadReplyBytes)) {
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

package rest

import (
	"cmp"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// QuotaSource returns a namespace's quotas, and whether the cluster has several namespaces.
type QuotaSource func(namespace string) (limits model.QuotaLimits, shared bool)

// streamUsage counts the streams, calls and waiting requests of one namespace, and their memory.
type streamUsage struct{ count, bytes int64 }

// streamAccounts divides MemoryBudget.Streams among the namespaces.
type streamAccounts struct {
	mu          sync.Mutex
	byNamespace map[string]streamUsage
}

// StreamMemory is one namespace's access to MemoryBudget.Streams. It is safe for concurrent use.
type StreamMemory struct {
	server    *Server
	namespace string
}

// StreamMemoryPool returns the pool from which an open stream or call reserves additional memory.
func (re *Response) StreamMemoryPool() StreamMemory {
	return StreamMemory{re.server, cmp.Or(re.Namespace, re.StreamNamespace)}
}

// AcquireOrReject reserves n bytes, and reports whether they were available to the namespace.
func (m StreamMemory) AcquireOrReject(n int64) bool { return n <= 0 || m.acquire(0, n) == nil }

// Release returns bytes that AcquireOrReject reserved.
func (m StreamMemory) Release(n int64) { m.release(0, max(n, 0)) }

func (m StreamMemory) quota() (limit int64, hasDefaultShare bool) {
	if m.server.Quotas == nil {
		return 0, false
	}
	limits, shared := m.server.Quotas(m.namespace)
	return limits.Streams, limits.Streams == 0 && shared && m.server.MemoryBudget.Streams != nil
}

func (m StreamMemory) defaultShare(own streamUsage) int64 {
	pool := m.server.MemoryBudget.Streams
	return model.DefaultShare(pool.LimitBytes(), pool.UsedBytes()-own.bytes)
}

// acquire adds streams and their memory to the namespace's usage. The default share never rejects a
// namespace's first stream.
func (m StreamMemory) acquire(streams, bytes int64) error {
	const advice = "close some streams, calls or waiting requests, or use another node"
	limit, hasDefaultShare := m.quota()
	accounts := &m.server.streamAccounts
	accounts.mu.Lock()
	defer accounts.mu.Unlock()
	own := accounts.byNamespace[m.namespace]
	switch {
	case limit > 0 && streams > 0 && own.count >= limit:
		return model.ErrQuotaExceeded(m.namespace, job.QuotaStreams, own.count, limit, advice)
	case hasDefaultShare && own.count > 0 && own.bytes+bytes > m.defaultShare(own):
		return model.ErrQuotaExceeded(m.namespace, job.QuotaStreams, own.bytes, m.defaultShare(own),
			"the figures are bytes of the namespace's default share of this node's memory for streams; "+advice)
	case !m.server.MemoryBudget.Streams.AcquireOrReject(bytes):
		return errTooManyStreams
	}
	if accounts.byNamespace == nil {
		accounts.byNamespace = map[string]streamUsage{}
	}
	accounts.byNamespace[m.namespace] = streamUsage{own.count + streams, own.bytes + bytes}
	return nil
}

func (m StreamMemory) release(streams, bytes int64) {
	accounts := &m.server.streamAccounts
	accounts.mu.Lock()
	defer accounts.mu.Unlock()
	m.server.MemoryBudget.Streams.Release(bytes)
	own := accounts.byNamespace[m.namespace]
	if own = (streamUsage{own.count - streams, own.bytes - bytes}); own == (streamUsage{}) {
		delete(accounts.byNamespace, m.namespace)
	} else {
		accounts.byNamespace[m.namespace] = own
	}
}

// Usage returns the number of the namespace's open streams, calls and waiting requests on this node.
// If the default share applies, Usage also returns the number of event streams that it can hold.
func (m StreamMemory) Usage() (open, defaultShare int64) {
	_, hasDefaultShare := m.quota()
	accounts := &m.server.streamAccounts
	accounts.mu.Lock()
	defer accounts.mu.Unlock()
	own := accounts.byNamespace[m.namespace]
	if hasDefaultShare {
		defaultShare = max(m.defaultShare(own)/EventStreamMemoryBytes, 1)
	}
	return own.count, defaultShare
}

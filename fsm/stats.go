package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// Stats summarizes the state of a Machine, for monitoring.
type Stats struct {
	// Jobs holds the number of jobs, indexed by job.State.
	Jobs [10]int64
	// Queues and Agents are the numbers of queues and known agents in all namespaces.
	Queues, Agents int
	// AppliedIndex, FlushedIndex and SyncedIndex are the indexes of the last log entries that were
	// applied in memory, written to SQLite and fsynced, respectively.
	AppliedIndex, FlushedIndex, SyncedIndex uint64
	// DirtyJobs is the number of jobs that are waiting to be flushed. DirtyBytes is the size of all
	// unflushed data, including rows other than jobs.
	DirtyJobs, DirtyBytes int
	// DatabaseBytes is the size of the database file plus its write-ahead log. FeedBytes is the
	// size of the stored events.
	DatabaseBytes, FeedBytes int64
	// OldestFeedCursor and LastEvent delimit the retained part of the event feed.
	OldestFeedCursor, LastEvent job.EventID
	SchemaVersion               int
}

// Stats returns the machine's current statistics.
func (m *Machine) Stats() Stats {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	main, wal := m.liveStore.DB.FileSizes()
	s := Stats{
		AppliedIndex:     m.appliedIndex.Load(),
		FlushedIndex:     m.flusher.flushedIndex.Load(),
		SyncedIndex:      m.flusher.syncedIndex.Load(),
		DatabaseBytes:    main + wal,
		FeedBytes:        m.feed.SizeOnDisk(),
		OldestFeedCursor: m.Feed().OldestCursor(),
		LastEvent:        m.Feed().LastEvent(),
		SchemaVersion:    m.SchemaVersion(),
	}
	for _, q := range m.liveStore.Tables.Queues.All() {
		if !q.Removed {
			s.Queues++
		}
		for i, n := range q.CountsByState {
			s.Jobs[i] += n
		}
	}
	m.liveStore.Tables.Agents.Each(func(model.Key, *model.Agent) { s.Agents++ })
	m.liveStore.ApplyMu.Lock()
	s.DirtyJobs, s.DirtyBytes = m.state.dirtyJobsAndBytes()
	m.liveStore.ApplyMu.Unlock()
	return s
}

func (m *Machine) jobCacheLookups() (hits, misses int64) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	return m.liveStore.Tables.Jobs.Stats.HitsAndMisses()
}

// databaseAndWALSizes returns the sizes of the database file and of its write-ahead log.
func (m *Machine) databaseAndWALSizes() (main, wal int64) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	return m.liveStore.DB.FileSizes()
}

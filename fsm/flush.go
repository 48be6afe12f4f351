package fsm

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/fsm/internal/notify"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// flushBatch holds the data for one flush transaction, which covers all changes since the previous
// flush. It always reflects the state between two log entries.
type flushBatch struct {
	metaRow
	restoreIndex     uint64
	snapshotMarker   *SnapshotMarker
	migrateToVersion int

	rowCount    int // number of rows to write
	feedEntries []*feed.Entry
}

// flushOptions specifies extra work for a flush, beyond writing the dirty rows.
type flushOptions struct {
	snapshotMarker  *SnapshotMarker // if not nil, stored in the same transaction
	fsync           bool
	evenIfUnchanged bool
}

const (
	// busyRowsPerSecond is the rate of changes above which WAL checkpoints are larger and less frequent.
	busyRowsPerSecond = 3000
	// Each flush is followed by a cooldown of cooldownFactor times its duration, up to maxCooldown.
	// WaitFlushed and TryFlush respect it, so that monitoring cannot keep a busy node flushing.
	cooldownFactor = 20
	maxCooldown    = 500 * time.Millisecond
)

// Run flushes applied changes to SQLite until ctx is done. It then performs a final flush with
// fsync and returns nil. If the database cannot be written or Apply has failed, Run returns an
// error. The process must then stop.
func (m *Machine) Run(ctx context.Context) error {
	for {
		// An idle node sets no timer. The first change starts the interval, and later changes are
		// ignored, because restarting the interval for each would postpone the flush forever.
		flushed := m.flusher.flushDone.WaitChan()
		var changed <-chan struct{}
		var due <-chan time.Time
		if m.flusher.flushedIndex.Load() < m.appliedIndex.Load() {
			due = time.After(m.cfg.FlushInterval)
		} else {
			changed = m.flusher.wakeCh
		}

		select {
		case <-ctx.Done():
			// Even if nothing is dirty, earlier flushes have not been synced.
			return m.flushNow(flushOptions{fsync: true, evenIfUnchanged: true})
		case <-m.stoppedCh:
			return m.fatalError()
		case <-changed:
			continue
		case <-flushed: // a query's flush restarts the interval
			continue
		case <-due:
		case <-m.flusher.urgentWakeCh:
		}

		if err := m.flushNow(flushOptions{}); err != nil {
			return err
		}
	}
}

// Flush writes everything applied before the call to SQLite, so that queries see it. It does not
// fsync.
func (m *Machine) Flush(context.Context) error {
	index := m.appliedIndex.Load()
	if m.flusher.flushedIndex.Load() >= index {
		return m.fatalError()
	}

	m.flusher.mu.Lock()
	defer m.flusher.mu.Unlock()
	if m.flusher.flushedIndex.Load() >= index {
		return m.fatalError() // another flush wrote this index while we waited for the lock
	}
	return m.flushLocked(flushOptions{})
}

// WaitFlushed is like Flush, but first waits for the previous flush's cooldown, which lasts up to half
// a second under load. Calling it often therefore does not reduce throughput.
func (m *Machine) WaitFlushed(ctx context.Context) error {
	index := m.appliedIndex.Load()
	for {
		// Subscribe before the check, so that a flush that ends in between is not missed.
		flushed := m.flusher.flushDone.WaitChan()
		if m.flusher.flushedIndex.Load() >= index {
			return nil
		}

		wait := m.flusher.cooldownLeft()
		if wait <= 0 {
			chanutil.Notify(m.flusher.urgentWakeCh)
			wait = maxCooldown // the flush normally ends the wait sooner
		}

		select {
		case <-flushed:
		case <-time.After(wait):
		case <-m.stoppedCh:
			return m.fatalError()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// TryFlush is like Flush, but does nothing during a flush or its cooldown. Use it for statistics.
func (m *Machine) TryFlush(ctx context.Context) error {
	if m.flusher.cooldownLeft() > 0 {
		return nil
	}
	return m.Flush(ctx)
}

// FlushProgress returns the last index written to SQLite, and whether a flush is writing now. It never
// waits.
func (m *Machine) FlushProgress() (index uint64, flushing bool) {
	return m.flusher.flushedIndex.Load(), m.flusher.writeInProgress.Load()
}

// flushNow waits for any flush in progress and then writes the dirty rows.
func (m *Machine) flushNow(opts flushOptions) error {
	m.flusher.mu.Lock()
	defer m.flusher.mu.Unlock()
	return m.flushLocked(opts)
}

// flushLocked writes all unflushed changes to SQLite in one transaction. If the write fails, it stops
// the machine. The caller must hold m.flusher.mu.
func (m *Machine) flushLocked(opts flushOptions) error {
	if err := m.fatalError(); err != nil {
		return err
	}

	start := time.Now()
	batch := &m.flusher.reusableBatch
	hasChanges := m.collectDirty(batch, opts)
	if err := m.fatalError(); err != nil { // an entry may have aborted while this flush waited for it
		return err
	}
	if !hasChanges {
		return nil
	}

	sinceLastFlush := start.Sub(m.flusher.lastFlushAt)
	highLoad := float64(batch.rowCount) > busyRowsPerSecond*sinceLastFlush.Seconds()
	m.flusher.lastFlushAt = start
	m.flusher.writeInProgress.Store(true)
	if batch.migrateToVersion != 0 { // block readers, because their queries depend on the schema version
		m.liveStore.SwapMu.Lock()
		defer m.liveStore.SwapMu.Unlock()
	}

	// The rows and the applied index share one transaction, so a replay after a crash starts at
	// exactly the first missing entry. ApplyMu is free, and apply continues meanwhile.
	writeOpts := database.WriteOptions{Sync: opts.fsync, HighLoad: highLoad, MigrateToVersion: batch.migrateToVersion}
	err := m.liveStore.DB.Write(writeOpts, func(tx *database.Tx) error { return m.writeBatch(tx, batch) })
	cooldown := min(cooldownFactor*time.Since(start), maxCooldown)
	m.flusher.cooldownEnd.Store(new(time.Now().Add(cooldown)))
	m.flusher.writeInProgress.Store(false)

	// A failed flush cannot be retried, because collectDirty has taken its changes. They are still
	// in the Raft log, which the next start replays.
	if err != nil {
		operation := fmt.Sprintf("flush up to log index %d", batch.appliedIndex)
		reason := operation + ": " + database.Problem(err)
		err = fmt.Errorf("%s: %w", operation, err)
		m.stopWithError(err)
		m.log.Error("failed to write to the database; stopping the node", obs.Reason(reason))
		return err
	}

	if batch.migrateToVersion != 0 {
		m.liveStore.CurrentSchemaVersion.Store(int64(batch.migrateToVersion))
	}
	m.finishFlush(batch, opts)
	m.metrics.observeFlush(batch.rowCount, time.Since(start))
	clear(batch.feedEntries) // the reused buffer must not keep the events in memory
	return nil
}

func (m *Machine) writeBatch(tx *database.Tx, batch *flushBatch) error {
	if err := m.liveStore.Tables.Write(tx); err != nil {
		return err
	}
	feedBytes, err := m.feed.Write(tx, batch.feedEntries, batch.FeedTrimmedIndex, batch.restoreIndex)
	if err != nil {
		return err
	}
	if err := m.state.requestLog.Write(tx); err != nil {
		return err
	}
	return batch.writeMeta(tx, feedBytes)
}

// collectDirty moves the unflushed changes into batch and reports whether there is anything to write.
// It holds ApplyMu, so batch never contains a partly applied entry.
func (m *Machine) collectDirty(batch *flushBatch, opts flushOptions) bool {
	m.liveStore.ApplyMu.Lock()
	defer m.liveStore.ApplyMu.Unlock()

	current := m.state
	if opts.snapshotMarker != nil {
		m.snapshotMarker = *opts.snapshotMarker
		if opts.snapshotMarker.Index > current.appliedIndex {
			// Raise the applied index to the marker's index. The marker can be ahead because some
			// entries, such as Raft barriers, advance the log index without reaching Apply.
			m.setAppliedPosition(opts.snapshotMarker.Index, max(current.appliedTerm, opts.snapshotMarker.Term))
		}
		m.adoptMarkerRaftConfig(m.snapshotMarker)
	}

	unchanged := current.appliedIndex == m.flusher.flushedIndex.Load() && current.PendingSchemaVersion == 0
	if unchanged && !opts.evenIfUnchanged {
		return false
	}
	select {
	case <-m.flusher.urgentWakeCh: // this flush satisfies any pending urgent request
	default:
	}

	batch.metaRow = current.metaRow
	batch.restoreIndex = current.tables.SettingsRow().RestoreIndex
	batch.terms = slices.Clone(current.terms)
	batch.snapshotMarker = opts.snapshotMarker
	batch.migrateToVersion = current.PendingSchemaVersion
	current.PendingSchemaVersion = 0

	spare := batch.feedEntries[:0] // apply reuses the buffer of the previous flush
	batch.feedEntries = current.unflushedFeedEntries
	current.unflushedFeedEntries = spare
	current.unflushedFeedBytes = 0

	info := tables.FlushInfo{LastEntryTime: current.LastEntryTime, LastIssuedID: current.LastIssuedID}
	batch.rowCount = len(batch.feedEntries) + current.requestLog.TakeDirty() + current.tables.TakeDirty(info)
	return true
}

// finishFlush marks the rows of batch as clean, advances the flushed index and wakes waiters.
func (m *Machine) finishFlush(batch *flushBatch, opts flushOptions) {
	m.feed.CommitStoredSize()
	m.flusher.flushedIndex.Store(batch.appliedIndex)
	if opts.fsync {
		m.flusher.syncedIndex.Store(batch.appliedIndex)
	}

	// Only now may the rows leave memory, because a read that misses them finds them in SQLite.
	m.liveStore.Tables.MarkFlushed()
	m.liveStore.ApplyMu.Lock()
	m.state.requestLog.MarkFlushed(batch.appliedIndex)
	m.liveStore.ApplyMu.Unlock()

	m.flusher.flushDone.Broadcast()
}

// flushState tracks the flusher's progress.
type flushState struct {
	// mu is held during a flush. Acquire it before the locks in tables.LiveState.
	mu              sync.Mutex
	reusableBatch   flushBatch // reused for each flush
	lastFlushAt     time.Time  // when the last flush started
	cooldownEnd     atomic.Pointer[time.Time]
	writeInProgress atomic.Bool // see Machine.FlushProgress

	// Log indexes.
	flushedIndex atomic.Uint64 // last entry written to SQLite
	syncedIndex  atomic.Uint64 // last entry that has been fsynced

	flushDone    notify.Broadcaster // signaled when flushedIndex advances
	wakeCh       chan struct{}      // signaled when there are dirty rows
	urgentWakeCh chan struct{}      // signaled to flush before the interval has passed
}

// cooldownLeft returns a positive duration during a flush and its cooldown.
func (f *flushState) cooldownLeft() time.Duration {
	if f.writeInProgress.Load() {
		return maxCooldown
	}
	if end := f.cooldownEnd.Load(); end != nil {
		return time.Until(*end)
	}
	return 0
}

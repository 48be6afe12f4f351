package fsm

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/fsm/internal/notify"
	"github.com/orrery-io/orrery/fsm/internal/requestlog"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/wording"
)

// Machine is the replicated state machine and its database. Create it with Open, call Run in a
// goroutine of its own, and call Apply from one goroutine. All other methods are safe for
// concurrent use.
//
// Machine's own methods look up single rows and read the tables that are kept entirely in memory.
// Use Query for lists and searches, and Feed for events.
type Machine struct {
	cfg          Config
	log          *slog.Logger
	metrics      *metrics
	dbGeneration database.Generation

	liveStore      tables.LiveState
	state          *state         // replaced together with liveStore.Tables; guarded by liveStore.ApplyMu
	snapshotMarker SnapshotMarker // guarded by liveStore.ApplyMu

	// The following fields duplicate values in m.state, so that readers can get them without
	// waiting for ApplyMu.
	appliedIndex   atomic.Uint64 // same as the index in appliedPos
	appliedPos     atomic.Pointer[logPosition]
	clusterID      atomic.Pointer[string]
	stateLoadCount atomic.Uint64
	digests        digestHistory
	appliedSignal  notify.Broadcaster // signaled when appliedIndex advances
	accessSignal   notify.Broadcaster // see AccessChanged
	watchSignals   notify.Keyed       // see WatchTokenChanged
	logSignals     notify.Keyed       // see LogChanged

	flusher     flushState
	feed        *feed.Feed
	queryReader *query.Reader

	verifier          integrity.Verifier
	snapshotIsCorrupt atomic.Bool
	divergenceAlarm   atomic.Bool            // see SetDivergenceAlarm
	damage            atomic.Pointer[string] // see Damage

	stoppedCh chan struct{} // closed by stopWithError
	fatalErr  atomic.Pointer[error]
	closeOnce sync.Once
}

// Query returns the reader for lists, searches and the scheduler's indexes.
func (m *Machine) Query() *query.Reader { return m.queryReader }

// Feed returns the event feed.
func (m *Machine) Feed() *feed.Feed { return m.feed }

// Open opens the database in cfg.Dir, creating it if necessary. It returns an error if the file is
// not an Orrery database, has a schema that is too new, or is found to be corrupt. Open performs a
// full integrity check only on databases of up to 16 MiB.
//
// Open does not replay the log or start the flusher. Call Run to start the flusher.
func Open(ctx context.Context, cfg Config) (*Machine, error) {
	cfg.normalize()
	start := time.Now()
	m := &Machine{
		cfg:       cfg,
		log:       cfg.Log,
		flusher:   flushState{wakeCh: make(chan struct{}, 1), urgentWakeCh: make(chan struct{}, 1)},
		stoppedCh: make(chan struct{}),
	}
	m.liveStore.MachineErr = m.fatalError
	m.liveStore.OnReadError = m.onReadError
	m.feed = feed.New(&m.liveStore, cfg.MaxEventRingBytes)
	m.queryReader = query.NewReader(&m.liveStore, m.Flush)

	currentGeneration := database.CurrentGeneration
	if cfg.ReadOnly {
		currentGeneration = database.FindCurrentGeneration
	}
	var err error
	m.dbGeneration, err = currentGeneration(cfg.Dir)
	if err != nil {
		return nil, err
	}
	if err := m.openGeneration(ctx); err != nil {
		return nil, err
	}

	isEmpty := m.appliedIndex.Load() == 0
	err = m.dbGeneration.CheckCurrentFile(isEmpty)
	if err == nil && !cfg.ReadOnly {
		err = m.dbGeneration.FinishStartup()
	}
	if err != nil {
		m.liveStore.DB.Close()
		return nil, err
	}

	m.trackDatabaseFiles()
	m.metrics = newMetrics(m, cfg.Registerer)
	m.log.InfoContext(ctx, "database opened",
		obs.Path(m.liveStore.DB.Path), obs.LogIndex(m.appliedIndex.Load()), obs.Elapsed(time.Since(start)))
	return m, nil
}

// openGeneration opens the current database generation and loads the resident tables. The caller
// must have exclusive use of the machine.
func (m *Machine) openGeneration(ctx context.Context) error {
	open := database.Open
	if m.cfg.ReadOnly {
		open = database.OpenReadOnly
	}
	db, err := open(ctx, m.dbGeneration.DatabasePath(), m.cfg.migrations)
	if err != nil {
		return err
	}

	loaded, marker, feedBytes, err := loadState(ctx, db, &m.cfg)
	if err == nil && !m.cfg.ReadOnly {
		// The previous process may have flushed without syncing. Sync now, because everything that was
		// loaded counts as synced below, which allows the Raft log to be truncated.
		err = db.SyncWAL()
	}
	if err != nil {
		db.Close()
		return err
	}

	m.liveStore.ApplyMu.Lock()
	m.liveStore.DB = db
	m.liveStore.Tables = loaded.tables
	m.state = loaded
	m.snapshotMarker = marker
	m.adoptMarkerRaftConfig(marker)
	m.digests.reset(loaded.digest, loaded.terms)
	m.setAppliedPosition(loaded.appliedIndex, loaded.appliedTerm)
	m.liveStore.ApplyMu.Unlock()

	m.snapshotIsCorrupt.Store(m.dbGeneration.IsMarkedCorrupt())
	m.damage.Store(nil)
	m.flusher.reusableBatch = flushBatch{}
	m.flusher.flushedIndex.Store(loaded.appliedIndex)
	m.flusher.syncedIndex.Store(loaded.appliedIndex)
	m.liveStore.CurrentSchemaVersion.Store(int64(loaded.SchemaVersion))
	id := loaded.ClusterID // use a copy, because Apply may later modify loaded.ClusterID
	m.clusterID.Store(&id)
	m.stateLoadCount.Add(1)

	// The whole state may have changed, so wake everyone who is waiting for a change.
	m.accessSignal.Broadcast()
	m.watchSignals.BroadcastAll()
	m.logSignals.BroadcastAll()
	m.feed.Reset(loaded.appliedIndex, loaded.FeedTrimmedIndex, feedBytes)
	m.flusher.flushDone.Broadcast()
	return nil
}

// Close closes the database. Call it after Run has returned. Changes that were not flushed are
// replayed from the Raft log after the next Open.
func (m *Machine) Close() error {
	m.closeOnce.Do(func() {
		m.flusher.mu.Lock()
		defer m.flusher.mu.Unlock()
		m.stopWithError(job.ErrClosed)
		m.verifier.Stop()

		m.liveStore.SwapMu.Lock()
		defer m.liveStore.SwapMu.Unlock()
		m.liveStore.DB.Close()
		m.metrics.unregister(m.cfg.Registerer)
	})
	return nil
}

// stopWithError stops the machine and makes Apply and Run return err. Only the first call has an
// effect.
func (m *Machine) stopWithError(err error) {
	if m.fatalErr.CompareAndSwap(nil, &err) {
		close(m.stoppedCh)
		m.appliedSignal.Broadcast()
		m.feed.WakeSubscribers()
	}
}

// fatalError returns the error that stopped the machine, or nil.
func (m *Machine) fatalError() error {
	if p := m.fatalErr.Load(); p != nil {
		return *p
	}
	return nil
}

// logPosition identifies an applied log entry and its timestamp.
type logPosition struct {
	index, term uint64
	time        job.Time
}

// AppliedPosition returns the index and term of the last applied entry, which may not have been
// flushed yet. It never blocks.
func (m *Machine) AppliedPosition() (index, term uint64) {
	p := m.appliedPos.Load()
	return p.index, p.term
}

// StateLoadCount returns the number of times that the whole state has been loaded. The count
// increases with every restore, snapshot installation and reset. If you cache query results,
// discard them when the count changes.
func (m *Machine) StateLoadCount() uint64 { return m.stateLoadCount.Load() }

// setAppliedPosition records the last applied entry. The caller must hold liveStore.ApplyMu.
func (m *Machine) setAppliedPosition(index, term uint64) {
	m.state.appliedIndex = index
	m.state.appliedTerm = term
	m.appliedPos.Store(&logPosition{index: index, term: term, time: m.state.LastEntryTime})
	m.appliedIndex.Store(index)
}

// WaitApplied blocks until this node has applied the entry at index. It returns an error if ctx is
// done or the machine stops first.
func (m *Machine) WaitApplied(ctx context.Context, index uint64) error {
	for {
		advanced := m.appliedSignal.WaitChan()
		if m.appliedIndex.Load() >= index {
			return nil
		}

		select {
		case <-advanced:
		case <-m.stoppedCh:
			return m.fatalError()
		case <-ctx.Done():
			return fmt.Errorf("wait for log index %d: %w", index, context.Cause(ctx))
		}
	}
}

// ClusterID returns the ID set by the InitCluster command, or "" before the cluster is initialized.
func (m *Machine) ClusterID() string { return *m.clusterID.Load() }

// Now returns the cluster's current time. Use it instead of the system clock for any time that is
// stored or compared with a stored one. Apply never reads it.
func (m *Machine) Now() job.Time { return job.TimeOf(m.cfg.Clock.Now()) }

// LastEntryTime returns the timestamp of the last applied entry, or zero if there is none. It never blocks.
func (m *Machine) LastEntryTime() job.Time { return m.appliedPos.Load().time }

// SchemaVersion returns the database's current schema version, as set by the latest Migrate
// command.
func (m *Machine) SchemaVersion() int { return m.liveStore.SchemaVersion() }

// SyncedIndex returns the index of the last entry that has been written to SQLite and fsynced. The
// Raft log may be truncated up to this index.
func (m *Machine) SyncedIndex() uint64 { return m.flusher.syncedIndex.Load() }

// LatestSnapshotMarker returns the latest snapshot marker, or false if there is none.
func (m *Machine) LatestSnapshotMarker() (SnapshotMarker, bool) {
	m.liveStore.ApplyMu.Lock()
	defer m.liveStore.ApplyMu.Unlock()
	return m.snapshotMarker, m.snapshotMarker.Index > 0
}

// StoreConfiguration records an encoded Raft configuration and its log index. It does nothing if a
// newer configuration is already known. The next flush writes the configuration to SQLite.
func (m *Machine) StoreConfiguration(index uint64, conf []byte) {
	m.liveStore.ApplyMu.Lock()
	defer m.liveStore.ApplyMu.Unlock()
	if index >= m.state.raftConfig.logIndex {
		m.state.raftConfig = raftConfiguration{index, append([]byte(nil), conf...)}
	}
}

// adoptMarkerRaftConfig uses the marker's Raft configuration if it is newer than the current one.
// The caller must hold liveStore.ApplyMu.
func (m *Machine) adoptMarkerRaftConfig(marker SnapshotMarker) {
	if marker.ConfigurationIndex > m.state.raftConfig.logIndex {
		m.state.raftConfig = raftConfiguration{marker.ConfigurationIndex, marker.Configuration}
	}
}

// Configuration returns the latest Raft configuration received through StoreConfiguration,
// MarkSnapshot or InstallSnapshot, with its log index. It returns 0 and nil if there is none.
func (m *Machine) Configuration() (index uint64, conf []byte) {
	m.liveStore.ApplyMu.Lock()
	defer m.liveStore.ApplyMu.Unlock()
	return m.state.raftConfig.logIndex, m.state.raftConfig.encoded
}

// trackDatabaseFiles registers the current database files with Config.FileChecker, so that the
// node notices if they are deleted or replaced while it runs.
func (m *Machine) trackDatabaseFiles() {
	m.cfg.FileChecker.SetGroup("database", m.dbGeneration.RequiredFiles()...)
}

// untrackDatabaseFiles reverses trackDatabaseFiles. Call it before switching to another database
// generation.
func (m *Machine) untrackDatabaseFiles() { m.cfg.FileChecker.SetGroup("database") }

// RequestStats returns statistics about the results stored for request deduplication.
func (m *Machine) RequestStats() requestlog.Stats {
	m.liveStore.ApplyMu.Lock()
	defer m.liveStore.ApplyMu.Unlock()
	return m.state.requestLog.Stats(m.state.LastEntryTime)
}

// RecordedRequestResult returns the stored result for one part of a request, or false if this node
// has none. It returns an error if the request ID was used for a different request, or if the
// database cannot be read.
func (m *Machine) RecordedRequestResult(request *command.IdempotentRequest, part uint32) (command.Result, bool, error) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	m.liveStore.ApplyMu.Lock()
	defer m.liveStore.ApplyMu.Unlock()

	result, ok, err := m.state.requestLog.Result(request, part, m.state.LastEntryTime)
	if err != nil {
		err = m.liveStore.HandleReadError(wordError(err))
	}
	result.Err = wording.Error(result.Err)
	return result, ok, err
}

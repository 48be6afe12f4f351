package fsm

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/notify"
	"github.com/orrery-io/orrery/internal/obs"
)

// Machine is the state machine with its database. Open makes one; Run writes to
// disk while Apply goes on; everything else is reading, and safe for concurrent
// use.
type Machine struct {
	cfg     Config
	log     *slog.Logger
	metrics *metrics
	dir     database.Generation

	// swapMu keeps readers out while Install replaces store and state.
	swapMu sync.RWMutex
	store  *database.DB
	state  *state // apply's; of readers only what is safe for them

	// applyMu is held by apply for one entry, and by the flusher while it takes
	// what is dirty: it sees the state between entries only.
	applyMu sync.Mutex
	marker  SnapshotMarker // under applyMu

	applied       atomic.Uint64               // index of position, for those who need no more
	position      atomic.Pointer[logPosition] // changed under applyMu
	feedTrimmed   atomic.Uint64
	loadCount     atomic.Uint64 // see Loads
	schema        atomic.Int64
	clusterID     atomic.Pointer[string]
	appliedSignal notify.Broadcaster // applied has moved
	eventBuf      []job.Event        // buffer of apply
	ring          eventRing

	flushState
	feedDeleted   uint64
	feedSize      atomic.Int64
	verifications verificationLog
	digests       digestHistory

	corruptSnapshot atomic.Bool

	stopped  chan struct{} // closed by fail
	fatalErr atomic.Pointer[error]
	failMu   sync.Mutex

	closeOnce sync.Once
}

// flushState is how far the database is, and what the flusher works with.
type flushState struct {
	// flushMu is held during a flush. Lock order: flushMu, gate, applyMu.
	flushMu   sync.Mutex
	flushBuf  flushBatch    // buffers, used again
	lastFlush time.Time     // a flush began
	busy      atomic.Bool   // so much changes that flushes are to be fewer
	writing   atomic.Bool   // see Flushing
	stored    atomic.Uint64 // entries up to it are in SQLite
	flushed   atomic.Uint64 // and queries find all that they have changed
	synced    atomic.Uint64 // fsynced

	flushDone notify.Broadcaster // flushed has advanced

	wake       chan struct{} // something is dirty
	wakeUrgent chan struct{} // much is
}

// Open opens the database in cfg.Dir, makes one when there is none, and checks
// that it can be worked with: not damaged as far as a quick look shows, ours, and
// of a schema that this program knows. It starts nothing and replays nothing.
func Open(ctx context.Context, cfg Config) (*Machine, error) {
	cfg.normalize()
	start := time.Now()
	m := &Machine{
		cfg:        cfg,
		log:        cfg.Log,
		ring:       eventRing{maxBytes: cfg.RingBytes},
		flushState: flushState{wake: make(chan struct{}, 1), wakeUrgent: make(chan struct{}, 1)},
		stopped:    make(chan struct{}),
	}
	var err error
	if m.dir, err = database.CurrentGeneration(cfg.Dir); err != nil {
		return nil, err
	}
	if err := m.openGeneration(ctx); err != nil {
		return nil, err
	}
	if err := m.dir.Activate(m.applied.Load() == 0); err != nil {
		m.store.Close()
		return nil, err
	}
	m.pinFiles()
	m.metrics = newMetrics(m, cfg.Registerer)
	m.log.InfoContext(ctx, "database opened", obs.Path(m.store.Path), obs.Index(m.applied.Load()), obs.Took(time.Since(start)))
	return m, nil
}

// openGeneration opens the current generation and loads what is resident. The caller has
// exclusive use of the machine.
func (m *Machine) openGeneration(ctx context.Context) error {
	st, err := database.Open(ctx, m.dir.Path(), m.cfg.migrations)
	if err != nil {
		return err
	}
	s, marker, feedBytes, err := loadState(ctx, st, &m.cfg)
	if err == nil {
		err = st.SyncWAL()
	}
	if err != nil {
		st.Close()
		return err
	}
	m.applyMu.Lock()
	m.store, m.state, m.marker = st, s, marker
	m.adoptConfiguration(marker)
	m.digests.reset(s.digest)
	m.setPosition(s.index, s.term)
	m.applyMu.Unlock()
	m.corruptSnapshot.Store(m.dir.IsMarkedCorrupt())
	m.flushBuf = flushBatch{}
	m.stored.Store(s.index)
	m.flushed.Store(s.index)
	if s.tables.Jobs.HasStaged() {
		m.flushed.Store(0)
	}
	m.synced.Store(s.index)
	m.feedTrimmed.Store(s.feedTrimmed)
	m.schema.Store(int64(s.schema))
	id := s.clusterID // apply writes to the state
	m.clusterID.Store(&id)
	m.feedDeleted = s.feedTrimmed
	m.feedSize.Store(feedBytes)
	m.loadCount.Add(1)
	m.ring.reset(s.index)
	m.flushDone.Broadcast()
	return nil
}

// Close closes the database. Call it after Run has returned; what Run did not
// flush comes again from the log.
func (m *Machine) Close() error {
	m.closeOnce.Do(func() {
		m.flushMu.Lock()
		defer m.flushMu.Unlock()
		m.fail(job.ErrClosed)
		m.verifications.stop()
		m.swapMu.Lock()
		defer m.swapMu.Unlock()
		m.store.Close()
		m.metrics.unregister(m.cfg.Registerer)
	})
	return nil
}

// fail makes err the end of the machine: Apply and Run return it. The first error
// counts.
func (m *Machine) fail(err error) {
	m.failMu.Lock()
	defer m.failMu.Unlock()
	if m.fatalErr.Load() == nil {
		m.fatalErr.Store(&err)
		close(m.stopped)
		m.appliedSignal.Broadcast()
		m.ring.appended.Broadcast()
	}
}

// fatalError returns what fail was told.
func (m *Machine) fatalError() error {
	if p := m.fatalErr.Load(); p != nil {
		return *p
	}
	return nil
}

// logPosition is a place in the log.
type logPosition struct {
	index, term uint64
	time        job.Time
}

// Applied returns the newest log entry that was applied, in memory. It never
// waits.
func (m *Machine) Applied() (index, term uint64) {
	p := m.position.Load()
	return p.index, p.term
}

// LoadCount returns how many times the whole state was loaded. It increases with every restore, snapshot
// installation and reset, so a cache of query results must be dropped when it changes.
func (m *Machine) LoadCount() uint64 { return m.loadCount.Load() }

// setPosition says which entry was applied. The caller holds applyMu.
func (m *Machine) setPosition(index, term uint64) {
	m.state.index, m.state.term = index, term
	m.position.Store(&logPosition{index, term, m.state.lastTime})
	m.applied.Store(index)
}

// WaitApplied blocks until entry index was applied here.
func (m *Machine) WaitApplied(ctx context.Context, index uint64) error {
	for {
		moved := m.appliedSignal.Wait()
		if m.applied.Load() >= index {
			return nil
		}
		select {
		case <-moved:
		case <-m.stopped:
			return m.fatalError()
		case <-ctx.Done():
			return fmt.Errorf("wait for log index %d: %w", index, context.Cause(ctx))
		}
	}
}

// ClusterID is what Init gave; "" before.
func (m *Machine) ClusterID() string { return *m.clusterID.Load() }

// LastTime is the time of the newest applied entry, zero when there was none. The
// leader's clock never goes behind it. It never waits.
func (m *Machine) LastTime() job.Time { return m.position.Load().time }

// SchemaVersion is the version that the newest Migrate brought the schema to.
func (m *Machine) SchemaVersion() int { return int(m.schema.Load()) }

// SyncedIndex is the index up to which everything is in SQLite and fsynced: the log
// may be truncated up to it.
func (m *Machine) SyncedIndex() uint64 { return m.synced.Load() }

// Marker returns the newest snapshot marker; false when there never was one.
func (m *Machine) Marker() (SnapshotMarker, bool) {
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
	return m.marker, m.marker.Index > 0
}

// StoreConfiguration remembers the cluster's configuration as of a log index; it
// is stored with the next flush.
func (m *Machine) StoreConfiguration(index uint64, conf []byte) {
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
	if index >= m.state.raftConfig.index {
		m.state.raftConfig = raftConfiguration{index, append([]byte(nil), conf...)}
	}
}

// adoptConfiguration takes the configuration of a marker, when it is the newest. The caller
// holds applyMu.
func (m *Machine) adoptConfiguration(x SnapshotMarker) {
	if x.ConfigurationIndex > m.state.raftConfig.index {
		m.state.raftConfig = raftConfiguration{x.ConfigurationIndex, x.Configuration}
	}
}

// Configuration returns the newest configuration that StoreConfiguration, Mark or
// Install brought; 0 and nil when there was none.
func (m *Machine) Configuration() (index uint64, conf []byte) {
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
	return m.state.raftConfig.index, m.state.raftConfig.data
}

// Job returns the newest version of a job, or job.ErrJobNotFound.
func (m *Machine) Job(ctx context.Context, id job.ID) (*job.Job, error) {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	j, err := m.state.tables.Jobs.Get(ctx, id)
	if err != nil {
		return nil, m.readError(err)
	}
	if j == nil {
		return nil, job.ErrJobNotFound
	}
	return j, nil
}

// readError replaces what a read says after Close, and tells of damage.
func (m *Machine) readError(err error) error {
	if errors.Is(m.fatalError(), job.ErrClosed) {
		return job.ErrClosed
	}
	if database.IsLost(err) {
		m.cfg.OnDamage(err)
	}
	return err
}

// pinFiles reports the files of the generation in use to Config.Pins.
func (m *Machine) pinFiles() { m.cfg.Pins.Set("database", m.dir.Files()...) }

// unpinFiles must be called before the generation in use changes.
func (m *Machine) unpinFiles() { m.cfg.Pins.Set("database") }

package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/sys/bulkio"
)

// Machine is the subset of *fsm.Machine that this package uses.
type Machine interface {
	Apply(entries []fsm.Entry) ([][]command.Result, error)
	AppliedPosition() (index, term uint64)
	SyncedIndex() uint64
	Stats() fsm.Stats
	LatestSnapshotMarker() (fsm.SnapshotMarker, bool)
	MarkSnapshot(ctx context.Context, m fsm.SnapshotMarker) error
	StoreConfiguration(index uint64, conf []byte)
	CopyDatabaseTo(ctx context.Context, path string) (size int64, err error)
	InstallSnapshot(ctx context.Context, path string, at fsm.SnapshotMarker) (fsm.SnapshotMarker, error)
}

// Config configures a Store. All fields except AwaitSnapshotDemand, OnCopyError, DiskLow and
// Registerer are required.
type Config struct {
	// Dir is the directory for database copies and received files.
	Dir      string
	Machine  Machine
	Log      *slog.Logger
	LogStore *logstore.Store
	// CopyRetention is how long a copy of the database can be reused after it is created.
	//
	// It is also how long the Store retains log entries after sending a copy to a follower. The
	// follower needs the entries that come after the copy in order to catch up.
	CopyRetention time.Duration
	// RunContext returns the context of the node's Run method. Raft passes no context when it calls
	// this package, so those calls use RunContext.
	RunContext func() context.Context
	// AwaitSnapshotDemand blocks until another node needs a copy of the database. If it is nil,
	// copies are created without waiting.
	AwaitSnapshotDemand func(context.Context) error
	// OnCopyError is called when the database cannot be copied for another node.
	OnCopyError func(error)
	// DiskLow reports whether this node is low on disk space. If it is nil, the disk is assumed to
	// have enough space.
	DiskLow func() bool
	// DiskReserveBytes returns the bytes that this node reserves on its disk.
	DiskReserveBytes func() int64
	// Registerer registers the metrics. It may be nil.
	Registerer prometheus.Registerer
}

// Store implements raft.SnapshotStore. It holds a single snapshot, which is the live database
// itself. The snapshot marker in the database records the snapshot's log position.
//
//   - Taking a local snapshot writes the marker to the database with a full fsync. Store treats a
//     snapshot as local if localSnapshot.Persist was called with its sink. Store never inspects
//     the sink's content.
//   - Installing a snapshot starts a new epoch. Store rejects a local snapshot from an earlier
//     epoch, because it would move Raft's latest snapshot backward. For the same reason, an
//     installation waits until Raft has released each local snapshot that has set its marker.
//   - Open copies the live database. The copy may already include entries after its marker. When
//     Raft sends those entries again, the receiver's state machine skips them.
//   - After Raft sends a copy, it reads the log entry at the copy's marker. The log therefore
//     retains that entry during the transfer and for CopyRetention afterward.
type Store struct {
	cfg     Config
	machine Machine
	metrics *metrics

	unfinishedCopy   atomic.Pointer[unfinishedCopy]
	lastFileNumber   atomic.Uint64
	lastDiskShortage atomic.Pointer[diskShortage]

	markerMu             sync.Mutex // held while the marker changes or the database is copied
	markerPosition       atomic.Pointer[logstore.Position]
	lastStoredRaftConfig []byte // value last stored under logstore.KeyRaftConfiguration; guarded by markerMu

	mu                  sync.Mutex
	installEpoch        uint64
	unreleasedSnapshots map[*localSnapshot]struct{} // local snapshots whose marker is written, until Raft calls their Release method
	snapshotReleased    *sync.Cond                  // signaled when an entry is removed from unreleasedSnapshots
	retentionPoints     map[*retentionPoint]struct{}
	latestCopy          *databaseCopy    // newest copy of the database since the last snapshot installation started, or nil
	receivedSinksByID   map[string]*sink // fully received snapshots that have not been opened yet
}

// retentionPoint prevents the log entry at index, and all later entries, from being trimmed.
type retentionPoint struct{ index, term uint64 }

// New returns a Store that starts from the database's current snapshot marker.
func New(cfg Config) *Store {
	s := &Store{
		cfg:                 cfg,
		machine:             cfg.Machine,
		metrics:             newMetrics(cfg.Registerer),
		unreleasedSnapshots: map[*localSnapshot]struct{}{},
		retentionPoints:     map[*retentionPoint]struct{}{},
		receivedSinksByID:   map[string]*sink{},
	}
	s.snapshotReleased = sync.NewCond(&s.mu)
	if m, ok := s.machine.LatestSnapshotMarker(); ok {
		s.markerPosition.Store(&logstore.Position{Term: m.Term, Index: m.Index})
	}
	return s
}

// ResetDir recreates the snapshot directory as an empty directory. None of its files is needed
// after a restart.
func (s *Store) ResetDir() error {
	if err := os.RemoveAll(s.cfg.Dir); err != nil {
		return fmt.Errorf("clear snapshot directory: %w", err)
	}
	if err := os.MkdirAll(s.cfg.Dir, 0o700); err != nil {
		return fmt.Errorf("create snapshot directory: %w", err)
	}
	return nil
}

// MaxTrimmableIndex returns the highest index that may be deleted from the log.
func (s *Store) MaxTrimmableIndex() uint64 {
	limit := s.machine.SyncedIndex()

	s.mu.Lock()
	defer s.mu.Unlock()
	for p := range s.retentionPoints {
		limit = min(limit, p.index-1)
	}
	return limit
}

// MarkerIndex returns the index of the snapshot marker, or zero if there is none. It never blocks.
func (s *Store) MarkerIndex() uint64 { return s.MarkerPosition().Index }

// MarkerPosition returns the log position of the snapshot marker, or the zero value if there is
// none. It never blocks.
func (s *Store) MarkerPosition() logstore.Position {
	if p := s.markerPosition.Load(); p != nil {
		return *p
	}
	return logstore.Position{}
}

// TermAt returns the term of the log entry at the given index. The term is known in only
// two cases:
//   - The index is that of the current snapshot marker.
//   - The index is the marker index of a database copy that still retains the log (see retentionPoint).
//
// Otherwise, ok is false.
func (s *Store) TermAt(index uint64) (term uint64, ok bool) {
	if position := s.MarkerPosition(); position.Index == index {
		return position.Term, true
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for p := range s.retentionPoints {
		if p.index == index {
			return p.term, true
		}
	}
	return 0, false
}

// ClearMarker discards the cached marker after the database has been reset.
func (s *Store) ClearMarker() { s.markerPosition.Store(nil) }

// recordMarkerInLogStore saves the marker in the log store. Startup uses the saved marker to detect
// a database that was lost or rolled back. The method also caches the marker's position, so that
// reading the position does not block.
func (s *Store) recordMarkerInLogStore(marker fsm.SnapshotMarker) error {
	if !bytes.Equal(marker.Configuration, s.lastStoredRaftConfig) {
		if err := s.cfg.LogStore.Set(logstore.KeyRaftConfiguration, marker.Configuration); err != nil {
			return err
		}
		s.lastStoredRaftConfig = marker.Configuration
	}

	// Write the term before the index. A crash between the two writes then leaves the new term
	// paired with the old index. A term that is too high is harmless.
	if old := s.MarkerPosition(); old.Term != marker.Term {
		if err := s.cfg.LogStore.SetUint64(logstore.KeyMarkerTerm, marker.Term); err != nil {
			return err
		}
	}

	s.markerPosition.Store(&logstore.Position{Term: marker.Term, Index: marker.Index})
	return s.cfg.LogStore.SetUint64(logstore.KeyHighestMarkerIndex, marker.Index)
}

// SetMarker writes the snapshot marker to the database and then records it in the log store.
func (s *Store) SetMarker(ctx context.Context, marker fsm.SnapshotMarker) error {
	s.markerMu.Lock()
	defer s.markerMu.Unlock()

	if err := s.machine.MarkSnapshot(ctx, marker); err != nil {
		return fmt.Errorf("set snapshot marker at index %d: %w", marker.Index, err)
	}
	s.metrics.markersSet.Inc()
	return s.recordMarkerInLogStore(marker)
}

// beginInstall records in the log store that an installation is in progress. The final index is not
// known yet, so it stores MaxUint64 as the installed index, and finishInstall replaces that value.
// Call it before the installation changes anything. If the snapshot is rejected, call rollback.
func (s *Store) beginInstall() (rollback func() error, err error) {
	before, err := s.cfg.LogStore.Uint64OrZero(logstore.KeyInstalledSnapshotIndex)
	if err != nil {
		return nil, err
	}
	rollback = func() error { return s.cfg.LogStore.SetUint64(logstore.KeyInstalledSnapshotIndex, before) }
	return rollback, s.cfg.LogStore.SetUint64(logstore.KeyInstalledSnapshotIndex, math.MaxUint64)
}

// finishInstall records in the log store that an installation has completed.
func (s *Store) finishInstall() error {
	applied, _ := s.machine.AppliedPosition()
	marker, _ := s.machine.LatestSnapshotMarker()
	s.cfg.LogStore.MarkSnapshotInstalled()
	s.lastDiskShortage.Store(nil)

	markerErr := s.recordMarkerInLogStore(marker)
	return errors.Join(markerErr, s.cfg.LogStore.SetUint64(logstore.KeyInstalledSnapshotIndex, applied))
}

// newLocalSnapshot returns a local snapshot that is valid until the next installation.
func (s *Store) newLocalSnapshot() *localSnapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &localSnapshot{store: s, installEpoch: s.installEpoch}
}

// advanceEpochAndLockMarker prepares for installing a database that was received from another node.
// It does three things:
//
//   - It advances the epoch, so that existing local snapshots can no longer set the snapshot
//     marker. Some may have set the marker already, so it also waits for Raft to release them.
//   - It locks the marker. Call the returned function to unlock it.
//   - It prevents reuse of the latest database copy. A follower could not catch up from that copy,
//     because this node's log will lack the entries that follow it.
func (s *Store) advanceEpochAndLockMarker() (release func()) {
	s.mu.Lock()
	s.installEpoch++
	for len(s.unreleasedSnapshots) > 0 {
		s.snapshotReleased.Wait()
	}
	s.mu.Unlock()

	s.markerMu.Lock()
	s.mu.Lock()
	s.latestCopy = nil
	s.mu.Unlock()
	return s.markerMu.Unlock
}

// localSnapshot is a snapshot of this node's own state. It holds no data. Persisting a
// localSnapshot only sets the marker.
type localSnapshot struct {
	store        *Store
	installEpoch uint64
}

// Persist implements raft.FSMSnapshot. It writes no data. Closing the sink sets the marker.
func (l *localSnapshot) Persist(raftSink raft.SnapshotSink) error {
	s, ok := raftSink.(*sink)
	if !ok {
		return fmt.Errorf("persist: %T is not a sink from this store", raftSink)
	}
	s.localSnapshot = l
	return s.Close()
}

// Release implements raft.FSMSnapshot.
func (l *localSnapshot) Release() {
	l.store.mu.Lock()
	defer l.store.mu.Unlock()
	delete(l.store.unreleasedSnapshots, l)
	l.store.snapshotReleased.Broadcast()
}

// reserveIfEpochCurrent reserves this local snapshot, so that no other snapshot is installed until
// Raft releases it. It returns an error if an installation has already started since this snapshot
// was created.
func (l *localSnapshot) reserveIfEpochCurrent() error {
	l.store.mu.Lock()
	defer l.store.mu.Unlock()
	if l.installEpoch != l.store.installEpoch {
		return errors.New("a newer snapshot was installed in the meantime")
	}
	l.store.unreleasedSnapshots[l] = struct{}{}
	return nil
}

// sink is the raft.SnapshotSink for one local or received snapshot. Raft uses it from a single
// goroutine.
type sink struct {
	store            *Store
	meta             raft.SnapshotMeta
	localSnapshot    *localSnapshot
	receivedDatabase *os.File
	writer           *bulkio.Writer // writes to receivedDatabase
	path             string
	closed           bool
	closeErr         error
}

// Create implements raft.SnapshotStore.
func (s *Store) Create(version raft.SnapshotVersion, index, term uint64,
	conf raft.Configuration, confIndex uint64, _ raft.Transport,
) (raft.SnapshotSink, error) {
	path := s.newPath("received")
	return &sink{
		store: s,
		path:  path,
		meta: raft.SnapshotMeta{
			Version:            version,
			ID:                 filepath.Base(path),
			Index:              index,
			Term:               term,
			Configuration:      conf,
			ConfigurationIndex: confIndex,
		},
	}, nil
}

// ID implements raft.SnapshotSink.
func (s *sink) ID() string { return s.meta.ID }

// Write implements raft.SnapshotSink. It is called only for a received database.
func (s *sink) Write(b []byte) (int, error) {
	// Raft does not pass the total size to the sink, so check the free disk space before every
	// write.
	if err := disk.CheckSnapshotFits(s.store.cfg.Dir, int64(len(b)), s.store.cfg.DiskReserveBytes()); err != nil {
		s.store.recordReceiveError(err, s.meta.Size)
		return 0, err
	}

	if s.receivedDatabase == nil {
		f, err := os.OpenFile(s.path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		if err != nil {
			return 0, err
		}
		s.receivedDatabase = f
		s.writer = bulkio.NewWriter(f)
	}

	n, err := s.writer.Write(b)
	s.meta.Size += int64(n)
	return n, err
}

// Close implements raft.SnapshotSink. Raft calls it more than once.
func (s *sink) Close() error {
	if s.closed {
		return s.closeErr
	}

	s.closed = true
	if s.localSnapshot != nil {
		s.closeErr = s.closeAndSetMarker()
	} else {
		s.closeErr = s.closeReceived()
	}
	return s.closeErr
}

func (s *sink) closeAndSetMarker() error {
	if err := s.localSnapshot.reserveIfEpochCurrent(); err != nil {
		return err
	}
	return s.store.SetMarker(s.store.cfg.RunContext(), markerOf(&s.meta))
}

func (s *sink) closeReceived() error {
	if s.receivedDatabase == nil {
		return errors.New("received an empty snapshot")
	}
	if err := errors.Join(s.writer.Wait(), s.receivedDatabase.Sync(), s.receivedDatabase.Close()); err != nil {
		return errors.Join(err, os.Remove(s.path))
	}

	s.store.mu.Lock()
	defer s.store.mu.Unlock()
	s.store.receivedSinksByID[s.meta.ID] = s
	return nil
}

// Cancel implements raft.SnapshotSink.
func (s *sink) Cancel() error {
	if s.closed {
		return nil
	}

	s.closed = true
	s.closeErr = errors.New("cancelled")
	if s.receivedDatabase == nil {
		return nil
	}
	return errors.Join(s.writer.Wait(), s.receivedDatabase.Close(), os.Remove(s.path))
}

// List implements raft.SnapshotStore. It returns the snapshot marker, if there is one.
func (s *Store) List() ([]*raft.SnapshotMeta, error) {
	m, ok := s.machine.LatestSnapshotMarker()
	if !ok {
		return nil, nil
	}
	return []*raft.SnapshotMeta{snapshotMeta(m)}, nil
}

func markerOf(meta *raft.SnapshotMeta) fsm.SnapshotMarker {
	return fsm.SnapshotMarker{
		Index:              meta.Index,
		Term:               meta.Term,
		ConfigurationIndex: meta.ConfigurationIndex,
		Configuration:      raft.EncodeConfiguration(meta.Configuration),
	}
}

func snapshotMeta(m fsm.SnapshotMarker) *raft.SnapshotMeta {
	return &raft.SnapshotMeta{
		Version:            raft.SnapshotVersionMax,
		ID:                 fmt.Sprintf("%d-%d", m.Term, m.Index),
		Index:              m.Index,
		Term:               m.Term,
		Configuration:      raft.DecodeConfiguration(m.Configuration),
		ConfigurationIndex: m.ConfigurationIndex,
	}
}

// Open implements raft.SnapshotStore. Raft calls it for two purposes:
//   - If id identifies a received database, Open returns that database, and Raft passes it to
//     Restore.
//   - Otherwise, Open returns a copy of the local database, and Raft sends it to another node.
//
// In the second case, the returned metadata describes the copy and may not match id, because the
// marker can change after Raft gets the ID from List.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	received, isReceived := s.receivedSinksByID[id]
	delete(s.receivedSinksByID, id)
	s.mu.Unlock()

	if isReceived {
		file, err := os.Open(received.path)
		if err != nil {
			return nil, nil, err
		}
		meta := received.meta
		return &meta, &receivedDatabase{File: file, meta: meta}, nil
	}

	if s.cfg.AwaitSnapshotDemand != nil {
		if err := s.cfg.AwaitSnapshotDemand(s.cfg.RunContext()); err != nil {
			return nil, nil, err
		}
	}
	return s.openCopy()
}

// newPath returns an unused path in the snapshot directory.
func (s *Store) newPath(kind string) string {
	return filepath.Join(s.cfg.Dir, fmt.Sprintf("%s-%d.db", kind, s.lastFileNumber.Add(1)))
}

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
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/prometheus/client_golang/prometheus"
)

// Machine is the state machine as this package uses it: *fsm.Machine.
type Machine interface {
	Apply(entries []fsm.Entry) ([][]command.Result, error)
	AppliedPosition() (index, term uint64)
	SyncedIndex() uint64
	LatestSnapshotMarker() (fsm.SnapshotMarker, bool)
	MarkSnapshot(ctx context.Context, m fsm.SnapshotMarker) error
	StoreConfiguration(index uint64, conf []byte)
	CopyDatabaseTo(ctx context.Context, path string) (size int64, err error)
	InstallSnapshot(ctx context.Context, path string, at fsm.SnapshotMarker) (fsm.SnapshotMarker, error)
}

// Config describes the snapshots of a node. Everything but AwaitSnapshotDemand and Registerer is required.
type Config struct {
	// Dir is the folder for copies and received files.
	Dir      string
	Machine  Machine
	Log      *slog.Logger
	LogStore *logstore.Store
	// CopyRetention is how long the log stays as long as a follower needs it after a copy was sent.
	CopyRetention time.Duration
	// RunContext is that of the node's Run, for work that raft asks for.
	RunContext func() context.Context
	// AwaitSnapshotDemand waits for a node that needs a copy of the database; nil doesn't wait.
	AwaitSnapshotDemand func(context.Context) error
	// DiskLow reports whether this node is low on disk space. Nil means never.
	DiskLow func() bool
	// DiskReserveBytes returns the bytes that this node reserves on its disk.
	DiskReserveBytes func() int64
	// Registerer gets the metrics; nil means none.
	Registerer prometheus.Registerer
}

// Store is raft's snapshot store. There is one snapshot: the database, described
// by its marker. The rules:
//
//   - A local snapshot sets the marker, in the database, with a full fsync. It is told
//     from a received one by who persists into the sink, never by content.
//   - newLocalSnapshot takes the epoch, an install ends it: a local snapshot of an older epoch is
//     refused, or raft's idea of its last snapshot would go backwards. For the same
//     reason an install waits for those that have set their marker and that raft is
//     not done with.
//   - Open copies the live database. The copy may hold more than its marker says; the
//     machine passes over entries that it has. While a copy is sent, and a while after,
//     the log keeps the entry at the marker: raft asks for it next.
type Store struct {
	cfg           Config
	machine       Machine
	log           *slog.Logger
	metrics       *metrics
	logStore      *logstore.Store
	dir           string // for copies and received files; emptied at start
	copyRetention time.Duration

	lastDiskShortage atomic.Pointer[diskShortage]

	markerMu             sync.Mutex // held while the marker changes or the database is copied
	markerPosition       atomic.Pointer[logstore.Position]
	lastStoredRaftConfig []byte // as logstore.KeyRaftConfiguration has it; under markerMu

	mu                  sync.Mutex
	installEpoch        uint64
	unreleasedSnapshots map[*localSnapshot]struct{} // have set their marker; raft isn't done with them
	snapshotReleased    *sync.Cond                  // signaled when unreleasedSnapshots shrinks
	logPins             map[*logPin]struct{}
	latestCopy          *databaseCopy    // nil, or the newest copy of this epoch
	receivedSinksByID   map[string]*sink // received, by id
	lastFileNumber      uint64
}

// logPin keeps the log from the entry at index on.
type logPin struct{ index, term uint64 }

// New takes over the marker that the database has.
func New(cfg Config) *Store {
	s := &Store{
		cfg: cfg, machine: cfg.Machine, log: cfg.Log, metrics: newMetrics(cfg.Registerer), logStore: cfg.LogStore,
		dir: cfg.Dir, copyRetention: cfg.CopyRetention,
		unreleasedSnapshots: map[*localSnapshot]struct{}{}, logPins: map[*logPin]struct{}{}, receivedSinksByID: map[string]*sink{},
	}
	s.snapshotReleased = sync.NewCond(&s.mu)
	if m, ok := s.machine.LatestSnapshotMarker(); ok {
		s.markerPosition.Store(&logstore.Position{Term: m.Term, Index: m.Index})
	}
	return s
}

// ResetDir empties the folder: nothing in it survives a restart.
func (s *Store) ResetDir() error {
	if err := os.RemoveAll(s.dir); err != nil {
		return fmt.Errorf("empty the folder of snapshots: %w", err)
	}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return fmt.Errorf("make the folder of snapshots: %w", err)
	}
	return nil
}

// MaxTrimmableIndex is the highest index that the log need not keep.
func (s *Store) MaxTrimmableIndex() uint64 {
	limit := s.machine.SyncedIndex()
	s.mu.Lock()
	defer s.mu.Unlock()
	for p := range s.logPins {
		limit = min(limit, p.index-1)
	}
	return limit
}

// MarkerIndex is the marker's index, zero when there is none. It never waits.
func (s *Store) MarkerIndex() uint64 { return s.MarkerPosition().Index }

// MarkerPosition is the marker's place in the log, zero when there is none. It never waits.
func (s *Store) MarkerPosition() logstore.Position {
	if p := s.markerPosition.Load(); p != nil {
		return *p
	}
	return logstore.Position{}
}

// MarkerOrPinTermAt returns the term of the entry at the marker, or at that of a copy that is
// being sent.
func (s *Store) MarkerOrPinTermAt(index uint64) (term uint64, ok bool) {
	if position := s.MarkerPosition(); position.Index == index {
		return position.Term, true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for p := range s.logPins {
		if p.index == index {
			return p.term, true
		}
	}
	return 0, false
}

// ClearMarker forgets the marker: the database is gone.
func (s *Store) ClearMarker() { s.markerPosition.Store(nil) }

// recordMarkerInLogStore remembers the marker where it can be had without waiting, and beside the log,
// so that a database that was lost or put back is noticed.
func (s *Store) recordMarkerInLogStore(m fsm.SnapshotMarker) error {
	if !bytes.Equal(m.Configuration, s.lastStoredRaftConfig) {
		if err := s.logStore.Set(logstore.KeyRaftConfiguration, m.Configuration); err != nil {
			return err
		}
		s.lastStoredRaftConfig = m.Configuration
	}
	// The term first: too high a term is no harm.
	if old := s.MarkerPosition(); old.Term != m.Term {
		if err := s.logStore.SetUint64(logstore.KeyMarkerTerm, m.Term); err != nil {
			return err
		}
	}
	s.markerPosition.Store(&logstore.Position{Term: m.Term, Index: m.Index})
	return s.logStore.SetUint64(logstore.KeyHighestMarkerIndex, m.Index)
}

// SetMarker sets the marker, and remembers beside the log that the database had it.
func (s *Store) SetMarker(ctx context.Context, m fsm.SnapshotMarker) error {
	s.markerMu.Lock()
	defer s.markerMu.Unlock()
	if err := s.machine.MarkSnapshot(ctx, m); err != nil {
		return fmt.Errorf("set the marker at %d: %w", m.Index, err)
	}
	s.metrics.markersSet.Inc()
	return s.recordMarkerInLogStore(m)
}

// beginInstall records that an installation is in progress, before it changes anything. Call
// rollback if the snapshot is rejected.
func (s *Store) beginInstall() (rollback func() error, err error) {
	before, err := s.logStore.Uint64OrZero(logstore.KeyInstalledSnapshotIndex)
	if err != nil {
		return nil, err
	}
	rollback = func() error { return s.logStore.SetUint64(logstore.KeyInstalledSnapshotIndex, before) }
	return rollback, s.logStore.SetUint64(logstore.KeyInstalledSnapshotIndex, math.MaxUint64)
}

// finishInstall is called after an install.
func (s *Store) finishInstall() error {
	applied, _ := s.machine.AppliedPosition()
	marker, _ := s.machine.LatestSnapshotMarker()
	s.logStore.MarkSnapshotInstalled()
	s.lastDiskShortage.Store(nil)
	return errors.Join(s.recordMarkerInLogStore(marker), s.logStore.SetUint64(logstore.KeyInstalledSnapshotIndex, applied))
}

// newLocalSnapshot permits a local snapshot in the present epoch.
func (s *Store) newLocalSnapshot() *localSnapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &localSnapshot{store: s, installEpoch: s.installEpoch}
}

// advanceEpochAndLockMarker ends the epoch, waits for local snapshots that raft is about to take note
// of, and keeps the marker as it is until release is called. Copies from before are
// given to nobody any more: who gets one lacks entries that no log has.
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

// localSnapshot is a snapshot of this node's own state: the permission to set the marker.
type localSnapshot struct {
	store        *Store
	installEpoch uint64
}

// Persist implements raft.FSMSnapshot. Nothing is written: closing the sink sets the
// marker.
func (l *localSnapshot) Persist(to raft.SnapshotSink) error {
	s, ok := to.(*sink)
	if !ok {
		return fmt.Errorf("persist: %T is no sink of this store", to)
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

// reserveIfEpochCurrent reports whether l may set the marker. An install waits then until raft has
// released l.
func (l *localSnapshot) reserveIfEpochCurrent() error {
	l.store.mu.Lock()
	defer l.store.mu.Unlock()
	if l.installEpoch != l.store.installEpoch {
		return errors.New("a newer snapshot was installed meanwhile")
	}
	l.store.unreleasedSnapshots[l] = struct{}{}
	return nil
}

// sink takes one snapshot, local or received. Raft uses it from one goroutine.
type sink struct {
	store            *Store
	meta             raft.SnapshotMeta
	localSnapshot    *localSnapshot
	receivedDatabase *os.File
	path             string
	closed           bool
	closeErr         error
}

// Create implements raft.SnapshotStore.
func (s *Store) Create(version raft.SnapshotVersion, index, term uint64, conf raft.Configuration, confIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastFileNumber++
	id := fmt.Sprintf("%d-%d-%d", term, index, s.lastFileNumber)
	return &sink{
		store: s,
		path:  filepath.Join(s.dir, "received-"+strconv.FormatUint(s.lastFileNumber, 10)+".db"),
		meta:  raft.SnapshotMeta{Version: version, ID: id, Index: index, Term: term, Configuration: conf, ConfigurationIndex: confIndex},
	}, nil
}

// ID implements raft.SnapshotSink.
func (s *sink) ID() string { return s.meta.ID }

// Write implements raft.SnapshotSink for a database that is received.
func (s *sink) Write(b []byte) (int, error) {
	// Raft does not pass the total size to the sink, so check every write.
	if err := disk.CheckSnapshotFits(s.store.dir, int64(len(b)), s.store.cfg.DiskReserveBytes()); err != nil {
		s.store.recordReceiveError(err, s.meta.Size)
		return 0, err
	}
	if s.receivedDatabase == nil {
		f, err := os.OpenFile(s.path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		if err != nil {
			return 0, err
		}
		s.receivedDatabase = f
	}
	n, err := s.receivedDatabase.Write(b)
	s.meta.Size += int64(n)
	return n, err
}

// Close implements raft.SnapshotSink. Raft calls it more than once.
func (s *sink) Close() error {
	if !s.closed {
		s.closed = true
		if s.localSnapshot != nil {
			s.closeErr = s.closeAndSetMarker()
		} else {
			s.closeErr = s.closeReceived()
		}
	}
	return s.closeErr
}

func (s *sink) closeAndSetMarker() error {
	if err := s.localSnapshot.reserveIfEpochCurrent(); err != nil {
		return err
	}
	return s.store.SetMarker(s.store.cfg.RunContext(), fsm.SnapshotMarker{
		Index: s.meta.Index, Term: s.meta.Term,
		ConfigurationIndex: s.meta.ConfigurationIndex, Configuration: raft.EncodeConfiguration(s.meta.Configuration),
	})
}

func (s *sink) closeReceived() error {
	if s.receivedDatabase == nil {
		return errors.New("an empty snapshot was received")
	}
	if err := errors.Join(s.receivedDatabase.Sync(), s.receivedDatabase.Close()); err != nil {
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
	s.closed, s.closeErr = true, errors.New("cancelled")
	if s.receivedDatabase == nil {
		return nil
	}
	return errors.Join(s.receivedDatabase.Close(), os.Remove(s.path))
}

// List implements raft.SnapshotStore: the marker, when there is one.
func (s *Store) List() ([]*raft.SnapshotMeta, error) {
	m, ok := s.machine.LatestSnapshotMarker()
	if !ok {
		return nil, nil
	}
	return []*raft.SnapshotMeta{snapshotMeta(m)}, nil
}

func snapshotMeta(m fsm.SnapshotMarker) *raft.SnapshotMeta {
	return &raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, ID: fmt.Sprintf("%d-%d", m.Term, m.Index), Index: m.Index, Term: m.Term,
		Configuration: raft.DecodeConfiguration(m.Configuration), ConfigurationIndex: m.ConfigurationIndex,
	}
}

// Open implements raft.SnapshotStore: a received database for Restore, or a fresh
// copy of this node's for another one. The description goes with the copy, whatever
// the marker was when the id was listed.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	got, ok := s.receivedSinksByID[id]
	delete(s.receivedSinksByID, id)
	s.mu.Unlock()
	if ok {
		f, err := os.Open(got.path)
		if err != nil {
			return nil, nil, err
		}
		meta := got.meta
		return &meta, &receivedFile{File: f, path: got.path, meta: meta, remove: func() error { return os.Remove(got.path) }}, nil
	}
	if s.cfg.AwaitSnapshotDemand != nil {
		if err := s.cfg.AwaitSnapshotDemand(s.cfg.RunContext()); err != nil {
			return nil, nil, err
		}
	}
	return s.openCopy()
}

// databaseCopy is a copy of the database for other nodes. It serves whoever asks while it is
// young: a node that can't be reached is tried again and again.
type databaseCopy struct {
	meta               raft.SnapshotMeta
	path               string
	createdAt          time.Time
	logPin             *logPin
	openReaders        int
	lastReaderClosedAt time.Time
}

func (s *Store) openCopy() (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.markerMu.Lock()
	defer s.markerMu.Unlock()
	s.mu.Lock()
	c := s.latestCopy
	if c != nil && time.Since(c.createdAt) < s.copyRetention {
		c.openReaders++
	} else {
		c = nil
	}
	s.mu.Unlock()
	if c == nil {
		var err error
		c, err = s.makeCopy()
		s.recordCopyResult(err)
		if err != nil {
			return nil, nil, err
		}
	}
	r := &copyReader{store: s, source: c}
	f, err := os.Open(c.path)
	if err != nil {
		return nil, nil, errors.Join(err, r.Close())
	}
	r.File = f
	meta := c.meta
	return &meta, r, nil
}

// makeCopy copies the database, and keeps the log from its marker on before it begins.
func (s *Store) makeCopy() (_ *databaseCopy, err error) {
	m, ok := s.machine.LatestSnapshotMarker()
	if !ok {
		return nil, errors.New("there is no snapshot yet")
	}
	c := &databaseCopy{meta: *snapshotMeta(m), createdAt: time.Now(), logPin: &logPin{index: m.Index, term: m.Term}, openReaders: 1}
	s.mu.Lock()
	s.logPins[c.logPin] = struct{}{}
	s.lastFileNumber++
	c.path = filepath.Join(s.dir, "copy-"+strconv.FormatUint(s.lastFileNumber, 10)+".db")
	s.mu.Unlock()
	if c.meta.Size, err = s.machine.CopyDatabaseTo(s.cfg.RunContext(), c.path); err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.discardCopy(c)
		return nil, fmt.Errorf("copy the database: %w", err)
	}
	s.mu.Lock()
	s.latestCopy = c
	s.mu.Unlock()
	s.metrics.databaseCopies.Inc()
	s.log.Info("database copied for another node", obs.LogIndex(m.Index), slog.Int64("bytes", c.meta.Size), obs.Elapsed(time.Since(c.createdAt)))
	return c, nil
}

// discardCopy removes a copy that nobody reads, and lets the log be truncated. The caller holds mu.
func (s *Store) discardCopy(c *databaseCopy) {
	delete(s.logPins, c.logPin)
	s.removeCopyFile(c)
}

// removeCopyFile deletes the file of a copy that nobody reads, if it still exists. The caller holds mu.
func (s *Store) removeCopyFile(c *databaseCopy) {
	if s.latestCopy == c {
		s.latestCopy = nil
	}
	if err := os.Remove(c.path); err != nil && !errors.Is(err, os.ErrNotExist) {
		s.log.Warn("a copy of the database stays behind", obs.Path(c.path), obs.Err(err))
	}
}

// releaseCopy records that a reader of c has finished. The log stays for the grace period, because the
// follower needs the entries after the copy. So does the file, for a retry or another follower,
// unless disk space is low.
func (s *Store) releaseCopy(c *databaseCopy) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.openReaders--
	c.lastReaderClosedAt = time.Now()
	if c.openReaders == 0 && s.cfg.DiskLow != nil && s.cfg.DiskLow() {
		s.removeCopyFile(c)
	}
	time.AfterFunc(s.copyRetention, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if c.openReaders == 0 && time.Since(c.lastReaderClosedAt) >= s.copyRetention {
			s.discardCopy(c)
		}
	})
}

// copyReader is a copy on its way to another node.
type copyReader struct {
	*os.File
	store  *Store
	source *databaseCopy
	once   sync.Once
}

// Close lets go of the copy.
func (r *copyReader) Close() (err error) {
	r.once.Do(func() {
		if r.File != nil {
			err = r.File.Close()
		}
		r.store.releaseCopy(r.source)
	})
	return err
}

package fsm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/obs"
)

// MarkSnapshot turns the database into a snapshot: it writes all dirty rows and the marker in one
// transaction and fsyncs it. Apply continues meanwhile. The applied index is at least the marker's
// index afterwards, because entries such as barriers advance the log without reaching Apply.
func (m *Machine) MarkSnapshot(ctx context.Context, marker SnapshotMarker) error {
	if old, ok := m.LatestSnapshotMarker(); ok && marker.Index < old.Index {
		return fmt.Errorf("marker %d is older than %d", marker.Index, old.Index)
	}
	start := time.Now()
	if err := m.flushNow(flushOptions{snapshotMarker: &marker, fsync: true, evenIfUnchanged: true}); err != nil {
		return fmt.Errorf("mark snapshot %d: %w", marker.Index, err)
	}
	m.appliedSignal.Broadcast()
	m.log.DebugContext(ctx, "snapshot marked", obs.LogIndex(marker.Index), obs.Term(marker.Term), obs.Elapsed(time.Since(start)))
	return nil
}

// CopyDatabaseTo writes a consistent copy of the live database to a new file and returns
// its size. The copy holds the marker, and rows that may be newer than it. The
// writer goes on meanwhile.
func (m *Machine) CopyDatabaseTo(ctx context.Context, path string) (size int64, err error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return 0, err
	}
	snapshot, err := m.beginReadSnapshot(ctx)
	if err != nil {
		return 0, m.liveStore.HandleReadError(err)
	}
	defer m.liveStore.SwapMu.RUnlock()
	defer func() { err = errors.Join(err, snapshot.Close()) }()
	return snapshot.CopyTo(ctx, path, m.cfg.DiskReserve())
}

// beginReadSnapshot flushes and starts a read transaction that sees everything applied so far.
// Without one, a copy would restart after every flush. On success the caller holds live.SwapMu for
// reading, which blocks InstallSnapshot, and must release it.
func (m *Machine) beginReadSnapshot(ctx context.Context) (*database.ReadSnapshot, error) {
	m.flusher.mu.Lock()
	defer m.flusher.mu.Unlock()
	if err := m.flushLocked(flushOptions{}); err != nil {
		return nil, err
	}
	m.liveStore.SwapMu.RLock()
	snapshot, err := m.liveStore.DB.BeginSnapshot(ctx)
	if err != nil {
		m.liveStore.SwapMu.RUnlock()
	}
	return snapshot, err
}

// InstallSnapshot replaces the database by a received file: it is checked, becomes the
// next generation, and is opened. The file is moved away. Nobody calls Apply
// meanwhile; readers wait.
//
// A backup has no marker and is installed at the given one, which is ignored for other files. The
// cluster keeps its ID. New IDs are above at.Index, and earlier events count as trimmed.
//
// A file that is refused leaves everything as it was.
func (m *Machine) InstallSnapshot(ctx context.Context, path string, at SnapshotMarker) (SnapshotMarker, error) {
	m.flusher.mu.Lock()
	defer m.flusher.mu.Unlock()
	if err := m.fatalError(); err != nil {
		return SnapshotMarker{}, err
	}
	start := time.Now()
	if err := database.CheckWALMatches(path); err != nil {
		return SnapshotMarker{}, err
	}
	restoring := at.Index > 0 && database.IsBackup(ctx, path)
	if restoring {
		if err := m.backupToSnapshot(ctx, path, at); err != nil {
			return SnapshotMarker{}, err
		}
	}
	marker, err := m.checkSnapshotFile(ctx, path)
	if err != nil {
		return SnapshotMarker{}, err
	}
	// It is another file than the one that it is a copy of.
	if err := database.AssignNewStamp(ctx, path); err != nil {
		return SnapshotMarker{}, fmt.Errorf("install snapshot %d: %w", marker.Index, database.ExplainError(path, err))
	}
	next, err := m.dbGeneration.MoveIntoNextGeneration(path)
	if err == nil && !restoring { // a backup has been checked already
		err = m.markIfCorrupt(ctx, next)
	}
	if err != nil {
		return SnapshotMarker{}, fmt.Errorf("install snapshot %d: %w", marker.Index, err)
	}
	m.verifier.Stop()
	m.liveStore.SwapMu.Lock()
	defer m.liveStore.SwapMu.Unlock()
	if err := m.switchGeneration(ctx, next); err != nil {
		return SnapshotMarker{}, fmt.Errorf("install snapshot %d: %w", marker.Index, err)
	}
	m.appliedSignal.Broadcast()
	m.log.InfoContext(ctx, "snapshot installed", obs.LogIndex(m.appliedIndex.Load()), obs.Path(m.liveStore.DB.Path), obs.Elapsed(time.Since(start)))
	return marker, nil
}

// switchGeneration switches to a generation once that has been opened, loaded and synced. The
// caller has exclusive use of the machine. What was there is deleted last: an error
// before leaves it in use, and a crash leaves one of the two to the next start.
func (m *Machine) switchGeneration(ctx context.Context, next database.Generation) error {
	m.unpinDatabaseFiles()
	defer m.pinDatabaseFiles()
	old, before := m.dbGeneration, m.liveStore.DB
	m.dbGeneration = next
	if err := m.openGeneration(ctx); err != nil {
		m.dbGeneration = old
		return errors.Join(err, next.Remove())
	}
	before.Close()
	if err := m.dbGeneration.MakeCurrent(); err != nil {
		m.stopWithError(fmt.Errorf("take the received database into use: %w", err))
		return err
	}
	return old.Remove()
}

// checkSnapshotFile checks that a received database is intact, is a snapshot, and is not older than
// this node's state. It returns the file's marker.
func (m *Machine) checkSnapshotFile(ctx context.Context, path string) (marker SnapshotMarker, err error) {
	var applied, index, term, confIndex int64
	err = database.CheckReceivedFile(ctx, path, m.cfg.migrations, m.log, func(q database.Queryer) error {
		err := q.QueryRowContext(ctx, "SELECT applied_index, marker_index, marker_term, marker_conf_index, marker_conf FROM meta").
			Scan(&applied, &index, &term, &confIndex, &marker.Configuration)
		if err == nil {
			marker.Configuration, err = record.VerifyChecksum(marker.Configuration)
		}
		return database.ExplainError(path, err)
	})
	if err != nil {
		return marker, err
	}
	marker.Index, marker.Term, marker.ConfigurationIndex = uint64(index), uint64(term), uint64(confIndex) //nolint:gosec // log indexes
	switch have := m.appliedIndex.Load(); {
	case index == 0:
		return marker, job.Errorf(job.Invalid, "snapshot_unmarked", "%s holds no snapshot marker; it is a copy of a database that never was a snapshot", path)
	case applied < index:
		return marker, job.Errorf(job.Invalid, "snapshot_behind", "%s holds rows up to log index %d, but claims to be a snapshot of %d", path, applied, index)
	case uint64(applied) < have: //nolint:gosec // a log index
		return marker, job.Errorf(job.Invalid, "snapshot_older", "%s ends at log index %d, and this node is at %d already", path, applied, have)
	}
	return marker, nil
}

// Reset quarantines the database, returns where it is now, and goes on with an empty
// one. Nobody calls Apply meanwhile; readers wait. A database that was already empty is deleted
// instead, and the path is "".
func (m *Machine) Reset(ctx context.Context) (quarantined string, err error) {
	m.flusher.mu.Lock()
	defer m.flusher.mu.Unlock()
	if err := m.fatalError(); err != nil {
		return "", err
	}
	m.verifier.Stop()
	m.liveStore.SwapMu.Lock()
	defer m.liveStore.SwapMu.Unlock()
	m.unpinDatabaseFiles()
	m.liveStore.DB.Close()
	if quarantined, err = m.replaceWithEmpty(ctx); err != nil {
		err = fmt.Errorf("begin with an empty database: %w", err)
		m.stopWithError(err)
		return "", err
	}
	m.pinDatabaseFiles()
	m.appliedSignal.Broadcast()
	m.log.InfoContext(ctx, "database quarantined, an empty one begun", obs.Path(quarantined))
	return quarantined, nil
}

// replaceWithEmpty replaces the closed database by an empty one.
func (m *Machine) replaceWithEmpty(ctx context.Context) (quarantined string, err error) {
	if quarantined, err = database.Quarantine(m.cfg.Dir); err != nil {
		return "", err
	}
	// A node resets the empty database that replaced a damaged one. That must not displace the
	// damaged one as the latest.
	if m.appliedIndex.Load() == 0 && m.ClusterID() == "" {
		if err := os.RemoveAll(quarantined); err != nil {
			return "", err
		}
		quarantined = ""
	}
	if m.dbGeneration, err = database.CurrentGeneration(m.cfg.Dir); err != nil {
		return "", err
	}
	if err := m.openGeneration(ctx); err != nil {
		return "", err
	}
	return quarantined, m.dbGeneration.FinishStartup(m.appliedIndex.Load() == 0)
}

package fsm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/sys/bulkio"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"golang.org/x/sync/errgroup"
)

// MarkSnapshot turns the database into a Raft snapshot. It writes all dirty rows and the marker in
// one transaction, with fsync. Apply can run concurrently.
//
// The marker's index can be ahead of the applied index, because entries such as Raft barriers never
// reach Apply. In that case, MarkSnapshot raises the applied index to match.
func (m *Machine) MarkSnapshot(ctx context.Context, marker SnapshotMarker) error {
	if old, ok := m.LatestSnapshotMarker(); ok && marker.Index < old.Index {
		return fmt.Errorf("snapshot marker at index %d is older than the current marker at index %d", marker.Index, old.Index)
	}

	start := time.Now()
	if err := m.flushNow(flushOptions{snapshotMarker: &marker, fsync: true, evenIfUnchanged: true}); err != nil {
		return fmt.Errorf("mark snapshot %d: %w", marker.Index, err)
	}
	m.appliedSignal.Broadcast()
	m.log.DebugContext(ctx, "snapshot marked", obs.LogIndex(marker.Index), obs.Term(marker.Term), obs.Elapsed(time.Since(start)))
	return nil
}

// CopyDatabaseTo writes a consistent copy of the live database to path, replacing any existing
// file, and returns its size in bytes. The copy contains the snapshot marker, and its rows may be
// newer than the marker. Apply and flushes can run concurrently.
//
// It also checks the pages, schema and checksums, so that damage does not spread to another node. It
// returns damage as an error without calling Config.OnDamage, because this may be the last database.
func (m *Machine) CopyDatabaseTo(ctx context.Context, path string) (size int64, err error) {
	checkStructure := func(ctx context.Context, q database.Queryer) error {
		return integrity.CheckStructure(ctx, q, m.cfg.migrations)
	}
	return m.copyDatabase(ctx, path,
		integrity.CheckPages, checkStructure, integrity.CheckRowChecksums, integrity.CheckSegmentChecksums)
}

// copyDatabase copies the live database to path if it passes the checks.
func (m *Machine) copyDatabase(
	ctx context.Context, path string, checks ...func(context.Context, database.Queryer) error,
) (size int64, err error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return 0, err
	}

	toCopy, toCheck, err := m.beginReadSnapshots(ctx)
	if err != nil {
		return 0, m.liveStore.HandleReadError(err)
	}
	defer m.liveStore.SwapMu.RUnlock() // locked by beginReadSnapshots
	defer func() { err = errors.Join(err, toCopy.Close(), toCheck.Close()) }()

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		for _, check := range checks {
			if err := check(ctx, toCheck); err != nil {
				return database.ExplainError(m.liveStore.DB.Path, err)
			}
		}
		return nil
	})
	group.Go(func() (err error) {
		size, err = toCopy.CopyTo(ctx, path, m.cfg.DiskReserve())
		return err
	})

	if err := group.Wait(); err != nil {
		_ = bulkio.Remove(path) // the copy may have finished before a check failed
		return 0, m.RecordIfDamage(err)
	}
	return size, nil
}

// beginReadSnapshots flushes and then starts two read transactions that see the same rows: everything
// applied so far. Outside a transaction, a copy would start over after every flush.
//
// On success, SwapMu is left read-locked, which blocks InstallSnapshot. The caller must unlock it.
func (m *Machine) beginReadSnapshots(ctx context.Context) (first, second *database.ReadTx, err error) {
	m.flusher.mu.Lock()
	defer m.flusher.mu.Unlock()
	if err := m.flushLocked(flushOptions{}); err != nil {
		return nil, nil, err
	}

	first, err = m.liveStore.DB.BeginSnapshot(ctx)
	if err != nil {
		return nil, nil, err
	}
	second, err = m.liveStore.DB.BeginSnapshot(ctx)
	if err != nil {
		return nil, nil, errors.Join(err, first.Close())
	}
	m.liveStore.SwapMu.RLock() // the flush lock has prevented a swap until now
	return first, second, nil
}

// InstallSnapshot replaces the database with the file at path. It validates the file, moves it into
// the next generation's directory and opens it. The caller must not call Apply concurrently.
// Readers block during the switch.
//
// A snapshot file contains its own marker, so backupPosition is ignored. A backup file has no marker,
// so it is installed at backupPosition. After a backup is installed, the cluster keeps its cluster
// ID. IDs issued from then on are higher than backupPosition.Index, and all earlier events count as
// trimmed.
//
// If the file is rejected, the current database stays in use, unchanged.
func (m *Machine) InstallSnapshot(ctx context.Context, path string, backupPosition SnapshotMarker) (SnapshotMarker, error) {
	m.flusher.mu.Lock()
	defer m.flusher.mu.Unlock()
	if err := m.fatalError(); err != nil {
		return SnapshotMarker{}, err
	}

	start := time.Now()
	if err := database.CheckWALMatches(path); err != nil {
		return SnapshotMarker{}, err
	}
	isBackup, err := database.IsBackup(ctx, path)
	// Other errors mean that the file can be opened but not read. checkSnapshotFile explains those below.
	if database.IsOpenError(err) {
		return SnapshotMarker{}, database.ExplainError(path, err)
	}

	restoring := backupPosition.Index > 0 && isBackup
	if restoring {
		if err := m.backupToSnapshot(ctx, path, backupPosition); err != nil {
			return SnapshotMarker{}, err
		}
	}

	marker, err := m.checkSnapshotFile(ctx, path)
	if err != nil {
		return SnapshotMarker{}, err
	}

	next, err := m.stageGeneration(ctx, path, restoring)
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
	m.log.InfoContext(ctx, "snapshot installed",
		obs.LogIndex(m.appliedIndex.Load()), obs.Path(m.liveStore.DB.Path), obs.Elapsed(time.Since(start)))
	return marker, nil
}

// stageGeneration moves a received database into the next generation's directory, without using it yet.
func (m *Machine) stageGeneration(ctx context.Context, path string, isBackup bool) (next database.Generation, err error) {
	// A stamp is an ID that ties a database file to its write-ahead log. The received copy still
	// has the stamp of the original database. Assign a new stamp, so that the copy can never be
	// opened with the original's write-ahead log.
	if err := database.AssignNewStamp(ctx, path); err != nil {
		return next, database.ExplainError(path, err)
	}

	next, err = m.dbGeneration.MoveIntoNextGeneration(path)
	if err != nil || isBackup { // a backup's rows were checked before the restore
		return next, err
	}
	return next, m.markIfCorrupt(ctx, next)
}

// switchGeneration opens, loads and syncs the next database generation, and then makes it current.
// The caller must have exclusive use of the machine.
//
// The old generation is deleted only as the last step. If the new generation fails to open, the old
// generation stays in use. A crash at any point also leaves a usable generation.
func (m *Machine) switchGeneration(ctx context.Context, next database.Generation) error {
	m.untrackDatabaseFiles()
	defer m.trackDatabaseFiles()
	old, oldDB := m.dbGeneration, m.liveStore.DB
	m.dbGeneration = next
	if err := m.openGeneration(ctx); err != nil {
		m.dbGeneration = old
		return errors.Join(err, next.Remove())
	}

	oldDB.Close()
	if err := m.dbGeneration.MakeCurrent(); err != nil {
		m.stopWithError(fmt.Errorf("switch to the received database: %w", err))
		return err
	}
	return old.Remove()
}

// checkSnapshotFile checks that a received database is intact, is a snapshot, and is not older than
// this node's state. It returns the file's marker.
func (m *Machine) checkSnapshotFile(ctx context.Context, path string) (marker SnapshotMarker, err error) {
	var fileIndex uint64
	err = database.CheckReceivedFile(ctx, path, m.cfg.migrations, m.log, func(q database.Queryer) error {
		err := q.QueryRowContext(ctx, "SELECT applied_index, marker_index, marker_term, marker_conf_index, marker_conf FROM meta").
			Scan(&fileIndex, &marker.Index, &marker.Term, &marker.ConfigurationIndex, &marker.Configuration)
		if err == nil {
			marker.Configuration, err = record.VerifyChecksum(marker.Configuration)
		}
		return database.ExplainError(path, err)
	})
	if err != nil {
		return marker, err
	}

	localIndex := m.appliedIndex.Load()
	switch {
	case marker.Index == 0:
		return marker, job.Errorf(job.Invalid, "snapshot_unmarked", "%s is not a snapshot: the database has no snapshot marker", path)
	case fileIndex < marker.Index:
		return marker, job.Errorf(job.Invalid, "snapshot_behind",
			"%s contains rows up to log index %d, but its snapshot marker is at index %d", path, fileIndex, marker.Index)
	case fileIndex < localIndex:
		return marker, job.Errorf(job.Invalid, "snapshot_older",
			"%s ends at log index %d, but this node has already applied index %d", path, fileIndex, localIndex)
	}
	return marker, nil
}

// Reset moves the database to a quarantine directory and continues with an empty database. It
// returns the path of the quarantine directory. If the database was already empty, Reset deletes it
// instead and returns "".
//
// The caller must not call Apply concurrently. Readers block during the switch.
func (m *Machine) Reset(ctx context.Context) (quarantined string, err error) {
	m.flusher.mu.Lock()
	defer m.flusher.mu.Unlock()
	if err := m.fatalError(); err != nil {
		return "", err
	}

	m.verifier.Stop()
	m.liveStore.SwapMu.Lock()
	defer m.liveStore.SwapMu.Unlock()
	m.untrackDatabaseFiles()
	m.liveStore.DB.Close()
	quarantined, err = m.replaceWithEmpty(ctx)
	if err != nil {
		err = fmt.Errorf("reset to an empty database: %w", err)
		m.stopWithError(err)
		return "", err
	}

	m.trackDatabaseFiles()
	m.appliedSignal.Broadcast()
	m.log.InfoContext(ctx, "database quarantined and replaced with an empty one", obs.Path(quarantined))
	return quarantined, nil
}

// replaceWithEmpty quarantines the closed database and opens an empty one.
func (m *Machine) replaceWithEmpty(ctx context.Context) (quarantined string, err error) {
	quarantined, err = database.Quarantine(m.cfg.Dir)
	if err != nil {
		return "", err
	}

	// Don't keep an empty database in quarantine. An earlier reset may have quarantined a corrupt
	// database and created this empty one in its place. The corrupt database is worth inspecting,
	// so it should remain the newest in quarantine.
	if m.appliedIndex.Load() == 0 && m.ClusterID() == "" {
		if err := os.RemoveAll(quarantined); err != nil {
			return "", err
		}
		quarantined = ""
	}

	m.dbGeneration, err = database.CurrentGeneration(m.cfg.Dir)
	if err != nil {
		return "", err
	}
	if err := m.openGeneration(ctx); err != nil {
		return "", err
	}
	return quarantined, m.dbGeneration.FinishStartup()
}

package fsm

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// Backup writes a backup to a single file and fsyncs the file. The backup contains all state
// applied before the call, along with createdAt and version. Backup also checks the pages,
// indexes and rows of the copy (see integrity.CheckCopy). It is safe to call Apply while
// Backup is running.
//
// A corrupt row causes an error and is reported to Config.OnDamage. If Backup fails, it keeps any
// existing file at path and leaves no partial file behind.
func (m *Machine) Backup(ctx context.Context, path string, createdAt time.Time, version string) (backupfile.Info, error) {
	return m.backupFromReader(ctx, path, backupfile.Options{CreatedAt: createdAt, ProgramVersion: version})
}

// CompressedBackup is like Backup, but writes a compressed file, encrypted to any Config.BackupRecipients.
func (m *Machine) CompressedBackup(ctx context.Context, path string, createdAt time.Time, version string) (backupfile.Info, error) {
	return m.backupFromReader(ctx, path, backupfile.Options{
		CreatedAt:      createdAt,
		ProgramVersion: version,
		Compress:       true,
	})
}

func (m *Machine) backupFromReader(ctx context.Context, path string, opts backupfile.Options) (backupfile.Info, error) {
	if err := m.checkBackupSpace(path); err != nil {
		return backupfile.Info{}, err
	}
	return m.writeBackup(ctx, path, opts, func(part string) error {
		_, err := m.copyDatabase(ctx, part) // backupfile.Create checks the copy
		return err
	})
}

// BackupFromWriter is like CompressedBackup, but works even after the database files have been deleted. It
// reads through the write connection, which still has the files open. Flushes are blocked during
// the copy. Call it after Run and before Close.
func (m *Machine) BackupFromWriter(ctx context.Context, path string, createdAt time.Time, version string) error {
	opts := backupfile.Options{CreatedAt: createdAt, ProgramVersion: version, Compress: true}
	_, err := m.writeBackup(ctx, path, opts, func(part string) error {
		m.flusher.mu.Lock()
		defer m.flusher.mu.Unlock()
		if err := m.flushLocked(flushOptions{}); err != nil {
			return err
		}

		checkSpace := func(size int64) error { return backupfile.CheckFreeSpace(part, size, 0) }
		return m.liveStore.DB.CopyFromWriter(ctx, part, checkSpace)
	})
	return err
}

// writeBackup calls copyTo to copy the database, turns the copy into a backup file and logs the
// result.
func (m *Machine) writeBackup(
	ctx context.Context, path string, opts backupfile.Options, copyTo func(string) error,
) (backupfile.Info, error) {
	opts.Diverged = m.MayHaveDiverged()
	opts.Recipients = m.cfg.BackupRecipients

	start, lastChange := time.Now(), m.LastEntryTime().Time()
	info, err := backupfile.Create(ctx, path, opts, copyTo, func(err error) error {
		// A corrupt copy means that the live database is corrupt too.
		return m.liveStore.HandleReadError(database.ExplainError(m.liveStore.DB.Path, err))
	})
	if err != nil {
		return info, m.RecordIfDamage(err)
	}

	integrity.LogAnomalies(ctx, m.log, info.Anomalies)
	if info.Diverged {
		m.log.WarnContext(ctx, "the backup may contain incorrect data, because this node reports diverged replicas", obs.Path(path))
	}
	m.log.InfoContext(ctx, "backup created",
		obs.Path(path), obs.LogIndex(info.AppliedIndex), slog.Time("last_change", lastChange), obs.Elapsed(time.Since(start)))
	return info, nil
}

// SetDivergenceAlarm records whether this replica differs from other replicas, with no majority to
// decide which is correct.
func (m *Machine) SetDivergenceAlarm(on bool) { m.divergenceAlarm.Store(on) }

// MayHaveDiverged reports whether the divergence alarm is set or the database came from a corrupt
// snapshot. Backups that are created in this state are marked; see backupfile.Info.Diverged.
func (m *Machine) MayHaveDiverged() bool { return m.divergenceAlarm.Load() || m.HasCorruptSnapshot() }

// checkBackupSpace returns an error if the disk that holds path has no space for a copy of the
// database.
func (m *Machine) checkBackupSpace(path string) error {
	m.liveStore.SwapMu.RLock()
	databasePath := m.liveStore.DB.Path
	m.liveStore.SwapMu.RUnlock()

	info, err := os.Stat(databasePath)
	if err != nil {
		return err
	}
	return backupfile.CheckFreeSpace(path, info.Size(), m.cfg.DiskReserve())
}

// backupToSnapshot converts a backup file, in place, into a snapshot at the given log position. After
// the restore, IDs, revisions and other counters continue from position.Index (see NextCounterBase).
// The caller must hold the flush lock.
func (m *Machine) backupToSnapshot(ctx context.Context, path string, position SnapshotMarker) error {
	now := m.Now()
	// Agents may still be running attempts that the backup does not record. Dispatching is delayed
	// after the restore until the leases of those attempts have expired.
	delay, err := m.longestActiveLease(ctx)
	if err != nil {
		return err
	}

	settings := m.Settings()
	delay = max(delay, settings.RestoreDelayRemaining(now)) // left over from an earlier restore
	if slices.ContainsFunc(m.Agents(), hasRemoteHandler) {
		// Work that a handler started on a remote system can outlast its attempt, so it may be running
		// even if no job is active. The scheduler waits for such work only if the delay is nonzero.
		delay = max(delay, settings.EffectiveSettings().LongestLease)
	}

	m.liveStore.ApplyMu.Lock()
	state := m.state
	target := backupfile.RestoreTarget{
		Index:                 position.Index,
		Term:                  position.Term,
		ConfigurationIndex:    position.ConfigurationIndex,
		Configuration:         position.Configuration,
		ClusterID:             state.ClusterID,
		LastID:                state.LastIssuedID,
		LastLogChunkID:        state.LastLogChunkID,
		LastEntryTime:         state.LastEntryTime,
		Now:                   now,
		LongestLease:          state.applier.Settings.LongestLease,
		RestoreDelayDuration:  delay,
		FormerClusterIDs:      settings.FormerClusterIDs,
		AccessState:           state.tables.AccessState(),
		Database:              m.liveStore.DB,
		HadForeignRestore:     settings.ForeignRestoreIndex != 0,
		DefaultRetentionBytes: settings.DefaultRetentionBytes,
		RolloutLocks:          map[model.Key]*record.LockRow{},
	}
	state.tables.RolloutLocks.Each(func(key model.Key, row *record.LockRow) { target.RolloutLocks[key] = row })
	m.liveStore.ApplyMu.Unlock()

	// The conversion copies this cluster's identities and secrets from SQLite, so flush them first.
	if target.AccessState != (model.AccessState{}) {
		if err := m.flushLocked(flushOptions{}); err != nil {
			return err
		}
	}
	return backupfile.ConvertToSnapshot(ctx, path, target)
}

func hasRemoteHandler(a *model.Agent) bool {
	return slices.ContainsFunc(a.Capabilities, func(c job.Capability) bool { return c.RemoteTimeoutMillis > 0 })
}

// longestActiveLease returns the longest lease of any active job, or 0 if no job is active. This is
// how long an agent could keep running its current jobs after losing its connection.
func (m *Machine) longestActiveLease(ctx context.Context) (longest job.Duration, err error) {
	clusterLease := m.Settings().EffectiveSettings().LongestLease

	// Check the jobs in memory too, because SQLite may not have the latest dispatches yet.
	m.liveStore.Tables.Jobs.Each(func(_ job.ID, j *model.Job) {
		if j.State.Active() {
			longest = max(longest, j.AttemptLease(), clusterLease)
		}
	})
	err = m.queryReader.EachActiveJob(ctx, func(j *model.Job) error {
		longest = max(longest, j.AttemptLease(), clusterLease)
		return nil
	})
	return longest, err
}

// RecoveryDispatchDelay returns how long no job may start if a cluster is recovered from the current state.
func (m *Machine) RecoveryDispatchDelay(ctx context.Context) (job.Duration, error) {
	if err := m.Flush(ctx); err != nil {
		return 0, err
	}

	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	return backupfile.DispatchDelay(ctx, m.liveStore.DB.ScanPool)
}

// RolloutTerminations returns the commands that terminate all rollouts, for a cluster that is recovered from
// the current state. The lost nodes may have deployed a newer release.
func (m *Machine) RolloutTerminations(ctx context.Context) ([]command.Item, error) {
	if err := m.Flush(ctx); err != nil {
		return nil, err
	}

	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()

	roots, err := backupfile.RolloutRoots(ctx, m.liveStore.DB.ScanPool)
	items := make([]command.Item, len(roots))
	for i, run := range roots {
		terminate := &command.SendRunMessage{Run: run.ID, Message: backupfile.RolloutTermination()}
		items[i] = command.Item{Namespace: run.Namespace, Command: terminate}
	}
	return items, err
}

// OpenForReplay moves the backup at path, which must have passed backupfile.Verify, into dir and opens
// it. Unlike a restore, it changes no replicated state, so applying the cluster's later log entries
// reproduces the cluster's state exactly.
func OpenForReplay(ctx context.Context, dir, path string, info backupfile.Info) (*Machine, error) {
	gen, err := database.CreateFirstGeneration(dir)
	if err != nil {
		return nil, err
	}
	if err := backupfile.ConvertToReplica(ctx, path, info); err != nil {
		return nil, err
	}

	if err := errors.Join(os.Rename(path, gen.DatabasePath()), gen.MakeCurrent()); err != nil {
		return nil, err
	}

	m, err := Open(ctx, Config{Dir: dir})
	if err != nil {
		return nil, err
	}
	m.SetDivergenceAlarm(info.Diverged)
	return m, nil
}

package fsm

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/obs"
)

// BackupInfo is what a backup says of itself.
type BackupInfo struct {
	CreatedAt job.Time
	// ClusterID is that of the cluster it was made in.
	ClusterID string
	// Index and Term are those of the last log entry that it holds.
	Index, Term uint64
	// LastID is the highest ID that had been issued.
	LastID job.ID
	// Version is that of the program that made it.
	Version string
	Size    int64
	// Anomalies are those of the rows. Only Machine.Backup sets them.
	Anomalies job.AnomalyReport
}

// A backup is a copy of the database without anything that ties it to a log: its
// applied index and its marker are 0, and it has no stamp. The table says that it was
// meant so, and what it holds; it goes when the backup is installed. A digest of all of
// it follows (digest.go).
const (
	sqlBackupTable = "CREATE TABLE backup (made_at INTEGER, cluster_id TEXT, applied_index INTEGER, applied_term INTEGER, version TEXT)"
	sqlMakeBackup  = sqlBackupTable + `;
INSERT INTO backup SELECT ?, cluster_id, applied_index, applied_term, ? FROM meta;
UPDATE meta SET stamp = NULL, applied_index = 0, applied_term = 0, conf_index = 0, conf = NULL, marker_index = 0, marker_term = 0, marker_conf_index = 0, marker_conf = NULL`
	sqlReadBackup = "SELECT made_at, cluster_id, applied_index, applied_term, version, (SELECT last_id FROM meta) FROM backup"
	// The recorded time goes on from the later one, but not from one that the clock has
	// not reached: a clock that was set forward and back is forgotten with a restore.
	// The jobs that were submitted since the backup are gone, but their ids are not
	// given again; whoever follows the events learns that some are missing. The backup's events
	// stay in the table until the next trim, for triggers that had not processed them: see
	// SubscribeStored.
	sqlRestoreBackup = `DROP TABLE backup;
DELETE FROM feed WHERE idx >= ?1;
UPDATE meta SET applied_index = ?1, applied_term = ?2, marker_index = ?1, marker_term = ?2, conf_index = ?3, conf = ?4, marker_conf_index = ?3, marker_conf = ?4,
	cluster_id = CASE ?5 WHEN '' THEN cluster_id ELSE ?5 END,
	last_id = max(last_id, ?6, ?1), last_chunk = max(last_chunk, ?7), last_time = min(max(last_time, ?8), ?9),
	feed_trimmed = ?1, feed_bytes = (SELECT coalesce(sum(length(doc)), 0) FROM feed)`
)

// backupHeadroom is the bytes that must be free after a backup if there is no disk reserve.
const backupHeadroom = 32 << 20

// Backup writes everything that was applied before the call to one file, fsynced,
// and checks its rows as a restore will (CodeInconsistent). One that is damaged is an error
// of which Config.OnDamage is told. A file of that name is replaced once the backup is
// whole; after an error nothing is left behind. Apply goes on meanwhile. madeAt and
// version are kept in it.
func (m *Machine) Backup(ctx context.Context, path string, madeAt time.Time, version string) (BackupInfo, error) {
	if err := m.checkBackupSpace(path); err != nil {
		return BackupInfo{}, err
	}
	return m.writeBackup(ctx, path, madeAt, version, func(part string) error {
		_, err := m.CopyTo(ctx, part)
		return err
	})
}

// RescueBackup is like Backup, but reads through the writer's open connection, so it works after the
// database files have been deleted. It blocks flushes. Call it after Run and before Close.
func (m *Machine) RescueBackup(ctx context.Context, path string, madeAt time.Time, version string) error {
	_, err := m.writeBackup(ctx, path, madeAt, version, func(part string) error {
		m.flushMu.Lock()
		defer m.flushMu.Unlock()
		if err := m.flushLocked(flushOptions{allRows: true}); err != nil {
			return err
		}
		return m.store.CopyFromWriter(ctx, part, func(size int64) error { return CheckFreeSpace(part, size, 0) })
	})
	return err
}

// writeBackup turns the copy of the database that copyTo writes into a verified backup at path.
func (m *Machine) writeBackup(ctx context.Context, path string, madeAt time.Time, version string, copyTo func(string) error) (info BackupInfo, err error) {
	start := time.Now()
	part := path + ".part"
	defer func() {
		if err != nil {
			_ = os.Remove(part)
			_ = os.Remove(part + "-journal")
		}
	}()
	if err := copyTo(part); err != nil {
		return info, err
	}
	if err := convertToBackup(ctx, part, madeAt, version); err != nil {
		return info, fmt.Errorf("make a backup of the copy: %w", database.Explain(part, err))
	}
	if info, err = readBackupInfo(ctx, part); err != nil {
		return info, err
	}
	consistent := func(ctx context.Context, tx database.Queryer) (err error) {
		info.Anomalies, err = checkConsistent(ctx, tx, info.Index)
		return err
	}
	if err := database.RunFileChecks(ctx, part, checkRowChecksums, consistent); err != nil {
		return info, m.readError(database.Explain(m.store.Path, err)) // what was copied is
	}
	if err := addTrailer(ctx, part); err != nil {
		return info, err
	}
	info.Size += trailerSize
	if err := database.SyncPath(part); err != nil {
		return info, err
	}
	if err := os.Rename(part, path); err != nil {
		return info, err
	}
	LogAnomalies(ctx, m.log, info.Anomalies)
	m.log.InfoContext(ctx, "backup made", obs.Path(path), obs.Index(info.Index), obs.Took(time.Since(start)))
	return info, database.SyncPath(filepath.Dir(path))
}

// checkBackupSpace refuses a copy of the database that the disk cannot hold.
func (m *Machine) checkBackupSpace(path string) error {
	m.swapMu.RLock()
	db := m.store.Path
	m.swapMu.RUnlock()
	info, err := os.Stat(db)
	if err != nil {
		return err
	}
	return CheckFreeSpace(path, info.Size(), m.cfg.DiskReserve())
}

// CheckFreeSpace returns an error of code "disk_full" when the disk of path has no room
// for a file of that size: see SpaceNeeded.
func CheckFreeSpace(path string, size, reserve int64) error {
	free, err := disk.Free(filepath.Dir(path))
	if err != nil {
		return job.Errorf(job.Invalid, "backup_folder", "the folder %s cannot be used (%v)", filepath.Dir(path), err)
	}
	if need := SpaceNeeded(size, reserve); free < need {
		return job.Errorf(job.Unavailable, "disk_full", "the disk that holds %s has %d MiB free, and %d MiB are needed; add disk space",
			path, free>>20, disk.CeilMiB(need))
	}
	return nil
}

// SpaceNeeded returns the free bytes that a backup file of the given size needs. The file may use most
// of the disk reserve, because a backup must still fit when the cluster stops accepting work.
func SpaceNeeded(size, reserve int64) int64 {
	if reserve == 0 {
		return size + backupHeadroom
	}
	return size + disk.KeepFree(reserve)
}

func convertToBackup(ctx context.Context, path string, madeAt time.Time, version string) error {
	return database.ExecOnFile(ctx, path, sqlMakeBackup, int64(job.TimeOf(madeAt)), version)
}

// CheckBackup reads all of a file, and returns what it says of itself when it is a
// backup that this program can restore: undamaged, ours, and of a schema that it
// knows. The file is not changed.
func CheckBackup(ctx context.Context, path string) (BackupInfo, error) {
	if err := checkBackupHeader(path); err != nil {
		return BackupInfo{}, err
	}
	if _, err := checkTrailer(ctx, path); err != nil {
		return BackupInfo{}, err
	}
	info, err := readBackupInfo(ctx, path)
	if err != nil {
		return info, err
	}
	if err := database.RunFileChecks(ctx, path, checkRowChecksums); err != nil {
		return info, errDamagedBackup(ctx, err)
	}
	return info, nil
}

// checkBackupHeader refuses what is something else altogether, and says what.
func checkBackupHeader(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return job.Errorf(job.Invalid, "backup_unreadable", "the file %s cannot be read (%s)", path, database.PathErrorReason(err))
	}
	defer f.Close()
	header := make([]byte, 72)
	if _, err := io.ReadFull(f, header); err != nil || !bytes.HasPrefix(header, []byte("SQLite format 3\x00")) ||
		binary.BigEndian.Uint32(header[68:]) != schema.ApplicationID {
		return errForeignBackup()
	}
	if version := int(binary.BigEndian.Uint32(header[60:])); version > schema.Newest && version < 1000 {
		return errNewerBackup(version)
	}
	return nil
}

func errForeignBackup() error {
	return job.Errorf(job.Invalid, "backup_foreign", "the file is not a backup of Orrery; give one that `orrery backup` has made")
}

// errNewerBackup is for a backup that a newer program has made.
func errNewerBackup(version int) error {
	return job.Errorf(job.Invalid, "schema_too_new",
		"the file has schema version %d and this program knows only up to %d; restore it with the version of Orrery that made it, or a newer one", version, schema.Newest)
}

// errDamagedBackup explains an error from reading a backup. A file that cannot be opened is not damaged.
func errDamagedBackup(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if database.IsOpenError(err) {
		return job.Errorf(job.Unavailable, "backup_unreadable", "the file cannot be opened (%v); check its permissions and the limit on open files, and try again", err)
	}
	return job.Errorf(job.Invalid, "backup_damaged", "the file is damaged (%v); give another backup", err)
}

func readBackupInfo(ctx context.Context, path string) (info BackupInfo, err error) {
	stat, err := os.Stat(path)
	if err != nil {
		return info, job.Errorf(job.Invalid, "backup_unreadable", "the file %s cannot be read (%s)", path, database.PathErrorReason(err))
	}
	info.Size = stat.Size()
	db, err := database.OpenImmutable(path)
	if err != nil {
		return info, err
	}
	defer db.Close()
	bad := func(err error) error { return errDamagedBackup(ctx, err) }
	var app, version, at, index, term int64
	if err := db.QueryRowContext(ctx, "SELECT (SELECT * FROM pragma_application_id), (SELECT * FROM pragma_user_version)").Scan(&app, &version); err != nil {
		return info, bad(err)
	}
	if app != schema.ApplicationID || version < 1 {
		return info, errForeignBackup()
	}
	if int(version) > schema.Newest {
		return info, errNewerBackup(int(version))
	}
	var answer string
	if err := db.QueryRowContext(ctx, "PRAGMA integrity_check(1)").Scan(&answer); err != nil {
		return info, bad(err)
	}
	if answer != "ok" {
		return info, bad(errors.New(answer))
	}
	for _, check := range []func() (string, error){
		func() (string, error) {
			return database.CheckSchemaObjects(ctx, db, schema.Migrations(), sqlBackupTable)
		},
		func() (string, error) { return database.CheckInvariants(ctx, db, backupInvariants) },
	} {
		if detail, err := check(); err != nil || detail != "" {
			return info, bad(cmp.Or(err, errors.New(detail)))
		}
	}
	if err := db.QueryRowContext(ctx, sqlReadBackup).Scan(&at, &info.ClusterID, &index, &term, &info.Version, &info.LastID); err != nil {
		return info, bad(err)
	}
	info.CreatedAt, info.Index, info.Term = job.Time(at), uint64(index), uint64(term) //nolint:gosec // log indexes
	return info, nil
}

// backupToSnapshot turns a backup into a snapshot at the given log index, which becomes the base of all
// counters (see NextBase).
func (m *Machine) backupToSnapshot(ctx context.Context, path string, at SnapshotMarker) error {
	size, err := checkTrailer(ctx, path)
	if err != nil {
		return err
	}
	if err := os.Truncate(path, size); err != nil {
		return err
	}
	now := job.TimeOf(time.Now())
	silent, err := m.longestActiveLease(ctx)
	if err != nil {
		return err
	}
	m.applyMu.Lock()
	cluster, id, chunk, last := m.state.clusterID, m.state.lastID, m.state.lastChunkID, m.state.lastTime
	clusterSchema, longest := m.state.schema, m.state.activeSettings.LongestLease
	m.applyMu.Unlock()
	silent = max(silent, m.Settings().RestoreHoldRemaining(now))
	err = database.EditFile(ctx, path, func(tx *sql.Tx) error {
		var foreign bool
		if err := tx.QueryRowContext(ctx, "SELECT cluster_id <> ? FROM meta", cluster).Scan(&foreign); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, sqlRestoreBackup, int64(at.Index), int64(at.Term), int64(at.ConfigurationIndex), record.CopyWithChecksum(at.Configuration), //nolint:gosec // log indexes
			cluster, int64(id), chunk, int64(last), int64(now))
		if err != nil {
			return err
		}
		return errors.Join(clearDigest(ctx, tx), editSettings(ctx, tx, clusterSchema, func(row *job.SettingsRow) {
			own := row.Settings().LongestLease
			if foreign { // the agents of the backup's cluster may still run attempts
				silent = max(silent, own)
			}
			if longest > own { // agents may hold a lease that was granted after the backup
				row.LongestLease = longest
			}
			row.RestoreIndex, row.RestoredAt, row.RestoreHold = at.Index, now, silent
		}))
	})
	if err != nil {
		return fmt.Errorf("make a snapshot of the backup: %w", database.Explain(path, err))
	}
	return nil
}

// longestActiveLease returns for how long an agent that nobody hears may go on executing what it has
// now; 0 when no agent has anything.
func (m *Machine) longestActiveLease(ctx context.Context) (longest job.Duration, err error) {
	lease := m.Settings().Settings().LongestLease
	m.state.tables.Jobs.Each(func(_ job.ID, j *job.Job) { // SQLite may not know yet that an agent has them
		if j.State.Active() {
			longest = max(longest, j.Lease, lease)
		}
	})
	err = m.EachActive(ctx, func(j *job.Job) error {
		longest = max(longest, j.Lease, lease)
		return nil
	})
	return longest, err
}

// editSettings changes the settings row of a backup. A backup that predates settings is migrated
// just far enough to store them, if the cluster's schema allows that. The leader proposes the later
// migrations, which also change rows.
func editSettings(ctx context.Context, tx *sql.Tx, clusterSchema int, change func(*job.SettingsRow)) error {
	var version int
	if err := tx.QueryRowContext(ctx, "PRAGMA user_version").Scan(&version); err != nil {
		return err
	}
	row := new(job.SettingsRow)
	if version >= schema.Settings {
		var doc []byte
		err := tx.QueryRowContext(ctx, "SELECT doc FROM settings WHERE name = ?", record.SettingsKey).Scan(&doc)
		if err != nil && !errors.Is(err, sql.ErrNoRows) {
			return err
		}
		if err == nil {
			if doc, err = record.VerifyChecksum(doc); err != nil {
				return err
			}
			if row, err = record.DecodeDoc[job.SettingsRow](doc); err != nil {
				return err
			}
		}
	}
	if max(version, clusterSchema) < schema.Settings {
		return nil // the cluster has a node that is too old for settings
	}
	change(row)
	if version < schema.Settings {
		exec := func(query string) error { _, err := tx.ExecContext(ctx, query); return err }
		if err := schema.Migrate(exec, schema.Migrations(), version, schema.Settings); err != nil {
			return err
		}
	}
	doc, err := row.MarshalMsg(nil)
	if err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, "INSERT OR REPLACE INTO settings (name, doc) VALUES (?, ?)", record.SettingsKey, record.AppendChecksum(doc))
	return err
}

// backupInvariants are what must be true of a backup besides. Its log index is that of the
// last entry that it holds, and stays far from where numbers end.
var backupInvariants = append(slices.Clone(database.Invariants), []database.Invariant{
	{Violation: "it does not say once when it was made", Query: "SELECT count(*) <> 1 FROM backup"},
	{Violation: "its log index or term is none", Query: "SELECT count(*) FROM backup WHERE applied_index NOT BETWEEN 0 AND 1 << 53 OR applied_term NOT BETWEEN 0 AND 1 << 31"},
}...)

package backupfile

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sys/bulkio"
)

// sqlRestoreBackup updates a backup's metadata so that the backup can be installed at a given index
// and term of the cluster's Raft log.
//
//   - The ID counters never decrease, so IDs that were issued after the backup are not reused.
//   - The digest is cleared, because the backup may come from a cluster with a different Raft log.
//   - The backup's events are marked as trimmed but are not deleted, because triggers may still
//     need to process them. See feed.Feed.SubscribeIncludingTrimmed.
const sqlRestoreBackup = `DROP TABLE backup;
DELETE FROM feed WHERE idx >= ?1;
UPDATE meta SET applied_index = ?1, applied_term = ?2, marker_index = ?1, marker_term = ?2, conf_index = ?3, conf = ?4, marker_conf_index = ?3, marker_conf = ?4,
	cluster_id = CASE ?5 WHEN '' THEN cluster_id ELSE ?5 END,
	last_id = max(last_id, ?6, ?1), last_chunk = max(last_chunk, ?7), last_time = max(last_time, ?8),
	digest = NULL, feed_trimmed = ?1, feed_bytes = (SELECT coalesce(sum(length(doc)), 0) FROM feed)`

// RestoreTarget describes the cluster that a backup is restored into.
type RestoreTarget struct {
	// Index and Term are the position in the log at which the backup is installed.
	Index, Term uint64
	// ConfigurationIndex and Configuration are the Raft membership at that position.
	ConfigurationIndex uint64
	Configuration      []byte

	ClusterID string
	// FormerClusterIDs is the cluster's model.SettingsRow.FormerClusterIDs.
	FormerClusterIDs []string
	// HadForeignRestore is set if the cluster's state descends from another cluster's backup.
	HadForeignRestore bool
	// LastID, LastLogChunkID and LastEntryTime are the current values of the cluster's counters.
	// The restore must not set the counters below these values.
	LastID         job.ID
	LastLogChunkID int64
	LastEntryTime  job.Time
	// DefaultRetentionBytes is the cluster's default of retention_size, which a restore never lowers.
	DefaultRetentionBytes int64
	// Now is the time of the restore.
	Now job.Time
	// LongestLease is the longest lease that the cluster's agents may hold.
	LongestLease job.Duration
	// RestoreDelayDuration is how long to suspend dispatching after the restore. During that time,
	// agents may still be running attempts that the backup does not record.
	RestoreDelayDuration job.Duration
	// RolloutLocks are the cluster's current rollout locks.
	RolloutLocks map[model.Key]*record.LockRow
	// AccessState and Database describe the running cluster, whose identities and secrets the restore
	// copies. If AccessState is not the zero value, Database must have all of the cluster's changes.
	AccessState model.AccessState
	Database    *database.DB
}

// ConvertToSnapshot turns a backup file into a snapshot of the target cluster, in place.
func ConvertToSnapshot(ctx context.Context, path string, target RestoreTarget) error {
	if err := verifyAndRemoveTrailer(ctx, path); err != nil {
		return err
	}
	err := database.EditFile(ctx, path, func(tx *sql.Tx) error { return convertToSnapshot(ctx, tx, &target) })
	if err != nil {
		return fmt.Errorf("convert the backup to a snapshot: %w", database.ExplainError(path, err))
	}
	return nil
}

// convertToSnapshot rewrites a backup's rows for the target cluster. A backup is foreign if it has
// another cluster ID than the target. This function may lengthen target.RestoreDelayDuration.
func convertToSnapshot(ctx context.Context, tx *sql.Tx, target *RestoreTarget) error {
	var sourceClusterID string
	if err := tx.QueryRowContext(ctx, "SELECT cluster_id FROM meta").Scan(&sourceClusterID); err != nil {
		return err
	}
	foreign := sourceClusterID != target.ClusterID

	_, err := tx.ExecContext(ctx, sqlRestoreBackup, target.Index, target.Term,
		target.ConfigurationIndex, record.CopyWithChecksum(target.Configuration),
		target.ClusterID, target.LastID, target.LastLogChunkID, target.LastEntryTime)
	if err != nil {
		return err
	}
	namespaces, err := readNamespaces(ctx, tx)
	if err != nil {
		return err
	}
	if target.descendsFrom(sourceClusterID) && target.AccessState != (model.AccessState{}) {
		if err := removeReusedNames(ctx, tx, target.Database, namespaces); err != nil {
			return err
		}
	}

	// The target knows nothing about the other cluster's attempts, so derive their leases from the backup.
	if foreign {
		delay, err := DispatchDelay(ctx, tx)
		if err != nil {
			return err
		}
		target.RestoreDelayDuration = max(target.RestoreDelayDuration, delay)
	}
	err = errors.Join(
		bumpRowVersions(ctx, tx, target.Index, foreign),
		MarkTicksUnknownInTx(ctx, tx, target.Now),
		editSettings(ctx, tx, func(row *model.SettingsRow) { target.recordRestore(row, sourceClusterID) }),
	)
	if err != nil {
		return err
	}

	// The cluster's rollout locks refer to runs by ID. Those IDs mean the same in the backup only if
	// the cluster descends from it.
	if target.descendsFrom(sourceClusterID) {
		if err := keepRolloutLocks(ctx, tx, namespaces, target.RolloutLocks); err != nil {
			return err
		}
	}
	return errors.Join(
		terminateRollouts(ctx, tx),
		keepClusterAccess(ctx, tx, target, namespaces, foreign),
		keepClusterSecrets(ctx, tx, target, namespaces, sourceClusterID),
	)
}

// descendsFrom reports whether clusterID is the target cluster's current or former ID.
func (t *RestoreTarget) descendsFrom(clusterID string) bool {
	return clusterID == t.ClusterID || slices.Contains(t.FormerClusterIDs, clusterID)
}

// recordRestore updates the settings row of a backup that comes from sourceClusterID.
func (t *RestoreTarget) recordRestore(row *model.SettingsRow, sourceClusterID string) {
	backupLease := row.EffectiveSettings().LongestLease
	if sourceClusterID != t.ClusterID {
		// The other cluster's agents may still be running the backup's jobs.
		t.RestoreDelayDuration = max(t.RestoreDelayDuration, backupLease)

		// The two clusters may have issued the same job IDs and fencing tokens, so no agent may
		// claim the backup's attempts or bring attempts from the backup's clusters.
		row.ForeignRestoreIndex = t.Index
		row.FormerClusterIDs = nil
		if t.descendsFrom(sourceClusterID) {
			row.FormerClusterIDs = t.FormerClusterIDs
		}
		if row.Rev != 0 {
			row.Rev = t.Index // see bumpRowVersions
		}
	}

	if t.LongestLease > backupLease { // the cluster's agents may hold longer leases than the backup's settings allow for
		row.LongestLease = t.LongestLease
	}
	row.DefaultRetentionBytes = max(row.DefaultRetentionBytes, t.DefaultRetentionBytes)
	row.RestoreIndex = t.Index
	row.RestoredAt = t.Now
	row.RestoreDelayDuration = t.RestoreDelayDuration
}

// ConvertToStandalone turns a file written by CopyWithoutTrailer into the database of a standalone
// node, positioned at the given log index and term.
func ConvertToStandalone(ctx context.Context, path string, index, term uint64) error {
	// The zero values clear the Raft membership, and keep the backup's cluster ID and counters.
	return database.ExecOnFile(ctx, path, sqlRestoreBackup, index, term, 0, nil, "", 0, 0, 0)
}

// CopyWithoutTrailer verifies a backup's trailer and copies the backup to a new file, omitting the
// trailer.
func CopyWithoutTrailer(ctx context.Context, from, to string) (err error) {
	size, _, err := checkTrailer(ctx, from)
	if err != nil {
		return err
	}

	src, err := os.Open(from)
	if err != nil {
		return err
	}
	defer src.Close()

	dst, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	err = bulkio.Copy(dst, ctxutil.NewReader(ctx, io.LimitReader(src, size)))
	return errors.Join(err, dst.Close())
}

// editSettings passes a backup's settings row to the change callback and stores the modified row.
func editSettings(ctx context.Context, tx *sql.Tx, change func(*model.SettingsRow)) error {
	return database.EditDoc(ctx, tx, "settings", "name", []any{record.SettingsKey}, func(row *model.SettingsRow) bool {
		change(row)
		return true
	})
}

// ConvertToReplica turns a verified backup back into the database that it was copied from, in place
// and without the Raft membership.
func ConvertToReplica(ctx context.Context, path string, info Info) error {
	if err := os.Truncate(path, info.SizeBytes-TrailerSize); err != nil {
		return err
	}

	const query = "DROP TABLE backup; UPDATE meta SET applied_index = ?, applied_term = ?"
	if err := database.ExecOnFile(ctx, path, query, info.AppliedIndex, info.AppliedTerm); err != nil {
		return err
	}
	return database.AssignNewStamp(ctx, path)
}

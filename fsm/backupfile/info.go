package backupfile

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

// Info describes a backup.
type Info struct {
	CreatedAt job.Time
	// ClusterID is the ID of the cluster that created the backup.
	ClusterID string
	// AppliedIndex and AppliedTerm identify the last log entry included in the backup.
	AppliedIndex, AppliedTerm uint64
	// LastEntryTime is the timestamp of that entry.
	LastEntryTime job.Time
	// LastID is the highest ID that had been issued.
	LastID job.ID
	// ProgramVersion is the Orrery version that created the backup.
	ProgramVersion string
	SizeBytes      int64
	// Diverged is true if the node had a divergence alarm when it created the backup, so the data
	// may be incorrect.
	Diverged bool
	// Anomalies lists the anomalies found in the rows. It is set only when the backup is created.
	Anomalies job.AnomalyReport
}

// CheckHasData returns an error with the code "backup_unusable" if the backup is from a node that
// had not received any cluster data. Restoring such a backup would produce an empty cluster.
func (i Info) CheckHasData() error {
	if i.ClusterID != "" {
		return nil
	}
	return job.Errorf(job.Invalid, "backup_unusable", "the backup contains no data, because its node had not received any data from a cluster").
		WithHint("use another backup or rescue file")
}

// CheckNotDiverged returns an error with the code "backup_diverged" if i.Diverged is set.
func (i Info) CheckNotDiverged() error {
	if !i.Diverged {
		return nil
	}
	return job.Errorf(job.Invalid, "backup_diverged", "the backup may contain incorrect data, because its node reported diverged replicas when it was created").
		WithHint("use another backup if you have one; to restore this one anyway, pass --allow-diverged (allow_diverged=true in the API)")
}

// Verify verifies that a file is an intact backup with a schema version that this build supports,
// and returns its Info. It reads the whole file and does not modify it. Call Decompress first.
func Verify(ctx context.Context, path string) (Info, error) {
	if err := checkBackupHeader(path); err != nil {
		return Info{}, err
	}
	_, diverged, err := checkTrailer(ctx, path)
	if err != nil {
		return Info{}, err
	}

	info, err := readBackupInfo(ctx, path)
	if err != nil {
		return info, err
	}
	if err := database.RunFileChecks(ctx, path, integrity.CheckRowChecksums); err != nil {
		return info, errDamagedBackup(ctx, err)
	}
	info.Diverged = diverged
	return info, nil
}

// FormerClusterIDs returns the IDs of the clusters from which a backup's cluster was recovered or
// rebuilt. Unlike Verify, it reads only a small part of the file and does not verify the rest.
func FormerClusterIDs(ctx context.Context, path string) ([]string, error) {
	if ids, compressed, err := readFormerIDsFrame(path); compressed || err != nil {
		return ids, err
	}
	if err := checkBackupHeader(path); err != nil {
		return nil, err
	}

	db := database.OpenImmutable(path)
	defer db.Close()
	row, _, err := database.ReadDoc[model.SettingsRow](ctx, db, "SELECT doc FROM settings WHERE name = ?", record.SettingsKey)
	if err != nil {
		return nil, errDamagedBackup(ctx, err)
	}
	return row.FormerClusterIDs, nil
}

const (
	sqliteMagic       = "SQLite format 3\x00"
	sqliteHeaderBytes = 100
)

// Positions of fields in the header of a SQLite file.
const (
	pageSizeOffset      = 16
	firstTrunkOffset    = 32
	userVersionOffset   = 60
	applicationIDOffset = 68
)

// checkBackupHeader rejects a file whose header shows that it is not an Orrery database or that its
// schema is too new.
func checkBackupHeader(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return errUnreadable(path, err)
	}
	defer f.Close()

	header := make([]byte, sqliteHeaderBytes)
	_, err = io.ReadFull(f, header)
	isSQLite := err == nil && bytes.HasPrefix(header, []byte(sqliteMagic))
	if !isSQLite || binary.BigEndian.Uint32(header[applicationIDOffset:]) != schema.ApplicationID {
		return errNotABackup()
	}

	// An implausibly high version is not reported as a newer schema here. The later checks, which can
	// recognize a damaged file, reject it instead.
	const implausibleVersion = 1000
	version := int(binary.BigEndian.Uint32(header[userVersionOffset:]))
	if version > schema.NewestSupportedVersion && version < implausibleVersion {
		return errNewerBackup(version)
	}
	return nil
}

func errNotABackup() error {
	return job.Errorf(job.Invalid, "not_a_backup", "the file is not an Orrery backup; use a file created by `orrery backup`")
}

func errNewerBackup(version int) error {
	return job.Errorf(job.Invalid, "schema_too_new",
		"the file has schema version %d, but this version of Orrery supports only up to %d; "+
			"restore it with the version that created it, or a newer one", version, schema.NewestSupportedVersion)
}

// errDamagedBackup converts an error from reading a backup into the error to report:
//   - If ctx is cancelled, it returns the cause of the cancellation.
//   - If the file could not be opened, it returns a "backup_unreadable" error.
//   - Otherwise, it returns a "backup_damaged" error.
func errDamagedBackup(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if database.IsOpenError(err) {
		return job.Errorf(job.Unavailable, "backup_unreadable",
			"cannot open the file (%v); check its permissions and the open file limit, then try again", err)
	}
	return job.Errorf(job.Invalid, "backup_damaged", "the file is damaged (%v); use another backup", err)
}

// readBackupInfo checks the schema version and structure of an uncompressed backup, and reads its Info.
func readBackupInfo(ctx context.Context, path string) (info Info, err error) {
	stat, err := os.Stat(path)
	if err != nil {
		return info, errUnreadable(path, err)
	}
	info.SizeBytes = stat.Size()

	db := database.OpenImmutable(path)
	defer db.Close()

	var applicationID, version int
	err = db.QueryRowContext(ctx, "SELECT (SELECT * FROM pragma_application_id), (SELECT * FROM pragma_user_version)").
		Scan(&applicationID, &version)
	if err != nil {
		return info, errDamagedBackup(ctx, err)
	}
	if applicationID != schema.ApplicationID || version < 1 {
		return info, errNotABackup()
	}
	if version > schema.NewestSupportedVersion {
		return info, errNewerBackup(version)
	}
	if err := checkStructure(ctx, db); err != nil {
		return info, errDamagedBackup(ctx, err)
	}

	err = db.QueryRowContext(ctx, sqlReadBackup).Scan(
		&info.CreatedAt, &info.ClusterID, &info.AppliedIndex, &info.AppliedTerm, &info.ProgramVersion, &info.LastID, &info.LastEntryTime)
	if err != nil {
		return info, errDamagedBackup(ctx, err)
	}
	return info, nil
}

// checkStructure checks a backup's pages, schema and invariants.
func checkStructure(ctx context.Context, q database.Queryer) error {
	var result string
	if err := q.QueryRowContext(ctx, "PRAGMA integrity_check(1)").Scan(&result); err != nil {
		return err
	}
	if result != "ok" {
		return errors.New(result)
	}

	problem, err := database.CheckSchemaObjects(ctx, q, schema.Migrations(), sqlCreateBackupTable)
	if err == nil && problem == "" {
		problem, err = database.CheckInvariants(ctx, q, backupInvariants)
	}
	if err == nil && problem != "" {
		return errors.New(problem)
	}
	return err
}

// backupInvariants extends database.Invariants with checks of the backup table. One check rejects a
// very high log index or term, because these numbers keep growing after a restore and could
// overflow.
var backupInvariants = append(slices.Clone(database.Invariants), []database.Invariant{
	{ViolationMessage: "the backup table does not have exactly one row", ViolationCountSQL: "SELECT count(*) <> 1 FROM backup"},
	{ViolationMessage: "the log index or term is out of range", ViolationCountSQL: "SELECT count(*) FROM backup WHERE applied_index NOT BETWEEN 0 AND 1 << 53 OR applied_term NOT BETWEEN 0 AND 1 << 31"},
}...)

func errUnreadable(path string, err error) error {
	return job.Errorf(job.Invalid, "backup_unreadable", "cannot read the file %s (%s)", path, database.PathErrorReason(err))
}

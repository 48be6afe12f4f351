package integrity

import (
	"context"
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/segment"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
	"modernc.org/sqlite"
)

// CodeInconsistent is the error code for corruption that checksums cannot detect, such as an index
// that disagrees with its rows.
//
// Verification and backups report this error, but they do not call fsm.Config.OnDamage, because
// OnDamage discards the database. If a bug caused the inconsistency, every node has the same
// inconsistency. All nodes would then discard their databases at the same time.
const CodeInconsistent = "database_inconsistent"

// IsInconsistent reports whether err means that a node's rows contradict each other.
func IsInconsistent(err error) bool {
	return model.HasErrorCode(err, CodeInconsistent)
}

// dbView is a consistent view of a database: either a read transaction or a database that is not
// being written.
type dbView struct {
	database.Queryer
	schemaVersion int
	trustTallies  bool // see CheckCopy
}

// FindAnomaliesAndCorrections checks the rows of a database as of the given log index. It returns
// the anomalies found, or an error if the rows are corrupt. The database must not be written during
// the check.
func FindAnomaliesAndCorrections(ctx context.Context, db *database.DB, index uint64) (*Findings, error) {
	return (&dbView{Queryer: db.ScanPool, schemaVersion: db.SchemaVersion()}).inspect(ctx, index)
}

// CheckForRestore is like FindAnomaliesAndCorrections, but tolerates corrupt jobs inside segments.
//
// A backup is checked with CheckCopy, which does not decode segments, so it may contain such jobs. It must
// still be restorable. If the full check finds corruption, CheckForRestore therefore repeats the check in
// the manner of CheckCopy. If that passes, the corruption becomes the first anomaly. No corrections are
// returned in that case, because they would be based on the segments' tallies, which may be wrong.
func CheckForRestore(ctx context.Context, db *database.DB, index uint64) (*Findings, error) {
	findings, corruption := FindAnomaliesAndCorrections(ctx, db, index)
	if corruption == nil || isReadError(ctx, corruption) {
		return findings, corruption
	}

	view := &dbView{Queryer: db.ScanPool, schemaVersion: db.SchemaVersion(), trustTallies: true}
	byTallies, err := view.inspect(ctx, index)
	if err != nil {
		return nil, err
	}

	findings = new(Findings)
	findings.reportAnomaly("completed jobs", "include corrupt data, which was restored unchanged: "+corruption.Error(),
		"`orrery cluster verify` fails while this data is stored; if you need these jobs, restore another node's backup or an older one")
	for _, a := range byTallies.List {
		findings.Add(a)
	}
	findings.Count = 1 + byTallies.Count // the list may be truncated
	return findings, nil
}

// ForEachVerifiedJob calls f for every stored job, and returns an error if a column or segment disagrees with
// a job's document.
func ForEachVerifiedJob(ctx context.Context, db *database.DB, f func(*model.Job) error) error {
	view := &dbView{Queryer: db.ScanPool}
	return view.visitJobs(ctx, segment.Visitor{Job: f, ExpiryEntry: new(retentionIndexCheck).expectEntry})
}

func (v *dbView) forEachRow(ctx context.Context, query string, f func(database.RowScanner) error) error {
	return database.ForEachRow(ctx, v, query, f)
}

// Check checks this node's rows as of the given log index and returns the anomalies found. If the
// rows are corrupt, it returns an error with CodeInconsistent. The caller must already have
// verified the rows' checksums.
func Check(ctx context.Context, q database.Queryer, index uint64) (job.AnomalyReport, error) {
	return (&dbView{Queryer: q}).check(ctx, index)
}

// CheckCopy is like Check, but uses the checksum and the stored tally of each segment instead of
// decoding its jobs. It finds damage that happened after a segment was written, but not a job that was
// already invalid or a forged segment. Use it only for a copy of a cluster member's database.
func CheckCopy(ctx context.Context, q database.Queryer, index uint64) (job.AnomalyReport, error) {
	return (&dbView{Queryer: q, trustTallies: true}).check(ctx, index)
}

func (v *dbView) check(ctx context.Context, index uint64) (job.AnomalyReport, error) {
	if err := v.QueryRowContext(ctx, "PRAGMA user_version").Scan(&v.schemaVersion); err != nil {
		return job.AnomalyReport{}, err
	}

	findings, err := v.inspect(ctx, index)
	if err == nil {
		return findings.AnomalyReport, nil
	}
	if isReadError(ctx, err) {
		return job.AnomalyReport{}, err
	}
	return job.AnomalyReport{}, errInconsistent(err.Error())
}

// isReadError reports whether a check failed because it could not read the rows.
func isReadError(ctx context.Context, err error) bool {
	_, fromSQLite := errors.AsType[*sqlite.Error](err)
	return fromSQLite || ctx.Err() != nil
}

// CheckStructure returns an error with CodeInconsistent if the schema or the counters of a node's
// database would make a restart, a snapshot or a backup fail.
func CheckStructure(ctx context.Context, q database.Queryer, migrations []schema.Migration) error {
	detail, err := database.CheckNodeSchema(ctx, q, migrations)
	if err == nil && detail == "" {
		detail, err = database.CheckInvariants(ctx, q, database.Invariants)
	}
	if err != nil || detail == "" {
		return err
	}
	return errInconsistent(detail)
}

func errInconsistent(detail string) error {
	return job.Errorf(job.Conflict, CodeInconsistent, "this node's database is corrupt: %s", detail).
		WithHint("check the disk and keep the data directory; `orrery cluster verify` shows whether another node has an intact copy")
}

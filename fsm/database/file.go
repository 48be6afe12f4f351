package database

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"os"

	"github.com/klauspost/compress/zstd"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"golang.org/x/sync/errgroup"
)

// ExecOnFile runs SQL statements in one transaction on a database file. The file must not be open
// elsewhere.
func ExecOnFile(ctx context.Context, path, query string, args ...any) error {
	return EditFile(ctx, path, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, query, args...)
		return err
	})
}

// EditFile calls the change function in one transaction on a database file. The file must not be
// open elsewhere.
func EditFile(ctx context.Context, path string, change func(*sql.Tx) error) (err error) {
	db := openPool(fileDSN(path, "rw", "journal_mode(DELETE)", "synchronous(FULL)"), 1)
	defer func() { err = errors.Join(err, db.Close()) }()

	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	if err := change(tx); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return tx.Commit()
}

// maxConcurrentChecks limits the cores that the checks of a file take from a running node.
const maxConcurrentChecks = 2

// RunFileChecks runs checks concurrently on a database file, and returns the error of the first one
// in the list that fails. The file must not change while they run.
func RunFileChecks(ctx context.Context, path string, checks ...func(context.Context, Queryer) error) error {
	errs := make([]error, len(checks))
	var group errgroup.Group
	group.SetLimit(maxConcurrentChecks)

	// The group only limits concurrency. Errors go into errs, so that the result does not depend on
	// which check finishes first.
	for i, check := range checks {
		group.Go(func() error {
			errs[i] = runFileCheck(ctx, path, check)
			return nil
		})
	}
	_ = group.Wait()
	return cmp.Or(errs...)
}

func runFileCheck(ctx context.Context, path string, check func(context.Context, Queryer) error) error {
	db := OpenImmutable(path)
	defer db.Close()

	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	return check(ctx, tx)
}

// IsBackup reports whether a file is a backup rather than a node's database or a snapshot. It
// returns an error if it cannot read the file's schema.
func IsBackup(ctx context.Context, path string) (marked bool, err error) {
	db := OpenImmutable(path)
	defer db.Close()
	err = db.QueryRowContext(ctx, "SELECT count(*) = 1 FROM sqlite_schema WHERE type = 'table' AND name = 'backup'").Scan(&marked)
	return marked, err
}

// isCompressed reports whether a file starts like a compressed backup. SQLite must not have the
// file open; see DB.FileSizes.
func isCompressed(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()

	header := make([]byte, zstd.HeaderMaxSize)
	n, _ := f.Read(header) // SQLite reports any read error later
	return new(zstd.Header).Decode(header[:n]) == nil
}

// SyncPath fsyncs a file or directory.
func SyncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// OpenImmutable opens a database file read-only. The file must not change while it is open. The
// caller must close the result.
func OpenImmutable(path string) *sql.DB {
	return openPool(fileDSN(path, "ro", "cache_size(-8000)")+"&immutable=1", 1)
}

// CheckReceivedFile verifies the pages, schema and invariants of a database file received from
// another node. If only the indexes are damaged, it rebuilds them. If all checks pass, it calls the
// "inspect" callback with a connection to the file, and returns the callback's error.
func CheckReceivedFile(
	ctx context.Context, path string, migrations []schema.Migration, log *slog.Logger, inspect func(Queryer) error,
) error {
	if err := checkOpenable(path, os.O_RDWR); err != nil {
		return err
	}

	db := openPool(fileDSN(path, "rw", "journal_mode(DELETE)", "cache_size(-8000)"), 1)
	defer db.Close()
	conn, err := db.Conn(ctx)
	if err != nil {
		return ExplainError(path, err)
	}
	defer conn.Close()

	if err := IntegrityCheck(ctx, conn, path); err != nil {
		// The damage may be limited to an index. Rebuild the indexes from the rows, and then check
		// the file again.
		log.WarnContext(ctx, "the received database is damaged; rebuilding its indexes", obs.Err(err))
		_, reindexErr := conn.ExecContext(ctx, "REINDEX")
		repaired := reindexErr == nil && IntegrityCheck(ctx, conn, path) == nil
		if !repaired {
			return ExplainError(path, err)
		}
	}

	var applicationID, version int
	err = conn.QueryRowContext(ctx, "SELECT (SELECT * FROM pragma_application_id), (SELECT * FROM pragma_user_version)").
		Scan(&applicationID, &version)
	if err != nil {
		return ExplainError(path, err)
	}
	if applicationID != schema.ApplicationID || version < 1 {
		return job.Errorf(job.Unavailable, "database_foreign", "%s is not an Orrery snapshot", path)
	}
	if version > schema.LastVersionOf(migrations) {
		return schema.NewSchemaTooNewError(version, schema.LastVersionOf(migrations))
	}

	problem, err := CheckNodeSchema(ctx, conn, migrations)
	if err == nil && problem == "" {
		problem, err = CheckInvariants(ctx, conn, Invariants)
	}
	if err != nil {
		return ExplainError(path, err)
	}
	if problem != "" {
		return DamagedError(path, problem)
	}
	return inspect(conn)
}

package fsm

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"io"

	"github.com/orrery-io/orrery/api/job"
	"modernc.org/sqlite"
)

// CodeInconsistent is the error code with which Hash and Backup report corruption that checksums do
// not cover, such as an index that disagrees with its rows. Config.OnDamage is not called: the cause
// could be a bug, and then all nodes would discard their databases at the same time.
const CodeInconsistent = "database_inconsistent"

// dbView are the rows of a database that doesn't change, or of a read transaction.
type dbView struct {
	queryer
	version int // of the schema
}

// readOnlyView is for a store to which nothing is written.
func (s *store) readOnlyView() *dbView { return &dbView{s.listPool, s.version} }

// each calls f for every row of a query.
func (s *dbView) each(ctx context.Context, query string, f func(resultRow) error) error {
	return selectRows(ctx, s, query, nil, func(r resultRow) (bool, error) { return true, f(r) })
}

// checkConsistent is contents.inspect for a node's own rows, whose seals have been checked.
func checkConsistent(ctx context.Context, q queryer, index uint64) (job.AnomalyReport, error) {
	s := &dbView{queryer: q}
	if err := q.QueryRowContext(ctx, "PRAGMA user_version").Scan(&s.version); err != nil {
		return job.AnomalyReport{}, err
	}
	found, err := s.inspect(ctx, index)
	if err == nil {
		return found.AnomalyReport, nil
	}
	if _, unread := errors.AsType[*sqlite.Error](err); unread || ctx.Err() != nil {
		return job.AnomalyReport{}, err
	}
	return job.AnomalyReport{}, job.Errorf(job.Conflict, CodeInconsistent, "this node's database is corrupt: %v", err).
		WithHint("check the disk and keep the data directory; `orrery cluster verify` shows whether another node has an intact copy")
}

// runFileChecks runs checks on a file that nobody changes, up to the first that fails.
func runFileChecks(ctx context.Context, path string, checks ...func(context.Context, *sql.Tx) error) error {
	address, err := fileDSN(path, "ro", "cache_size(-8000)")
	if err != nil {
		return err
	}
	db, err := sql.Open("sqlite", address+"&immutable=1")
	if err != nil {
		return err
	}
	defer db.Close()
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	for _, check := range checks {
		if err := check(ctx, tx); err != nil {
			return err
		}
	}
	return nil
}

// checkRowChecksums reads all rows.
func checkRowChecksums(ctx context.Context, tx *sql.Tx) error {
	h := &rowHasher{w: bufio.NewWriter(io.Discard)}
	return h.hashAll(ctx, tx)
}

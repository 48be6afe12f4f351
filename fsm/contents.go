package fsm

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"io"

	"github.com/orrery-io/orrery/job"
	"modernc.org/sqlite"
)

// CodeInconsistent is the code of the error with which Hash and Backup say that rows contradict
// each other, so that a restore would refuse them. Config.OnDamage is not told: the cause may be a
// fault of this program, and then all nodes would give up their databases at once.
const CodeInconsistent = "database_inconsistent"

// contents are the rows of a database that doesn't change, or of a read transaction.
type contents struct {
	queryer
	version int // of the schema
}

// contents is for a store to which nothing is written.
func (s *store) contents() *contents { return &contents{s.lists, s.version} }

// each calls f for every row of a query.
func (s *contents) each(ctx context.Context, query string, f func(row) error) error {
	return selectRows(ctx, s, query, nil, func(r row) (bool, error) { return true, f(r) })
}

// checkConsistent is contents.check for a node's own rows, whose seals have been checked.
func checkConsistent(ctx context.Context, q queryer, index uint64) error {
	s := &contents{queryer: q}
	if err := q.QueryRowContext(ctx, "PRAGMA user_version").Scan(&s.version); err != nil {
		return err
	}
	err := s.check(ctx, index)
	if _, unread := errors.AsType[*sqlite.Error](err); err == nil || unread || ctx.Err() != nil {
		return err
	}
	return job.Errorf(job.Conflict, CodeInconsistent, "the rows of the database contradict each other: %v", err).
		WithHint("check the disk; a node of a cluster gets a copy from the leader when it is started without its db folder, one that is alone needs an earlier backup")
}

// checkFile runs checks on a file that nobody changes, up to the first that fails.
func checkFile(ctx context.Context, path string, checks ...func(context.Context, *sql.Tx) error) error {
	address, err := dsn(path, "ro", "cache_size(-8000)")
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

// checkSeals reads all rows.
func checkSeals(ctx context.Context, tx *sql.Tx) error {
	h := &rowHash{w: bufio.NewWriter(io.Discard)}
	return h.rows(ctx, tx)
}

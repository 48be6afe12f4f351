package fsm

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/orrery-io/orrery/fsm/schema"
)

// schemaObject is an entry of a database's schema.
type schemaObject struct{ kind, name, table, sql string }

const sqlObjects = "SELECT type, name, tbl_name, coalesce(sql, '') FROM sqlite_schema ORDER BY type, name"

// queryer is a database, a connection or a transaction.
type queryer interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

func readSchemaObjects(ctx context.Context, q queryer) (list []schemaObject, err error) {
	rows, err := q.QueryContext(ctx, sqlObjects)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var o schemaObject
		if err := rows.Scan(&o.kind, &o.name, &o.table, &o.sql); err != nil {
			return nil, err
		}
		list = append(list, o)
	}
	return list, rows.Err()
}

// knownSchemas caches expectedObjects by its arguments. A process only ever sees a few schemas.
var knownSchemas sync.Map // of string to []object

// expectedObjects returns the tables and indexes of a schema version, plus those that the statements in
// more create. The caller must not modify the result.
func expectedObjects(ctx context.Context, list []schema.Migration, version int, more ...string) ([]schemaObject, error) {
	key := fmt.Sprint(list, version, more)
	if objects, ok := knownSchemas.Load(key); ok {
		return objects.([]schemaObject), nil
	}
	objects, err := buildSchema(ctx, list, version, more)
	if err == nil {
		knownSchemas.Store(key, objects)
	}
	return objects, err
}

// buildSchema creates a schema in a temporary database and returns its objects.
func buildSchema(ctx context.Context, list []schema.Migration, version int, more []string) (objects []schemaObject, err error) {
	db, err := sql.Open("sqlite", ":memory:")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	db.SetMaxOpenConns(1)
	exec := func(query string) error {
		_, err := db.ExecContext(ctx, query)
		return err
	}
	if err := schema.Migrate(exec, list, 0, version); err != nil {
		return nil, err
	}
	for _, query := range more {
		if err := exec(query); err != nil {
			return nil, err
		}
	}
	return readSchemaObjects(ctx, db)
}

// checkSchemaObjects compares the schema of a database with the one that this program makes
// for its version, text for text: SQLite believes whatever stands there, also a table
// that lacks a column, and runs triggers of anybody. It returns what differs, "" for
// nothing.
func checkSchemaObjects(ctx context.Context, q queryer, list []schema.Migration, more ...string) (detail string, err error) {
	var version int
	if err := q.QueryRowContext(ctx, "PRAGMA user_version").Scan(&version); err != nil {
		return "", err
	}
	want, err := expectedObjects(ctx, list, version, more...)
	if err != nil {
		return "", err
	}
	have, err := readSchemaObjects(ctx, q)
	if err != nil {
		return "", err
	}
	for _, o := range have {
		i := slices.IndexFunc(want, func(w schemaObject) bool { return w.kind == o.kind && w.name == o.name })
		switch {
		case i < 0:
			return fmt.Sprintf("it has the %s %.40q, which is not ours", o.kind, o.name), nil
		case want[i] != o:
			return fmt.Sprintf("its %s %s is not as version %d of the schema has it", o.kind, o.name, version), nil
		}
	}
	for _, w := range want {
		if !slices.Contains(have, w) {
			return fmt.Sprintf("it lacks the %s %s", w.kind, w.name), nil
		}
	}
	return "", nil
}

// invariant is what must be true of the rows of a database.
type invariant struct{ violation, query string }

// databaseInvariants are what must be true of the rows of any database, each a query that gives
// the number of rows which break it.
var databaseInvariants = []invariant{
	{"there is not one row of meta", "SELECT count(*) <> 1 FROM meta"},
	{"counters are negative or too large", `SELECT count(*) FROM meta WHERE last_id NOT BETWEEN 0 AND (1 << 48) - 1 OR last_chunk NOT BETWEEN 0 AND 1 << 62
		OR last_time NOT BETWEEN 0 AND 253402300799999 OR applied_index < 0 OR feed_trimmed < 0 OR marker_index < 0`},
	{"jobs have ids that were never given", "SELECT count(*) FROM jobs WHERE id NOT BETWEEN 1 AND (SELECT last_id FROM meta)"},
	{"chunks of logs have ids that were never given", "SELECT count(*) FROM log_chunks WHERE id NOT BETWEEN 1 AND (SELECT last_chunk FROM meta)"},
	{"idempotency keys name jobs that never were", "SELECT count(*) FROM keys WHERE job NOT BETWEEN 1 AND (SELECT last_id FROM meta)"},
	{"request ids are of log entries that were never applied", "SELECT count(*) FROM requests WHERE idx < 1"},
	{"logs belong to jobs that are not there", "SELECT count(*) FROM log_heads WHERE job NOT IN (SELECT id FROM jobs)"},
}

// backupInvariants are what must be true of a backup besides. Its log index is that of the
// last entry that it holds, and stays far from where numbers end.
var backupInvariants = append(slices.Clone(databaseInvariants), []invariant{
	{"it does not say once when it was made", "SELECT count(*) <> 1 FROM backup"},
	{"its log index or term is none", "SELECT count(*) FROM backup WHERE applied_index NOT BETWEEN 0 AND 1 << 53 OR applied_term NOT BETWEEN 0 AND 1 << 31"},
}...)

// checkInvariants returns which rule the rows of a database break, "" for none.
func checkInvariants(ctx context.Context, q queryer, list []invariant) (detail string, err error) {
	for _, r := range list {
		var n int64
		if err := q.QueryRowContext(ctx, r.query).Scan(&n); err != nil {
			return "", fmt.Errorf("%s: %w", strings.TrimSpace(r.query), err)
		}
		if n != 0 {
			return r.violation, nil
		}
	}
	return "", nil
}

package database

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"

	"github.com/orrery-io/orrery/fsm/schema"
)

// OpenReadOnly is like [Open], but changes and creates no files. It includes the transactions that
// a crash left in the write-ahead log. If the database is missing or has no schema, OpenReadOnly
// returns an empty database in memory.
//
// It takes no locks, so the caller must ensure that no other process uses the database. The caller
// must not write to the result.
func OpenReadOnly(ctx context.Context, path string, migrations []schema.Migration) (*DB, error) {
	d := &DB{Path: path, migrations: migrations}
	inMemory := "file:/" + rand.Text() + "?vfs=memdb" // connections that use the same name share the database
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return d.connect(ctx, inMemory, inMemory)
	}

	if err := checkFiles(path, os.O_RDONLY); err != nil {
		return nil, err
	}
	dsn, err := readOnlyDSN(path)
	if err != nil {
		return nil, err
	}
	if hasNoSchema(ctx, dsn) {
		dsn = inMemory
	}
	return d.connect(ctx, dsn, dsn)
}

// readOnlyDSN returns a DSN with which SQLite leaves all files unchanged. SQLite's mode=ro is not
// enough, because it still creates or rewrites the -shm file, and creates a missing write-ahead log
// (WAL).
func readOnlyDSN(path string) (string, error) {
	_, _, hasTransactions, err := readWALStamps(path + "-wal")
	if err != nil {
		return "", errUnreadableWAL(path, err)
	}
	if !hasTransactions {
		return fileDSN(path, "ro") + "&immutable=1", nil // ignores the WAL
	}

	// Use exclusive locking mode, in which SQLite keeps the WAL's index in memory instead of in the
	// -shm file. A read-only descriptor cannot take the exclusive lock, so also use the unix-none
	// VFS, which skips locking. Do not add other pragmas, because the locking mode must be set
	// before anything reads the database.
	return fileDSN(path, "ro", "locking_mode(EXCLUSIVE)") + "&vfs=unix-none", nil
}

// hasNoSchema returns false after an error, which opening the database then reports.
func hasNoSchema(ctx context.Context, dsn string) (empty bool) {
	db := openPool(dsn, 1)
	defer db.Close()
	_ = db.QueryRowContext(ctx, "SELECT count(*) = 0 AND (SELECT * FROM pragma_user_version) = 0 FROM sqlite_schema").Scan(&empty)
	return empty
}

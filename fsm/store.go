package fsm

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/remedy"
	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"
)

// store is one open database: a connection that writes, and pools that read.
type store struct {
	path    string
	version int       // of the schema; changed by the flusher only, under the machine's gate
	stamp   fileStamp // of the newest transaction; the flusher's

	writer      *sql.DB
	conn        *sql.Conn // the writer's only connection
	raw         driver.Conn
	stmts       statements
	jobs        jobWriter
	segments    segmentWriter
	staging     stagingWriter
	hasSegments atomic.Bool // there is the table
	blockCache  blockCache

	feedTrimmed uint64 // entries up to it are gone from feed; the flusher's
	walPages    int    // see paceCheckpoints; the flusher's

	lookupPool *sql.DB // by-id reads, also those of apply; never long
	listPool   *sql.DB // everything else
	lookups    lookupStatements
}

// The shape of the pools. Lists may take long; they must not keep apply from
// reading a row.
const (
	lookupConns = 2
	listConns   = 4
)

// fileDSN is the address of a database file for the driver. PRAGMAs belong here: as
// statements they would reach one pooled connection only.
func fileDSN(path, mode string, pragmas ...string) (string, error) {
	abs, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	q := url.Values{"mode": {mode}, "_pragma": pragmas}
	u := url.URL{Scheme: "file", Path: abs, RawQuery: q.Encode()}
	return u.String(), nil
}

const busyTimeout = "busy_timeout(10000)"

func writerDSN(path string) (string, error) {
	pragmas := []string{
		busyTimeout,
		"cache_size(-8000)",
		"foreign_keys(0)",
		"journal_mode(WAL)",
		"journal_size_limit(67108864)",
		"synchronous(NORMAL)",
		"temp_store(MEMORY)",
	}
	// Only for a new file: in an existing one, the pragma would commit a transaction without a stamp.
	if info, err := os.Stat(path); err != nil || info.Size() == 0 {
		pragmas = slices.Insert(pragmas, 1, "auto_vacuum(INCREMENTAL)")
	}
	return fileDSN(path, "rwc", pragmas...)
}

func readerDSN(path string) (string, error) {
	return fileDSN(path, "rw", busyTimeout, "cache_size(-2000)", "foreign_keys(0)", "query_only(1)", "temp_store(MEMORY)")
}

// openStore opens the database at path and makes one there when the file is
// missing. It refuses what is damaged, foreign or newer.
func openStore(ctx context.Context, path string, list []schema.Migration) (_ *store, err error) {
	if err := checkOpenable(path); err != nil {
		return nil, err
	}
	if err := checkWALMatches(path); err != nil {
		return nil, err
	}
	s := &store{path: path}
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	wdsn, err := writerDSN(path)
	if err != nil {
		return nil, err
	}
	rdsn, err := readerDSN(path)
	if err != nil {
		return nil, err
	}
	if s.writer, err = sql.Open("sqlite", wdsn); err != nil {
		return nil, err
	}
	s.writer.SetMaxOpenConns(1)
	if s.conn, err = s.writer.Conn(ctx); err != nil {
		return nil, explainError(path, err)
	}
	if s.version, err = s.checkSchema(ctx, list); err != nil {
		return nil, explainError(path, err)
	}
	s.publishSchemaVersion()
	if err = s.checkPages(ctx); err != nil {
		return nil, explainError(path, err)
	}
	if err = s.readStamp(ctx); err != nil {
		return nil, explainError(path, err)
	}
	if err = s.conn.Raw(func(c any) error {
		s.raw = c.(driver.Conn)
		return s.stmts.prepare(ctx, s.raw, s.version)
	}); err != nil {
		return nil, explainError(path, err)
	}
	if s.lookupPool, err = openReaders(rdsn, lookupConns); err != nil {
		return nil, err
	}
	if s.listPool, err = openReaders(rdsn, listConns); err != nil {
		return nil, err
	}
	if err = s.lookups.prepare(ctx, s.lookupPool); err != nil {
		return nil, explainError(path, err)
	}
	return s, nil
}

func openReaders(rdsn string, n int) (*sql.DB, error) {
	db, err := sql.Open("sqlite", rdsn)
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(n)
	db.SetMaxIdleConns(n)
	return db, nil
}

// checkOpenable finds out, before SQLite opens the file, whether it can be opened at all:
// SQLite says "out of memory" and the like for that.
func checkOpenable(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return job.Errorf(job.Unavailable, "database_unreadable",
			"the database %s cannot be opened (%s); make the data folder readable and writable for the user that runs this node", path, pathErrorReason(err))
	}
	return f.Close()
}

// isOpenError reports whether err is a failure to open a file, which says nothing about its contents.
func isOpenError(err error) bool {
	if e, ok := errors.AsType[*sqlite.Error](err); ok {
		return e.Code()&0xff == sqlite3.SQLITE_CANTOPEN
	}
	e, ok := errors.AsType[*fs.PathError](err)
	return ok && e.Op == "open"
}

func pathErrorReason(err error) string {
	if pe, ok := errors.AsType[*fs.PathError](err); ok {
		return pe.Err.Error()
	}
	return err.Error()
}

// checkSchema makes an empty database ours, and returns the version of its schema.
func (s *store) checkSchema(ctx context.Context, list []schema.Migration) (int, error) {
	var app, version, objects int
	for _, q := range []struct {
		sql string
		to  *int
	}{
		{"PRAGMA application_id", &app},
		{"PRAGMA user_version", &version},
		{"SELECT count(*) FROM sqlite_schema", &objects},
	} {
		if err := s.conn.QueryRowContext(ctx, q.sql).Scan(q.to); err != nil {
			return 0, err
		}
	}
	if objects == 0 && version == 0 {
		return 1, s.create(ctx, list)
	}
	if app != schema.ApplicationID {
		return 0, job.Errorf(job.Unavailable, "database_foreign",
			"%s is a SQLite database of another program; put the original file back if you have it; otherwise, %s", s.path, remedy.LostDatabase)
	}
	if version > schema.LastVersion(list) {
		return 0, schema.ErrTooNew(version, schema.LastVersion(list))
	}
	detail, err := checkSchemaObjects(ctx, s.conn, list)
	switch {
	case err != nil || detail == "":
		return version, err
	case isBackup(ctx, s.path):
		return 0, errBackupAsDatabase(s.path)
	}
	return 0, errDamaged(s.path, detail)
}

// create makes the tables of version 1 in one transaction.
func (s *store) create(ctx context.Context, list []schema.Migration) error {
	return s.transaction(ctx, func() error {
		if _, err := s.conn.ExecContext(ctx, fmt.Sprintf("PRAGMA application_id = %d", schema.ApplicationID)); err != nil {
			return err
		}
		err := schema.Migrate(func(query string) error {
			_, err := s.conn.ExecContext(ctx, query)
			return err
		}, list, 0, 1)
		if err != nil {
			return err
		}
		first := newStamp()
		_, err = s.conn.ExecContext(ctx, sqlStamp, first[:])
		return err
	})
}

// transaction runs f between BEGIN IMMEDIATE and COMMIT on the writer.
func (s *store) transaction(ctx context.Context, f func() error) error {
	if _, err := s.conn.ExecContext(ctx, "BEGIN IMMEDIATE"); err != nil {
		return err
	}
	err := f()
	if err == nil {
		_, err = s.conn.ExecContext(ctx, "COMMIT")
	}
	if err != nil {
		_, _ = s.conn.ExecContext(context.WithoutCancel(ctx), "ROLLBACK") // may have happened by itself
	}
	return err
}

// syncWAL fsyncs what the process before this one may have left to the system: a
// commit with synchronous=FULL syncs the write-ahead log as a whole.
func (s *store) syncWAL(ctx context.Context) error {
	if _, err := s.conn.ExecContext(ctx, "PRAGMA synchronous = FULL"); err != nil {
		return explainError(s.path, err)
	}
	next := s.stamp.next()
	err := s.transaction(ctx, func() error {
		_, err := s.conn.ExecContext(ctx, sqlStamp, next[:])
		return err
	})
	if err != nil {
		return explainError(s.path, err)
	}
	s.stamp = next
	_, err = s.conn.ExecContext(ctx, "PRAGMA synchronous = NORMAL")
	return err
}

// maxCheckOnOpenBytes is up to which size a database is checked page by page when it is
// opened. Beyond it the check would delay the start by more than it is worth.
const maxCheckOnOpenBytes = 16 << 20

func (s *store) checkPages(ctx context.Context) error {
	info, err := os.Stat(s.path)
	if err != nil || info.Size() > maxCheckOnOpenBytes {
		return err
	}
	return integrityCheck(ctx, s.conn, s.path)
}

// integrityCheck reads every page of a database, and compares its indexes with the rows: a job
// that an index lacks would never be found by it. So one turned bit is noticed where no
// document has it.
func integrityCheck(ctx context.Context, c queryer, path string) error {
	var answer string
	if err := c.QueryRowContext(ctx, "PRAGMA integrity_check(1)").Scan(&answer); err != nil {
		return err
	}
	if answer != "ok" {
		return errDamaged(path, answer)
	}
	return nil
}

func (s *store) close() {
	if s.conn != nil {
		if s.raw != nil {
			_ = s.conn.Raw(func(any) error { s.stmts.close(); return nil })
		}
		_ = s.conn.Close()
	}
	s.lookups.close()
	for _, db := range []*sql.DB{s.lookupPool, s.listPool, s.writer} {
		if db != nil {
			_ = db.Close()
		}
	}
}

func errDamaged(path, detail string) error {
	return job.Errorf(job.Unavailable, "database_damaged",
		"the database %s is damaged (%s); %s", path, strings.Join(strings.Fields(detail), " "), remedy.LostDatabase)
}

// explainError turns what SQLite says into a sentence with a remedy. Other errors stay
// as they are.
func explainError(path string, err error) error {
	if errors.Is(err, record.ErrBadChecksum) || errors.Is(err, record.ErrDamagedSegment) {
		return errDamaged(path, err.Error())
	}
	e, ok := errors.AsType[*sqlite.Error](err)
	if !ok {
		return err
	}
	text := strings.TrimSpace(e.Error())
	switch e.Code() & 0xff {
	case sqlite3.SQLITE_FULL:
		return fmt.Errorf("%w (%s)", errDiskFull(path), text)
	case sqlite3.SQLITE_IOERR:
		// With its own files SQLite says so when there is no room for the shared
		// memory of the write-ahead log.
		if isDiskFull(path) {
			return fmt.Errorf("%w (%s)", errDiskFull(path), text)
		}
		return fmt.Errorf("%w (%s)", job.Errorf(job.Unavailable, "disk_error",
			"the disk that holds %s reports an error; check the disk and start this node again", path), text)
	case sqlite3.SQLITE_NOTADB:
		return job.Errorf(job.Unavailable, "database_damaged",
			"%s is not a SQLite database; %s", path, remedy.LostDatabase)
	case sqlite3.SQLITE_CORRUPT:
		return errDamaged(path, text)
	case sqlite3.SQLITE_CANTOPEN, sqlite3.SQLITE_PERM, sqlite3.SQLITE_READONLY:
		return job.Errorf(job.Unavailable, "database_unreadable",
			"the database %s cannot be opened for writing (%s); check the limit on open files and the free inodes (`df -i`), and make the data folder readable and writable for the user that runs this node", path, text)
	case sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED:
		return job.Errorf(job.Unavailable, "database_locked",
			"the database %s is in use by another program; stop that one first", path)
	default:
		return err
	}
}

func errDiskFull(path string) *job.Error {
	return job.Errorf(job.Unavailable, "disk_full",
		"the disk that holds %s is full; free some space and start this node again, nothing was damaged", path)
}

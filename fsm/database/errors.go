package database

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/text/remedy"
	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"
)

// IsMissingOrDamaged reports whether err means that the database is missing or damaged. In that
// case, the node can replace its database with a copy from another node. See Quarantine.
func IsMissingOrDamaged(err error) bool {
	if e, ok := errors.AsType[*sqlite.Error](err); ok {
		if code := primaryCode(e); code == sqlite3.SQLITE_CORRUPT || code == sqlite3.SQLITE_NOTADB {
			return true
		}
	}

	return model.HasErrorCode(err, "database_damaged", "database_missing", "current_damaged", "current_missing")
}

// primaryCode returns SQLite's result code without the bits of the extended code.
func primaryCode(e *sqlite.Error) int { return e.Code() & 0xff }

// ExplainError converts a SQLite or checksum error to an error that includes the file name and a
// suggested fix. It returns other errors unchanged.
func ExplainError(path string, err error) error {
	if _, ok := errors.AsType[record.DamageError](err); ok {
		return DamagedError(path, err.Error())
	}
	e, ok := errors.AsType[*sqlite.Error](err)
	if !ok {
		return err
	}

	text := strings.TrimSpace(e.Error())
	switch primaryCode(e) {
	case sqlite3.SQLITE_FULL:
		return fmt.Errorf("%w (%s)", errDiskFull(path), text)
	case sqlite3.SQLITE_IOERR:
		// Check whether the real cause is a full disk. The write-ahead log needs a shared-memory
		// file. If there is no space for that file, SQLite returns an I/O error instead of
		// SQLITE_FULL.
		if isDiskFull(path) {
			return fmt.Errorf("%w (%s)", errDiskFull(path), text)
		}
		return fmt.Errorf("%w (%s)", job.Errorf(job.Unavailable, "disk_error",
			"I/O error on the disk that holds %s; check the disk and restart this node", path), text)
	case sqlite3.SQLITE_NOTADB:
		return errLost("database_damaged", "%s is not a SQLite database", path)
	case sqlite3.SQLITE_CORRUPT:
		return DamagedError(path, text)
	case sqlite3.SQLITE_CANTOPEN, sqlite3.SQLITE_PERM, sqlite3.SQLITE_READONLY:
		return job.Errorf(job.Unavailable, "database_unreadable",
			"cannot open the database %s for writing (%s); check the open file limit and free inodes (`df -i`), "+
				"and make the data directory readable and writable for the user that runs this node", path, text)
	case sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED:
		return job.Errorf(job.Unavailable, "database_locked",
			"the database %s is in use by another program; stop that program first", path)
	default:
		return err
	}
}

// DamagedError returns the error for a damaged database.
func DamagedError(path, detail string) error {
	return errLost("database_damaged",
		"the database %s is damaged (%s)", path, textutil.SingleLine(detail))
}

// lostError reports a database that must be replaced.
type lostError struct {
	code    string
	problem string
	advice  string // how an operator replaces the database
}

func (e *lostError) Error() string { return e.problem + "; " + e.advice }

// Unwrap presents the error as a *job.Error, so that callers can test its code.
func (e *lostError) Unwrap() error { return job.Errorf(job.Unavailable, e.code, "%s", e.Error()) }

func errLost(code, format string, args ...any) error {
	return &lostError{code: code, problem: fmt.Sprintf(format, args...), advice: remedy.LostDatabaseAdvice}
}

// errReplaced is like errLost, for a message that ends by asking for the original file.
func errReplaced(code, format string, args ...any) error {
	return &lostError{
		code:    code,
		problem: fmt.Sprintf(format, args...),
		advice:  "otherwise, " + remedy.LostDatabaseAdvice,
	}
}

// Problem describes err for a node that can replace its own database. If the database is lost, it
// returns the cause without the advice on replacing it by hand. Otherwise it returns err's message.
func Problem(err error) string {
	if e, ok := errors.AsType[*lostError](err); ok {
		return e.problem
	}
	return err.Error()
}

func errDiskFull(path string) *job.Error {
	return job.Errorf(job.Unavailable, "disk_full",
		"the disk that holds %s is full; no data was damaged, so free some space and restart this node", path)
}

// minFreeBytesToOpen is the free disk space that SQLite needs to open a database.
const minFreeBytesToOpen = 256 << 10

// isDiskFull reports whether the file system that holds path has almost no free space.
func isDiskFull(path string) bool {
	free, err := disk.FreeBytes(filepath.Dir(path))
	return err == nil && free < minFreeBytesToOpen
}

// IsOpenError reports whether err is a failure to open a file. Such an error does not imply that
// the file is damaged.
func IsOpenError(err error) bool {
	if e, ok := errors.AsType[*sqlite.Error](err); ok {
		return primaryCode(e) == sqlite3.SQLITE_CANTOPEN
	}
	e, ok := errors.AsType[*fs.PathError](err)
	return ok && e.Op == "open"
}

// PathErrorReason returns the message of err without the operation and path of an fs.PathError.
func PathErrorReason(err error) string {
	if pe, ok := errors.AsType[*fs.PathError](err); ok {
		return pe.Err.Error()
	}
	return err.Error()
}

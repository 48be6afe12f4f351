package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"
)

const (
	// FileName is the name of the file that holds the log.
	FileName = "raft.db"
	// fileLockTimeout is how long to wait for another process to release the file lock.
	fileLockTimeout = time.Second
)

// CorruptionError reports that the content of a log cannot be read. Its message suggests no remedy,
// because the remedy depends on the state of the database and the cluster. The caller should add
// one.
type CorruptionError struct{ error }

// Unwrap returns the cause.
func (e *CorruptionError) Unwrap() error { return e.error }

// Open opens the log in dir, and creates it if it is missing. It returns a *CorruptionError if the
// files are corrupt.
func Open(dir string) (Backend, error) {
	if err := atomicfs.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("open the log: %w", err)
	}

	path := filepath.Join(dir, FileName)
	info, err := os.Stat(path)
	missing := errors.Is(err, os.ErrNotExist)
	if err != nil && !missing {
		return nil, explainOpenError(path, err)
	}
	if missing || info.Size() == 0 {
		// The log file is missing or empty, so move any journal files aside. A journal cannot be
		// used without the log file that it was written for.
		if err := moveJournalAside(dir); err != nil {
			return nil, fmt.Errorf("open the log %s: %w", path, err)
		}
	}

	db, err := openBolt(path)
	if err != nil {
		return nil, explainOpenError(path, err)
	}
	log, err := openJournal(dir, withPageRelease(db))
	if err != nil {
		return nil, explainOpenError(path, errors.Join(err, db.Close()))
	}
	return log, nil
}

// explainOpenError converts an error from opening the log file at path to one for the operator.
func explainOpenError(path string, err error) error {
	_, isErrno := errors.AsType[syscall.Errno](err)
	switch {
	case errors.Is(err, bbolterrors.ErrTimeout):
		return fmt.Errorf("another process uses the log %s; stop that process first", path)
	case !isErrno:
		return &CorruptionError{fmt.Errorf("the log %s is damaged (%w)", path, err)}
	}
	return withStorageHint(fmt.Errorf("open the log %s: %w", path, err))
}

// FilePaths returns the files of the log in dir.
func FilePaths(dir string) []string {
	return []string{
		filepath.Join(dir, FileName),
		filepath.Join(dir, journalFileNames[0]),
		filepath.Join(dir, journalFileNames[1]),
	}
}

// FileSize returns the size in bytes of the log file in dir, or zero if there is none.
func FileSize(dir string) int64 {
	info, err := os.Stat(filepath.Join(dir, FileName))
	if err != nil {
		return 0
	}
	return info.Size()
}

func openBolt(path string) (*raftboltdb.BoltStore, error) {
	if err := checkBoltFile(path); err != nil {
		return nil, err
	}
	return raftboltdb.New(raftboltdb.Options{
		Path: path,
		BoltOptions: &bbolt.Options{
			Timeout:        fileLockTimeout,
			NoFreelistSync: true, // do not write the whole free list with each commit
			FreelistType:   bbolt.FreelistMapType,
		},
		MsgpackUseNewTimeFormat: true,
	})
}

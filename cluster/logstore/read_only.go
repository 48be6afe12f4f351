package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// OpenReadOnly returns the log that [Open] would find in dir, without changing or creating any
// file. Entries that are only in the journal are held in memory. A missing log appears empty. The
// caller must not write to the result.
func OpenReadOnly(dir string) (Backend, error) {
	path := filepath.Join(dir, FileName)
	if info, err := os.Stat(path); errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0 {
		return emptyLog{raft.NewInmemStore()}, nil
	}
	db, err := openBoltReadOnly(path)
	if err != nil {
		return nil, explainOpenError(path, err)
	}
	unflushed, err := readUnflushedEntries(dir, db)
	if err != nil {
		return nil, explainOpenError(path, errors.Join(err, db.Close()))
	}
	return readOnlyLog{&journal{Backend: db, unflushedEntries: unflushed}}, nil
}

// readOnlyLog is a journal that has no open files and never flushes.
type readOnlyLog struct{ *journal }

// Close implements Backend.
func (l readOnlyLog) Close() error { return l.Backend.Close() }

// emptyLog stands in for a log that does not exist.
type emptyLog struct{ *raft.InmemStore }

// Get implements raft.StableStore. It returns the same error that a real log file returns for a
// missing key.
func (emptyLog) Get([]byte) ([]byte, error) { return nil, raftboltdb.ErrKeyNotFound }

// Close implements Backend.
func (emptyLog) Close() error { return nil }

func openBoltReadOnly(path string) (*raftboltdb.BoltStore, error) {
	if err := checkBoltFile(path); err != nil {
		return nil, err
	}
	options := &bbolt.Options{ReadOnly: true, Timeout: fileLockTimeout}
	if err := checkBucketsExist(path, options); err != nil {
		return nil, err
	}
	return raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: options})
}

// checkBucketsExist returns an error if a log file lacks one of raft-boltdb's buckets, for example
// after a crash while the file was being created. In read-only mode, raft-boltdb does not create
// the buckets, and panics when it reads from a missing one.
func checkBucketsExist(path string, options *bbolt.Options) error {
	db, err := bbolt.Open(path, 0o600, options)
	if err != nil {
		return err
	}
	err = db.View(func(tx *bbolt.Tx) error {
		for _, name := range []string{"logs", "conf"} {
			if tx.Bucket([]byte(name)) == nil {
				return fmt.Errorf("%w: the bucket %q is missing", errCorruptFile, name)
			}
		}
		return nil
	})
	return errors.Join(err, db.Close())
}

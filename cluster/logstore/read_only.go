package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"go.etcd.io/bbolt"
)

// OpenReadOnly returns the log that [Open] would find in dir, without changing or creating any
// file. Entries that are only in the journal are held in memory. A missing log appears empty. The
// caller must not write to the result.
func OpenReadOnly(dir string) (Backend, error) {
	path := filepath.Join(dir, FileName)
	info, err := os.Stat(path)
	isMissing := errors.Is(err, os.ErrNotExist) || (err == nil && info.Size() == 0)
	if isMissing {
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
	if err := checkBucketsExist(path); err != nil {
		return nil, err
	}

	options, unlock := readOnlyOptions()
	defer unlock()
	return raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: options})
}

func openBoltDBReadOnly(path string) (*bbolt.DB, error) {
	options, unlock := readOnlyOptions()
	defer unlock()
	return bbolt.Open(path, 0o600, options)
}

// readOnlyOptions returns the options for opening one file read-only. Call unlock once the file is
// open, which shows that no other process writes to it. From then on, the lock on the data
// directory keeps other nodes out.
//
// bbolt never unlocks a read-only file, and only closes it. A child process that is starting could
// then keep the lock, and prevent the file from being opened for writing.
func readOnlyOptions() (options *bbolt.Options, unlock func()) {
	var file *os.File
	open := func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
		file, err = os.OpenFile(name, flag, mode)
		return file, err
	}
	unlock = func() { atomicfs.Unlock(file) }
	return &bbolt.Options{ReadOnly: true, Timeout: fileLockTimeout, OpenFile: open}, unlock
}

// checkBucketsExist returns an error if a log file lacks one of raft-boltdb's buckets, for example
// after a crash while the file was being created. In read-only mode, raft-boltdb does not create
// the buckets, and panics when it reads from a missing one.
func checkBucketsExist(path string) error {
	db, err := openBoltDBReadOnly(path)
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

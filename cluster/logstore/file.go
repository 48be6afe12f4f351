package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/orrery-io/orrery/internal/folder"
	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"
)

const (
	// File is the name of the file that holds the log.
	File = "raft.db"
	// openTimeout is how long to wait for another process to let go of the folder.
	openTimeout = time.Second
)

// Open opens the log in dir, and creates it when it is missing.
func Open(dir string) (Backend, error) {
	if err := folder.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("open the log: %w", err)
	}
	path := filepath.Join(dir, File)
	if FileBytes(dir) == 0 {
		// A journal only makes sense together with the log that it continues.
		if err := removeJournal(dir); err != nil {
			return nil, fmt.Errorf("open the log %s: %w", path, err)
		}
	}
	db, err := openBolt(path)
	var log Backend
	if err == nil {
		if log, err = openJournal(dir, db); err != nil {
			err = errors.Join(err, db.Close())
		}
	}
	switch {
	case errors.Is(err, bbolterrors.ErrTimeout):
		return nil, fmt.Errorf("another process uses the log %s; stop it first, or choose another data folder", path)
	case errors.Is(err, errDamaged), errors.Is(err, bbolterrors.ErrInvalid), errors.Is(err, bbolterrors.ErrChecksum),
		errors.Is(err, bbolterrors.ErrVersionMismatch):
		return nil, fmt.Errorf("the log %s is damaged; a node of a cluster joins again with an empty data folder (take its former id out with `orrery cluster remove`), a node alone needs its data folder back from a backup (%w)", path, err)
	case err != nil:
		return nil, withRemedy(fmt.Errorf("open the log %s: %w", path, err))
	}
	return log, nil
}

// Paths returns the files of the log in dir.
func Paths(dir string) []string {
	return []string{filepath.Join(dir, File), filepath.Join(dir, journalFiles[0]), filepath.Join(dir, journalFiles[1])}
}

// FileBytes is the size of the log's file in dir; zero when there is none.
func FileBytes(dir string) int64 {
	info, err := os.Stat(filepath.Join(dir, File))
	if err != nil {
		return 0
	}
	return info.Size()
}

func openBolt(path string) (*raftboltdb.BoltStore, error) {
	if err := findDamage(path); err != nil {
		return nil, err
	}
	return raftboltdb.New(raftboltdb.Options{
		Path: path,
		BoltOptions: &bbolt.Options{
			Timeout:        openTimeout,
			NoFreelistSync: true, // a commit writes what changed, not the list of all free pages
			FreelistType:   bbolt.FreelistMapType,
		},
		MsgpackUseNewTimeFormat: true,
	})
}

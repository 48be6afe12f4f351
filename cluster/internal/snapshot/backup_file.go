package snapshot

import (
	"fmt"
	"io"
	"os"

	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/sys/bulkio"
)

// RestoreSource is a backup file to pass to raft.Restore. Raft blocks while it copies this file to
// a snapshot sink. To keep that pause short, WriteTo moves the file into the sink with a rename
// instead of copying the data.
type RestoreSource struct {
	*os.File
	path        string
	movedToSink bool
}

// NewRestoreSource returns a source for the open backup file f. path is its location in the
// snapshot directory.
func NewRestoreSource(f *os.File, path string) *RestoreSource {
	return &RestoreSource{File: f, path: path}
}

// MovedToSink reports whether the file has been moved into a snapshot sink.
func (f *RestoreSource) MovedToSink() bool { return f.movedToSink }

// WriteTo implements io.WriterTo.
func (f *RestoreSource) WriteTo(w io.Writer) (int64, error) {
	target, ok := w.(*sink)
	if !ok {
		return 0, fmt.Errorf("restore: %T is not a sink from this store", w)
	}
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}

	if err := os.Rename(f.path, target.path); err != nil {
		return 0, err
	}
	target.receivedDatabase, err = os.OpenFile(target.path, os.O_WRONLY, 0)
	if err != nil {
		return 0, err
	}

	target.writer = bulkio.NewWriter(target.receivedDatabase)
	f.movedToSink = true
	target.meta.Size = info.Size()
	return info.Size(), nil
}

// CreateBackupFile creates an empty file in the snapshot directory, after checking that size bytes
// fit on the disk.
func (s *Store) CreateBackupFile(size int64) (*os.File, error) {
	path := s.newPath("backup")
	if err := backupfile.CheckFreeSpace(path, size, s.cfg.DiskReserveBytes()); err != nil {
		return nil, err
	}
	return os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
}

// MoveBackupIntoDir moves a backup into the snapshot directory and returns its new path. It fails if the
// backup is on another file system.
func (s *Store) MoveBackupIntoDir(from string) (string, error) {
	path := s.newPath("backup")
	return path, os.Rename(from, path)
}

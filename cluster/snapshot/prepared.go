package snapshot

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"github.com/orrery-io/orrery/fsm"
)

// Prepared is a backup on its way into raft, which would copy it while it does
// nothing else: the sink takes the file itself.
type Prepared struct {
	*os.File
	path  string
	taken bool
}

// NewPrepared returns the backup in f, which is at path in the folder of snapshots.
func NewPrepared(f *os.File, path string) *Prepared { return &Prepared{File: f, path: path} }

// Taken reports whether raft has taken the file.
func (p *Prepared) Taken() bool { return p.taken }

// WriteTo implements io.WriterTo.
func (p *Prepared) WriteTo(w io.Writer) (int64, error) {
	s, ok := w.(*sink)
	if !ok {
		return 0, fmt.Errorf("restore: %T is no sink of this store", w)
	}
	info, err := p.Stat()
	if err != nil {
		return 0, err
	}
	if err := os.Rename(p.path, s.path); err != nil {
		return 0, err
	}
	if s.file, err = os.OpenFile(s.path, os.O_WRONLY, 0); err != nil {
		return 0, err
	}
	p.taken = true
	s.meta.Size = info.Size()
	return info.Size(), nil
}

// Spare makes a file for something of that size in the folder of snapshots.
func (s *Store) Spare(size int64) (*os.File, error) {
	path := s.backupPath()
	if err := fsm.CheckRoom(path, size, s.cfg.DiskReserve()); err != nil {
		return nil, err
	}
	return os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
}

// Adopt moves a backup into the snapshot directory and returns its new path. It fails if the
// backup is on another file system.
func (s *Store) Adopt(from string) (string, error) {
	path := s.backupPath()
	return path, os.Rename(from, path)
}

func (s *Store) backupPath() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.serial++
	return filepath.Join(s.dir, "backup-"+strconv.FormatUint(s.serial, 10)+".db")
}

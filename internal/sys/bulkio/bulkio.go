package bulkio

import (
	"cmp"
	"io"
	"os"
	"sync"
)

const (
	// SyncBytes is the amount of data that is written between two syncs.
	SyncBytes = 4 << 20
	// truncateBytes is the amount of space that is freed between two syncs.
	truncateBytes = 32 << 20
)

// File is the part of [os.File] that a Writer uses.
type File interface {
	io.Writer
	Sync() error
}

// Syncer runs one sync at a time in the background, so that the disk stores a piece while the caller
// produces the next. The zero value is ready to use.
type Syncer struct {
	running sync.WaitGroup
	err     error
}

// Start waits for the previous sync, and calls syncFile in the background unless that one failed.
func (s *Syncer) Start(syncFile func() error) error {
	if err := s.Wait(); err != nil {
		return err
	}
	s.running.Go(func() { s.err = syncFile() })
	return nil
}

// Wait waits for the running sync and returns the first error of any sync.
func (s *Syncer) Wait() error {
	s.running.Wait()
	return s.err
}

// Writer starts a sync after every [SyncBytes]. It does not buffer. To make the last piece durable,
// call Wait and then sync the file yourself.
type Writer struct {
	file     File
	syncer   Syncer
	unsynced int
}

// NewWriter returns a Writer for f.
func NewWriter(f File) *Writer { return &Writer{file: f} }

// Write implements [io.Writer].
func (w *Writer) Write(b []byte) (written int, err error) {
	for written < len(b) {
		end := min(len(b), written+SyncBytes-w.unsynced)
		n, err := w.file.Write(b[written:end])
		written += n
		w.unsynced += n
		if err != nil {
			return written, err
		}

		if w.unsynced == SyncBytes {
			w.unsynced = 0
			if err := w.syncer.Start(w.file.Sync); err != nil {
				return written, err
			}
		}
	}
	return written, nil
}

// Wait must follow the last write, because a later sync may not repeat the error of the running one.
func (w *Writer) Wait() error { return w.syncer.Wait() }

// Copy copies src to f through a Writer.
func Copy(f File, src io.Reader) error {
	w := NewWriter(f)
	_, err := io.Copy(w, src)
	return cmp.Or(err, w.Wait())
}

// Truncate shrinks f to size bytes, in steps of truncateBytes with a sync between them.
func Truncate(f *os.File, size int64) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}

	for n := info.Size() - truncateBytes; n > size; n -= truncateBytes {
		if err := f.Truncate(n); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
	}
	return f.Truncate(size)
}

// Remove is like [os.Remove] for a temporary file. It also destroys the content for anyone who has
// the file open, or has a link to it.
func Remove(path string) error {
	if f, err := os.OpenFile(path, os.O_WRONLY, 0); err == nil {
		_ = Truncate(f, 0) // after an error, os.Remove frees the rest
		_ = f.Close()
	}
	return os.Remove(path)
}

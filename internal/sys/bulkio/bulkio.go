package bulkio

import (
	"io"
	"os"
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

// Writer syncs a file after every [SyncBytes]. It does not buffer. To make the last piece durable,
// sync the file yourself.
type Writer struct {
	file     File
	unsynced int
}

// NewWriter returns a Writer for f.
func NewWriter(f File) *Writer { return &Writer{file: f} }

// Write implements [io.Writer].
func (w *Writer) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		var n int
		n, err = w.file.Write(b[written:min(len(b), written+SyncBytes-w.unsynced)])
		written += n
		w.unsynced += n
		if err == nil && w.unsynced == SyncBytes {
			w.unsynced = 0
			err = w.file.Sync()
		}
	}
	return written, err
}

// Truncate shrinks f to size bytes.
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

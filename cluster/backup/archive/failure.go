package archive

import (
	"errors"
	"io"
	"io/fs"

	"github.com/orrery-io/orrery/internal/model"
)

// environmentError marks a problem of the connection, this machine or this program.
type environmentError struct{ error }

func (e environmentError) Unwrap() error { return e.error }

// isEnvironmental reports whether a restore failed although the archive may be intact.
func isEnvironmental(err error) bool {
	fileError := errors.As(err, new(*fs.PathError)) && !errors.Is(err, fs.ErrNotExist)
	return fileError ||
		errors.As(err, new(environmentError)) ||
		model.HasErrorCode(err, "disk_full", "backup_unreadable", "schema_too_new")
}

func needsOtherKey(err error) bool { return model.HasErrorCode(err, "backup_encrypted") }

// errorTrackingReader records a reader's error, other than io.EOF.
type errorTrackingReader struct {
	r   io.Reader
	err error
}

func (t *errorTrackingReader) Read(p []byte) (int, error) {
	n, err := t.r.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		t.err = err
	}
	return n, err
}

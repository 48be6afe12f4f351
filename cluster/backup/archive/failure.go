package archive

import (
	"errors"
	"io"
	"io/fs"
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// environmentError marks a problem of the connection, this machine or this program.
type environmentError struct{ error }

func (e environmentError) Unwrap() error { return e.error }

// isEnvironmental reports whether a restore failed although the archive may be intact.
func isEnvironmental(err error) bool {
	fileError := errors.As(err, new(*fs.PathError)) && !errors.Is(err, fs.ErrNotExist)
	return fileError ||
		errors.As(err, new(environmentError)) ||
		hasCode(err, "disk_full", "backup_unreadable", "schema_too_new")
}

func needsOtherKey(err error) bool { return hasCode(err, "backup_encrypted") }

func hasCode(err error, codes ...string) bool {
	e, ok := errors.AsType[*job.Error](err)
	return ok && slices.Contains(codes, e.Code)
}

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

package leader

import "errors"

// ReadError marks a failed read of this node's database, for a function that also returns rejections.
// The read may succeed later or on another node, so the caller must retry instead of recording an
// outcome, such as a skipped tick or a failed step. Damage to the only copy of a row is not a
// ReadError, because the retries would never end.
type ReadError struct{ Err error }

func (e *ReadError) Error() string { return e.Err.Error() }
func (e *ReadError) Unwrap() error { return e.Err }

// IsReadError reports whether err is or wraps a [ReadError].
func IsReadError(err error) bool {
	_, ok := errors.AsType[*ReadError](err)
	return ok
}

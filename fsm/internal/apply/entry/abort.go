package entry

import "context"

// A command can fail in two ways. A rejection is a *job.Error that the handler returns: every node
// computes the same one, and it becomes the command's result. A local failure, such as an unreadable
// row, affects only this node. No handler can recover from it, and any decision made after it would
// diverge from the other nodes. It therefore aborts the whole entry, and the node stops.

// abortError is the value of the panic that aborts an entry.
type abortError struct{ error }

// Abort stops applying the entry. The function that deferred CatchAbort returns err.
func Abort(err error) { panic(abortError{err}) }

// CatchAbort stores the argument of Abort in *err. Other panics continue.
func CatchAbort(err *error) {
	switch v := recover().(type) {
	case nil:
	case abortError:
		*err = v.error
	default:
		panic(v)
	}
}

// Must returns the result of a read, or aborts the entry if the read failed.
func Must[V any](v V, err error) V {
	if err != nil {
		Abort(err)
	}
	return v
}

// Load reads a row that may be on disk, given the Get function of its table.
func Load[K, V any](get func(context.Context, K) (V, error), key K) V {
	return Must(get(context.Background(), key))
}

package entry

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// Handler applies one kind of command. A handler is atomic: if it returns a rejection, it
// must not have changed any state.
type Handler struct {
	Kind  command.Kind
	Apply func(command.Command, *command.Result) *job.Error
}

// WithResult makes f the handler of the commands of type C.
func WithResult[C command.Command](f func(C, *command.Result) *job.Error) Handler {
	var none C
	return Handler{
		Kind: none.Kind(),
		Apply: func(c command.Command, r *command.Result) *job.Error {
			return f(c.(C), r) //nolint:errcheck // the kind identifies the type
		},
	}
}

// NoResult is like WithResult, for a command that only succeeds or fails.
func NoResult[C command.Command](f func(C) *job.Error) Handler {
	return WithResult(func(c C, _ *command.Result) *job.Error { return f(c) })
}

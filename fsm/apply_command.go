package fsm

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// commandHandler applies one kind of command. A handler is atomic: if it returns a rejection, it
// must not have changed any state.
type commandHandler struct {
	kind  command.Kind
	apply func(command.Command, *command.Result) *job.Error
}

// withResult makes f the handler of the commands of type C.
func withResult[C command.Command](f func(C, *command.Result) *job.Error) commandHandler {
	var none C
	return commandHandler{none.Kind(), func(c command.Command, r *command.Result) *job.Error { return f(c.(C), r) }} //nolint:errcheck // the kind identifies the type
}

// noResult is like withResult, for a command that only succeeds or fails.
func noResult[C command.Command](f func(C) *job.Error) commandHandler {
	return withResult(func(c C, _ *command.Result) *job.Error { return f(c) })
}

// component lists the commands of the resource that it owns.
type component interface{ commands() []commandHandler }

func (a *entryApplier) register(components ...component) {
	for _, c := range components {
		for _, h := range c.commands() {
			a.handlers[h.kind] = h
		}
	}
}

// applyCommand checks an item's namespace and required schema version, then calls the command's
// handler.
func (a *entryApplier) applyCommand(it *command.Item, r *command.Result) *job.Error {
	if !a.catalog.HasNamespace(it.Namespace) {
		return ErrNoNamespace(it.Namespace)
	}
	c := it.Command
	k := c.Kind()
	if a.handlers[k].apply == nil {
		abort(fmt.Errorf("command %T (kind %d) is not supported by this version of Orrery", c, k))
	}
	if a.schemaVersion < a.maxSchemaVersion && a.schemaVersion < command.MinSchemaVersion(c) {
		return command.ErrTooNew(k)
	}
	return a.handlers[k].apply(c, r)
}

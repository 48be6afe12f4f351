package fsm

import (
	"slices"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// This file tracks who caused each event and run, so that an identity cannot approve a run that it
// started indirectly. See model.Run.Initiators.

// setEventInitiators attributes the events of a client's command to that client. Messages to runs are
// exempt, so that voting on one run does not prevent the voter from approving the runs that follow it.
func (a *entryApplier) setEventInitiators(c command.Command, events []model.Event) {
	if a.actor == "" || c.Kind() == command.KindSendRunMessage {
		return
	}
	for i := range events {
		events[i].Initiator = a.actor
	}
}

// addInitiators adds identities to r, which must not have been stored yet.
func addInitiators(r *model.Run, names ...string) {
	for _, name := range names {
		if name != "" && name != r.CreatedBy && !slices.Contains(r.Initiators, name) {
			r.Initiators = append(slices.Clip(r.Initiators), name)
		}
	}
}

// inheritInitiators adds the identities that caused origin to r, a new run that origin started or
// triggered. If origin runs as another identity, that identity chose r's input and is added too.
func inheritInitiators(r, origin *model.Run) {
	addInitiators(r, origin.CreatedBy)
	addInitiators(r, origin.Initiators...)
	if origin.RunAs != r.RunAs {
		addInitiators(r, origin.RunAs)
	}
}

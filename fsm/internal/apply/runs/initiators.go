package runs

import (
	"slices"

	"github.com/orrery-io/orrery/internal/model"
)

// This file tracks who caused each event and run, so that an identity cannot approve a run that it
// started indirectly. See model.Run.Initiators.

// AddInitiators adds identities to r, which must not have been stored yet.
func AddInitiators(r *model.Run, names ...string) {
	for _, name := range names {
		if name != "" && name != r.CreatedBy && !slices.Contains(r.Initiators, name) {
			r.Initiators = append(slices.Clip(r.Initiators), name)
		}
	}
}

// inheritInitiators adds the identities that caused origin to r, a new run that origin started or
// triggered. If origin runs as another identity, that identity chose r's input and is added too.
func inheritInitiators(r, origin *model.Run) {
	AddInitiators(r, origin.CreatedBy)
	AddInitiators(r, origin.Initiators...)
	if origin.RunAs != r.RunAs {
		AddInitiators(r, origin.RunAs)
	}
}

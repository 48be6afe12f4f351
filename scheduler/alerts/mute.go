package alerts

import (
	"slices"

	"github.com/orrery-io/orrery/internal/model"
)

// applyMute drops the problems that ended before they were announced. It marks the unresolved ones as
// unannounced, so that they are reported when the mute ends.
func (tr *tracker) applyMute() {
	state, countBefore := &tr.state, len(tr.state.Problems)
	state.Problems = slices.DeleteFunc(state.Problems, func(p model.AlertProblem) bool { return isResolved(p) && p.Incident == "" })
	tr.mustSave = tr.mustSave || len(state.Problems) < countBefore

	for i := range state.Problems {
		if p := &state.Problems[i]; p.Announced != isResolved(*p) {
			p.Announced = isResolved(*p)
			tr.mustSave = true
		}
	}
}

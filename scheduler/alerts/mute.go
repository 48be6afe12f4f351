package alerts

import (
	"slices"

	"github.com/orrery-io/orrery/internal/model"
)

// applyMute drops the problems that ended before they were announced. It marks the unresolved ones as
// unannounced, so that they are reported when the mute ends.
func (k *tracker) applyMute() {
	s, before := &k.state, len(k.state.Problems)
	s.Problems = slices.DeleteFunc(s.Problems, func(p model.AlertProblem) bool { return isResolved(p) && p.Incident == "" })
	k.mustSave = k.mustSave || len(s.Problems) < before
	for i := range s.Problems {
		if p := &s.Problems[i]; p.Announced != isResolved(*p) {
			p.Announced = isResolved(*p)
			k.mustSave = true
		}
	}
}

package model

import "strings"

// EndingSeparator separates the final state from its optional cause in the detail of a run.ended or
// batch.ended event. It is part of the stored format.
const EndingSeparator = ": "

// Ending returns the final state in a run.ended or batch.ended event, and its cause if there is one.
// The state is a code that apply stores, such as "failed", and is never reworded. Only the cause is prose.
func (e *Event) Ending() (state, cause string) {
	state, cause, _ = strings.Cut(e.Detail, EndingSeparator)
	return state, cause
}

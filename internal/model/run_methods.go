package model

import (
	"fmt"
	"slices"
)

var runMessageKindNames = [...]string{
	"", "step_ended", "signal", "vote", "pause", "resume", "cancel", "retry", "compensate", "event", "admit",
	"drain", "await_signal", "signal_timeout", "abandon_signal",
}

// String returns the kind's name as used in events and logs.
func (k RunMessageKind) String() string {
	if int(k) < len(runMessageKindNames) {
		return runMessageKindNames[k]
	}
	return fmt.Sprintf("RunMessageKind(%d)", uint8(k))
}

// HasMessage reports whether the run's inbox holds a message of the given kind.
func (r *Run) HasMessage(kind RunMessageKind) bool {
	return slices.ContainsFunc(r.Inbox, func(m RunMessage) bool { return m.Kind == kind })
}

// Step returns the step with the given ID, or nil if that step has not started.
//
//apigen:public
func (r *Run) Step(id string) *RunStep {
	for i := range r.Steps {
		if r.Steps[i].ID == id {
			return &r.Steps[i]
		}
	}
	return nil
}

// IsSuperseded reports whether r, a child of the given run, can be deleted before its parent. That
// is the case for an earlier repetition or attempt of a step, unless a rollback may need it.
func (r *Run) IsSuperseded(parent *Run) bool {
	st := parent.Step(r.Parent.Step)
	if st == nil || st.Run == r.ID || r.Parent.Item > 0 || !r.State.Ended() || len(r.Inbox) > 0 {
		return false
	}
	return st.CompensationCount == 0 || !r.Flags.Has(HasUncompensatedWork)
}

// maxLookupsWithoutIndex is the threshold above which StepFinder builds an index. For this many
// lookups or fewer, scanning the steps is cheaper.
const maxLookupsWithoutIndex = 16

// StepFinder returns a lookup function that behaves like Step. n is the approximate number of
// lookups that the caller will make. The returned function is valid only until steps are added or
// removed.
func (r *Run) StepFinder(n int) func(id string) *RunStep {
	if n <= maxLookupsWithoutIndex {
		return r.Step
	}
	index := make(map[string]*RunStep, len(r.Steps))
	for i := range r.Steps {
		index[r.Steps[i].ID] = &r.Steps[i]
	}
	return func(id string) *RunStep { return index[id] }
}

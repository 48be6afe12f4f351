package job

import "slices"

var (
	runStateNames = [...]string{
		"", "pending", "running", "paused", "stopping", "compensating", "finishing", "completed", "failed", "cancelled", "timed_out",
	}
	runMessageKindNames = [...]string{"", "step_ended", "signal", "vote", "pause", "resume", "cancel", "retry", "undo", "event", "admit"}
	runStepStateNames   = [...]string{"", "running", "waiting", "completed", "skipped", "failed", "cancelled", "timed_out"}
)

// RunStates lists every state in order.
var RunStates = []RunState{
	RunPending, RunRunning, RunPaused, RunStopping, RunCompensating, RunFinishing, RunCompleted, RunFailed, RunCancelled, RunTimedOut,
}

// String returns the word used in API, CLI and docs.
func (s RunState) String() string { return enumName(runStateNames[:], s) }

// MarshalText implements encoding.TextMarshaler.
func (s RunState) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *RunState) UnmarshalText(text []byte) error {
	return parseEnum(runStateNames[:], "a state of a run", text, s)
}

// String returns the word used in API, CLI and docs.
func (s RunStepState) String() string { return enumName(runStepStateNames[:], s) }

// MarshalText implements encoding.TextMarshaler.
func (s RunStepState) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *RunStepState) UnmarshalText(text []byte) error {
	return parseEnum(runStepStateNames[:], "a state of a step", text, s)
}

// String returns the word used in events and logs.
func (k RunMessageKind) String() string { return enumName(runMessageKindNames[:], k) }

// HasMessage reports whether the run was told something that it has not heard yet.
func (r *Run) HasMessage(kind RunMessageKind) bool {
	return slices.ContainsFunc(r.Inbox, func(m RunMessage) bool { return m.Kind == kind })
}

// Step returns a step of the run, nil when it has not begun.
func (r *Run) Step(id string) *RunStep {
	for i := range r.Steps {
		if r.Steps[i].ID == id {
			return &r.Steps[i]
		}
	}
	return nil
}

// maxLookupsWithoutIndex is the number of lookups above which an index of the steps is cheaper than scanning them.
const maxLookupsWithoutIndex = 16

// StepFinder returns a function like Step for a caller that makes about n lookups. It is valid until
// steps are added or removed.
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

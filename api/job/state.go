package job

import (
	"encoding/json"
	"fmt"
	"slices"
)

// State is the state of a job. The zero State represents a job that does not exist.
type State uint8

// Job states. The numeric values are stored and must not change.
const (
	// Scheduled means that the job is not ready yet, for example because it is delayed or waiting
	// for a retry.
	Scheduled State = 1
	// Pending means that the job is ready and waiting for an agent.
	Pending State = 2
	// Dispatched means that the job was assigned to an agent.
	Dispatched State = 3
	// Running means that the job has been executing for at least about a second. If an attempt
	// finishes sooner, the job skips this state and is never shown as running.
	Running State = 4
	// Completed means that the job finished successfully.
	Completed State = 5
	// Failed means that the job failed and will not be retried automatically. It is in the
	// dead-letter queue.
	Failed State = 6
	// TimedOut means that the job's last attempt timed out. It is in the dead-letter queue.
	TimedOut State = 7
	// Cancelled means that the job was cancelled.
	Cancelled State = 8
	// Expired means that the job did not start before its deadline.
	Expired State = 9
)

// States lists every state in order.
var States = []State{Scheduled, Pending, Dispatched, Running, Completed, Failed, TimedOut, Cancelled, Expired}

var stateNames = [...]string{
	"", "scheduled", "pending", "dispatched", "running", "completed", "failed", "timed_out", "cancelled", "expired",
}

// String returns the state's name as used in the API and CLI.
func (s State) String() string {
	if int(s) < len(stateNames) {
		return stateNames[s]
	}
	return fmt.Sprintf("state(%d)", uint8(s))
}

// ParseState is the inverse of String.
func ParseState(text string) (State, error) {
	var s State
	err := parseEnum(stateNames[:], "a state", []byte(text), &s)
	return s, err
}

// MarshalText implements encoding.TextMarshaler.
func (s State) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *State) UnmarshalText(b []byte) error {
	v, err := ParseState(string(b))
	if err != nil {
		return err
	}
	*s = v
	return nil
}

// Waiting reports whether s is Scheduled or Pending.
func (s State) Waiting() bool { return s == Scheduled || s == Pending }

// Active reports whether s is Dispatched or Running.
func (s State) Active() bool { return s == Dispatched || s == Running }

// Terminal reports whether a job in this state has finished.
func (s State) Terminal() bool { return s >= Completed && s <= Expired }

// DeadLetter reports whether a job in this state is in the dead-letter queue.
func (s State) DeadLetter() bool { return s == Failed || s == TimedOut }

// StateSet is a bit set of states. It encodes as a JSON array of state names.
type StateSet uint16

// StatesOf returns a set that contains the given states.
func StatesOf(states ...State) StateSet {
	var set StateSet
	for _, state := range states {
		set |= 1 << state
	}
	return set
}

// Has reports whether state is in the set.
func (s StateSet) Has(state State) bool { return s&(1<<state) != 0 }

// List returns the states of the set, in order.
func (s StateSet) List() []State {
	return slices.DeleteFunc(slices.Clone(States), func(state State) bool { return !s.Has(state) })
}

// MarshalJSON implements json.Marshaler.
func (s StateSet) MarshalJSON() ([]byte, error) { return json.Marshal(s.List()) }

// UnmarshalJSON implements json.Unmarshaler.
func (s *StateSet) UnmarshalJSON(b []byte) error {
	var states []State
	err := json.Unmarshal(b, &states)
	*s = StatesOf(states...)
	return err
}

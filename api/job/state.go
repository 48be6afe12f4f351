package job

import (
	"encoding/json"
	"fmt"
	"slices"
)

// State is where a job stands. The zero State is no state: a job that does not
// exist.
type State uint8

// The states. The numbers are stored and never change.
const (
	// Scheduled waits for its time: a delayed job, or one between two attempts.
	Scheduled State = iota + 1
	// Pending is ready and waits for an agent.
	Pending
	// Dispatched was given to an agent.
	Dispatched
	// Running is known to have been executing for about a second or more; shorter
	// attempts go from Dispatched to their end.
	Running
	// Completed ended well.
	Completed
	// Failed ended badly, with no attempts left; it is a dead letter.
	Failed
	// TimedOut ended by its attempt timeout, with no attempts left; it is a dead
	// letter.
	TimedOut
	// Cancelled was ended by request.
	Cancelled
	// Expired was not started by its deadline.
	Expired
)

// States lists every state in order.
var States = []State{Scheduled, Pending, Dispatched, Running, Completed, Failed, TimedOut, Cancelled, Expired}

var stateNames = [...]string{"", "scheduled", "pending", "dispatched", "running", "completed", "failed", "timed_out", "cancelled", "expired"}

// String returns the word used in API, CLI and docs.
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

// Waiting reports whether the job waits for its time or for an agent.
func (s State) Waiting() bool { return s == Scheduled || s == Pending }

// Active reports whether an agent has the job.
func (s State) Active() bool { return s == Dispatched || s == Running }

// Terminal reports whether the job has ended.
func (s State) Terminal() bool { return s >= Completed && s <= Expired }

// DeadLetter reports whether a job in this state is in the dead letters.
func (s State) DeadLetter() bool { return s == Failed || s == TimedOut }

// StateSet is a set of states, one bit each. In JSON it is a list of their words.
type StateSet uint16

// StatesOf returns the set that contains states.
func StatesOf(states ...State) StateSet {
	var s StateSet
	for _, x := range states {
		s |= 1 << x
	}
	return s
}

// Has reports whether x is in the set.
func (s StateSet) Has(x State) bool { return s&(1<<x) != 0 }

// List returns the states of the set, in order.
func (s StateSet) List() []State {
	return slices.DeleteFunc(slices.Clone(States), func(x State) bool { return !s.Has(x) })
}

// MarshalJSON implements json.Marshaler.
func (s StateSet) MarshalJSON() ([]byte, error) { return json.Marshal(s.List()) }

// UnmarshalJSON implements json.Unmarshaler.
func (s *StateSet) UnmarshalJSON(b []byte) error {
	var list []State
	err := json.Unmarshal(b, &list)
	*s = StatesOf(list...)
	return err
}

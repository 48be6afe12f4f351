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

// Action is what a command wants to do with a job. Together with the state it
// selects a line of the state table.
type Action uint8

// The actions.
const (
	// ActReady makes a job whose time has come pending.
	ActReady Action = iota + 1
	// ActDispatch gives the job to an agent.
	ActDispatch
	// ActStart records that the attempt has been running for a while.
	ActStart
	// ActReport stores progress or log lines of the current attempt.
	ActReport
	// ActComplete ends the attempt and the job well.
	ActComplete
	// ActFail ends the attempt badly.
	ActFail
	// ActTimeOut ends an attempt that took too long.
	ActTimeOut
	// ActLose ends an attempt whose agent vanished.
	ActLose
	// ActRevoke takes back a dispatch that the agent did not acknowledge, refused
	// or handed back.
	ActRevoke
	// ActCancel asks for the job to end.
	ActCancel
	// ActConfirmCancel ends an attempt that was asked to stop.
	ActConfirmCancel
	// ActExpire ends a job that was not started by its deadline.
	ActExpire
	// ActRetry makes a job run again, or now instead of later.
	ActRetry
	// ActPromote makes a delayed job run now.
	ActPromote
	// ActRedrive takes a job out of the dead letters and runs it again.
	ActRedrive
	// ActDelete removes an ended job.
	ActDelete
	// ActReplace gives a waiting job what a newer submission says.
	ActReplace
	// ActAbandon ends a job of which a dependency has failed.
	ActAbandon
	// ActPause keeps a waiting job from its dispatch, and ActResume ends that.
	ActPause
	ActResume
	// ActSnooze ends an attempt that is to be tried again later, without a failure.
	ActSnooze
	// ActChange gives a job that waits another priority, queue, time or payload.
	ActChange
)

// Actions lists every action in order.
var Actions = []Action{
	ActReady, ActDispatch, ActStart, ActReport, ActComplete, ActFail, ActTimeOut, ActLose,
	ActRevoke, ActCancel, ActConfirmCancel, ActExpire, ActRetry, ActPromote, ActRedrive, ActDelete,
	ActReplace, ActAbandon, ActPause, ActResume, ActSnooze, ActChange,
}

var actionNames = [...]string{
	"", "made ready", "dispatched", "started", "reported on", "completed", "failed", "timed out", "lost",
	"revoked", "cancelled", "confirmed as cancelled", "expired", "retried", "promoted", "redriven", "deleted",
	"replaced", "abandoned", "paused", "resumed", "snoozed", "changed",
}

// String returns the action as a past participle, for "job 7 cannot be …".
func (a Action) String() string {
	if int(a) < len(actionNames) {
		return actionNames[a]
	}
	return fmt.Sprintf("action(%d)", uint8(a))
}

// StateSet is a set of states, one bit each. In JSON it is a list of their words.
type StateSet uint16

// StatesOf returns the set of some states.
func StatesOf(states ...State) StateSet { return stateSetOf(states...) }

func stateSetOf(states ...State) StateSet {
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
	*s = stateSetOf(list...)
	return err
}

// waitingStates are the states of a job that waits: for the next attempt after one that did not
// end well, or once more for its dependencies.
var waitingStates = stateSetOf(Scheduled, Pending)

// stateDeleted is the "state" of a deleted job.
const stateDeleted State = 0

// stateTransitions is the state machine of jobs: for a state and an action, the states that
// may follow. What is not in it is refused.
var stateTransitions = map[State]map[Action]StateSet{
	Scheduled: {
		ActReady:   stateSetOf(Pending),
		ActCancel:  stateSetOf(Cancelled),
		ActExpire:  stateSetOf(Expired),
		ActRetry:   stateSetOf(Pending),
		ActPromote: stateSetOf(Pending),
		ActReplace: waitingStates,
		ActAbandon: stateSetOf(Failed),
		ActPause:   stateSetOf(Scheduled),
		ActResume:  waitingStates,
		ActChange:  stateSetOf(Scheduled, Pending),
	},
	Pending: {
		ActDispatch: stateSetOf(Dispatched),
		ActCancel:   stateSetOf(Cancelled),
		ActExpire:   stateSetOf(Expired),
		ActReplace:  waitingStates,
		ActPause:    stateSetOf(Scheduled),
		ActChange:   stateSetOf(Scheduled, Pending),
	},
	Dispatched: {
		ActStart:         stateSetOf(Running),
		ActReport:        stateSetOf(Dispatched),
		ActComplete:      stateSetOf(Completed),
		ActFail:          waitingStates | stateSetOf(Failed),
		ActTimeOut:       waitingStates | stateSetOf(TimedOut),
		ActLose:          waitingStates | stateSetOf(Failed, Cancelled),
		ActRevoke:        stateSetOf(Pending, Cancelled),
		ActCancel:        stateSetOf(Dispatched),
		ActConfirmCancel: stateSetOf(Cancelled),
		ActSnooze:        stateSetOf(Scheduled),
	},
	Running: {
		ActReport:        stateSetOf(Running),
		ActComplete:      stateSetOf(Completed),
		ActFail:          waitingStates | stateSetOf(Failed),
		ActTimeOut:       waitingStates | stateSetOf(TimedOut),
		ActLose:          waitingStates | stateSetOf(Failed, Cancelled),
		ActRevoke:        stateSetOf(Pending, Cancelled),
		ActCancel:        stateSetOf(Running),
		ActConfirmCancel: stateSetOf(Cancelled),
		ActSnooze:        stateSetOf(Scheduled),
	},
	Completed: {
		ActDelete: stateSetOf(stateDeleted),
	},
	Failed: {
		ActRetry:   waitingStates,
		ActRedrive: waitingStates,
		ActDelete:  stateSetOf(stateDeleted),
	},
	TimedOut: {
		ActRetry:   waitingStates,
		ActRedrive: waitingStates,
		ActDelete:  stateSetOf(stateDeleted),
	},
	Cancelled: {
		ActRetry:  waitingStates,
		ActDelete: stateSetOf(stateDeleted),
	},
	Expired: {
		ActRetry:  waitingStates,
		ActDelete: stateSetOf(stateDeleted),
	},
}

// TransitionAllowed reports whether a job in state s may be acted on by a, and end up in
// next. The state machine asks this before every transition.
func TransitionAllowed(s State, a Action, next State) bool { return stateTransitions[s][a].Has(next) }

// ActionAllowed reports whether a job in state s may be acted on by a at all.
func ActionAllowed(s State, a Action) bool { return stateTransitions[s][a] != 0 }

// WrongStateError is the error for an action that the table does not allow.
func WrongStateError(id ID, s State, a Action) *Error {
	return Errorf(Conflict, "wrong_state", "job %d is %s and cannot be %s", id, s, a).
		WithHint("GET /v1/jobs/%d says where it stands", id)
}

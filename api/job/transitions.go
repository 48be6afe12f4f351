package job

import (
	"fmt"
	"slices"
)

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

// waitingStates are the states of a job that waits: for the next attempt after one that did not
// end well, or once more for its dependencies.
var waitingStates = StatesOf(Scheduled, Pending)

// stateDeleted is the "state" of a deleted job.
const stateDeleted State = 0

// stateTransitions is the state machine of jobs: for a state and an action, the states that
// may follow. What is not in it is refused.
var stateTransitions = map[State]map[Action]StateSet{
	Scheduled: {
		ActReady:   StatesOf(Pending),
		ActCancel:  StatesOf(Cancelled),
		ActExpire:  StatesOf(Expired),
		ActRetry:   StatesOf(Pending),
		ActPromote: StatesOf(Pending),
		ActReplace: waitingStates,
		ActAbandon: StatesOf(Failed),
		ActPause:   StatesOf(Scheduled),
		ActResume:  waitingStates,
		ActChange:  StatesOf(Scheduled, Pending),
	},
	Pending: {
		ActDispatch: StatesOf(Dispatched),
		ActCancel:   StatesOf(Cancelled),
		ActExpire:   StatesOf(Expired),
		ActReplace:  waitingStates,
		ActPause:    StatesOf(Scheduled),
		ActChange:   StatesOf(Scheduled, Pending),
	},
	Dispatched: {
		ActStart:         StatesOf(Running),
		ActReport:        StatesOf(Dispatched),
		ActComplete:      StatesOf(Completed),
		ActFail:          waitingStates | StatesOf(Failed),
		ActTimeOut:       waitingStates | StatesOf(TimedOut),
		ActLose:          waitingStates | StatesOf(Failed, Cancelled),
		ActRevoke:        StatesOf(Pending, Cancelled),
		ActCancel:        StatesOf(Dispatched),
		ActConfirmCancel: StatesOf(Cancelled),
		ActSnooze:        StatesOf(Scheduled),
	},
	Running: {
		ActReport:        StatesOf(Running),
		ActComplete:      StatesOf(Completed),
		ActFail:          waitingStates | StatesOf(Failed),
		ActTimeOut:       waitingStates | StatesOf(TimedOut),
		ActLose:          waitingStates | StatesOf(Failed, Cancelled),
		ActRevoke:        StatesOf(Pending, Cancelled),
		ActCancel:        StatesOf(Running),
		ActConfirmCancel: StatesOf(Cancelled),
		ActSnooze:        StatesOf(Scheduled),
	},
	Completed: {
		ActDelete: StatesOf(stateDeleted),
	},
	Failed: {
		ActRetry:   waitingStates,
		ActRedrive: waitingStates,
		ActDelete:  StatesOf(stateDeleted),
	},
	TimedOut: {
		ActRetry:   waitingStates,
		ActRedrive: waitingStates,
		ActDelete:  StatesOf(stateDeleted),
	},
	Cancelled: {
		ActRetry:  waitingStates,
		ActDelete: StatesOf(stateDeleted),
	},
	Expired: {
		ActRetry:  waitingStates,
		ActDelete: StatesOf(stateDeleted),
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

// bulkActionRules says to which line of the state table an action belongs, and which states are meant
// when a filter names none.
var bulkActionRules = [...]struct {
	action Action
	states []State
}{
	BulkCancel:  {ActCancel, []State{Scheduled, Pending, Dispatched, Running}},
	BulkRetry:   {ActRetry, []State{Failed, TimedOut}},
	BulkRedrive: {ActRedrive, []State{Failed, TimedOut}},
	BulkDelete:  {ActDelete, []State{Completed, Failed, TimedOut, Cancelled, Expired}},
	BulkSet:     {ActChange, []State{Scheduled, Pending}},
}

// RestrictFilter defaults the filter's states to those that the action applies to. It returns an
// error if the filter names a state in which the action is not allowed.
func RestrictFilter(a BulkAction, f *Filter) error {
	b := bulkActionRules[a]
	if len(f.States) == 0 {
		f.States = slices.Clone(b.states)
	}
	for _, s := range f.States {
		if !ActionAllowed(s, b.action) {
			return fmt.Errorf("a job that is %s cannot be %s", s, b.action)
		}
	}
	return nil
}

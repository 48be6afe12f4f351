package model

import (
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// Action is what a command wants to do with a job. Together with the state it
// selects a line of the state table.
type Action uint8

// The actions.
const (
	// ActMakeReady makes a job whose time has come pending.
	ActMakeReady Action = iota + 1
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
	// ActMarkLost ends an attempt whose agent vanished.
	ActMarkLost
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
	ActMakeReady, ActDispatch, ActStart, ActReport, ActComplete, ActFail, ActTimeOut, ActMarkLost,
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

// scheduledOrPending are the states of a job that waits: for the next attempt after one that did not
// end well, or once more for its dependencies.
var scheduledOrPending = job.StatesOf(job.Scheduled, job.Pending)

// stateDeleted is the "state" of a deleted job.
const stateDeleted job.State = 0

// stateTransitions is the state machine of jobs: for a state and an action, the states that
// may follow. What is not in it is refused.
var stateTransitions = map[job.State]map[Action]job.StateSet{
	job.Scheduled: {
		ActMakeReady: job.StatesOf(job.Pending),
		ActCancel:    job.StatesOf(job.Cancelled),
		ActExpire:    job.StatesOf(job.Expired),
		ActRetry:     job.StatesOf(job.Pending),
		ActPromote:   job.StatesOf(job.Pending),
		ActReplace:   scheduledOrPending,
		ActAbandon:   job.StatesOf(job.Failed),
		ActPause:     job.StatesOf(job.Scheduled),
		ActResume:    scheduledOrPending,
		ActChange:    job.StatesOf(job.Scheduled, job.Pending),
	},
	job.Pending: {
		ActDispatch: job.StatesOf(job.Dispatched),
		ActCancel:   job.StatesOf(job.Cancelled),
		ActExpire:   job.StatesOf(job.Expired),
		ActReplace:  scheduledOrPending,
		ActPause:    job.StatesOf(job.Scheduled),
		ActChange:   job.StatesOf(job.Scheduled, job.Pending),
	},
	job.Dispatched: {
		ActStart:         job.StatesOf(job.Running),
		ActReport:        job.StatesOf(job.Dispatched),
		ActComplete:      job.StatesOf(job.Completed),
		ActFail:          scheduledOrPending | job.StatesOf(job.Failed),
		ActTimeOut:       scheduledOrPending | job.StatesOf(job.TimedOut),
		ActMarkLost:      scheduledOrPending | job.StatesOf(job.Failed, job.Cancelled),
		ActRevoke:        job.StatesOf(job.Pending, job.Cancelled),
		ActCancel:        job.StatesOf(job.Dispatched),
		ActConfirmCancel: job.StatesOf(job.Cancelled),
		ActSnooze:        job.StatesOf(job.Scheduled),
	},
	job.Running: {
		ActReport:        job.StatesOf(job.Running),
		ActComplete:      job.StatesOf(job.Completed),
		ActFail:          scheduledOrPending | job.StatesOf(job.Failed),
		ActTimeOut:       scheduledOrPending | job.StatesOf(job.TimedOut),
		ActMarkLost:      scheduledOrPending | job.StatesOf(job.Failed, job.Cancelled),
		ActRevoke:        job.StatesOf(job.Pending, job.Cancelled),
		ActCancel:        job.StatesOf(job.Running),
		ActConfirmCancel: job.StatesOf(job.Cancelled),
		ActSnooze:        job.StatesOf(job.Scheduled),
	},
	job.Completed: {
		ActDelete: job.StatesOf(stateDeleted),
	},
	job.Failed: {
		ActRetry:   scheduledOrPending,
		ActRedrive: scheduledOrPending,
		ActDelete:  job.StatesOf(stateDeleted),
	},
	job.TimedOut: {
		ActRetry:   scheduledOrPending,
		ActRedrive: scheduledOrPending,
		ActDelete:  job.StatesOf(stateDeleted),
	},
	job.Cancelled: {
		ActRetry:  scheduledOrPending,
		ActDelete: job.StatesOf(stateDeleted),
	},
	job.Expired: {
		ActRetry:  scheduledOrPending,
		ActDelete: job.StatesOf(stateDeleted),
	},
}

// TransitionAllowed reports whether a job in state s may be acted on by a, and end up in
// next. The state machine asks this before every transition.
func TransitionAllowed(s job.State, a Action, next job.State) bool {
	return stateTransitions[s][a].Has(next)
}

// ActionAllowed reports whether a job in state s may be acted on by a at all.
func ActionAllowed(s job.State, a Action) bool { return stateTransitions[s][a] != 0 }

// WrongStateError is the error for an action that the table does not allow.
func WrongStateError(id job.ID, s job.State, a Action) *job.Error {
	return job.Errorf(job.Conflict, "wrong_state", "job %d is %s and cannot be %s", id, s, a).
		WithHint("GET /v1/jobs/%d says where it stands", id)
}

// bulkActionRules says to which line of the state table an action belongs, and which states are meant
// when a filter names none.
var bulkActionRules = [...]struct {
	action Action
	states []job.State
}{
	job.BulkCancel:  {ActCancel, []job.State{job.Scheduled, job.Pending, job.Dispatched, job.Running}},
	job.BulkRetry:   {ActRetry, []job.State{job.Failed, job.TimedOut}},
	job.BulkRedrive: {ActRedrive, []job.State{job.Failed, job.TimedOut}},
	job.BulkDelete:  {ActDelete, []job.State{job.Completed, job.Failed, job.TimedOut, job.Cancelled, job.Expired}},
	job.BulkSet:     {ActChange, []job.State{job.Scheduled, job.Pending}},
}

// RestrictFilterStates defaults the filter's states to those that the action applies to. It returns an
// error if the filter names a state in which the action is not allowed.
func RestrictFilterStates(a job.BulkAction, f *Filter) error {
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

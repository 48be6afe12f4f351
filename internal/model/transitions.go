package model

import (
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// JobAction is something that a command does to a job. The action and the job's state select an entry
// in the state transition table.
type JobAction uint8

// Job actions.
const (
	// ActMakeReady makes a scheduled job pending once it is due.
	ActMakeReady JobAction = iota + 1
	// ActDispatch assigns the job to an agent.
	ActDispatch
	// ActStart marks a dispatched job as running. A short attempt can finish without this action.
	ActStart
	// ActReport stores progress or log lines of the current attempt.
	ActReport
	// ActComplete finishes the attempt and the job successfully.
	ActComplete
	// ActFail records that the attempt failed.
	ActFail
	// ActTimeOut records that the attempt exceeded its timeout.
	ActTimeOut
	// ActMarkLost records that the attempt's agent was lost.
	ActMarkLost
	// ActRevoke takes a dispatched job back from its agent. It is used when the agent fails to
	// acknowledge the job, rejects it or returns it.
	ActRevoke
	// ActCancel cancels a waiting job immediately. For a dispatched or running job, it only
	// requests cancellation.
	ActCancel
	// ActConfirmCancel records that an attempt stopped after cancellation was requested.
	ActConfirmCancel
	// ActExpire expires a job that did not start before its deadline.
	ActExpire
	// ActRetry runs an unsuccessful job again, or makes a scheduled job ready immediately.
	ActRetry
	// ActPromote makes a delayed job ready immediately.
	ActPromote
	// ActDelete deletes a finished job.
	ActDelete
	// ActReplace updates a waiting job from a newer submission.
	ActReplace
	// ActAbandon fails a job because one of its dependencies failed.
	ActAbandon
	// ActPause prevents a waiting job from being dispatched until ActResume.
	ActPause
	ActResume
	// ActSnooze ends the attempt and postpones the job without counting a failure.
	ActSnooze
	// ActChange changes a waiting job's priority, queue, run time or payload.
	ActChange
	// ActRepin changes only the pinned version of a job that is waiting or can be retried.
	ActRepin
)

// JobActions lists every action in order.
var JobActions = []JobAction{
	ActMakeReady, ActDispatch, ActStart, ActReport, ActComplete, ActFail, ActTimeOut, ActMarkLost,
	ActRevoke, ActCancel, ActConfirmCancel, ActExpire, ActRetry, ActPromote, ActDelete,
	ActReplace, ActAbandon, ActPause, ActResume, ActSnooze, ActChange, ActRepin,
}

var actionNames = [...]string{
	"", "made ready", "dispatched", "started", "reported on", "completed", "failed", "timed out", "lost",
	"revoked", "cancelled", "confirmed as cancelled", "expired", "retried", "promoted", "deleted",
	"replaced", "abandoned", "paused", "resumed", "snoozed", "changed", "repinned",
}

// String returns the action as a past participle, for use in error messages such as "job 7 cannot
// be cancelled".
func (a JobAction) String() string {
	if int(a) < len(actionNames) {
		return actionNames[a]
	}
	return fmt.Sprintf("action(%d)", uint8(a))
}

// scheduledOrPending holds the two states that a job can go back to when it has to wait again, for
// example for a retry or for its dependencies.
var scheduledOrPending = job.StatesOf(job.Scheduled, job.Pending)

// stateDeleted is the pseudostate of a deleted job.
const stateDeleted job.State = 0

// stateTransitions maps a job's state and an action to the states that may follow. Transitions that
// are not listed are rejected.
var stateTransitions = map[job.State]map[JobAction]job.StateSet{
	job.Scheduled: {
		ActRepin:     job.StatesOf(job.Scheduled),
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
		ActRepin:    job.StatesOf(job.Pending),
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
		ActRepin:  job.StatesOf(job.Failed),
		ActRetry:  scheduledOrPending,
		ActDelete: job.StatesOf(stateDeleted),
	},
	job.TimedOut: {
		ActRepin:  job.StatesOf(job.TimedOut),
		ActRetry:  scheduledOrPending,
		ActDelete: job.StatesOf(stateDeleted),
	},
	job.Cancelled: {
		ActRepin:  job.StatesOf(job.Cancelled),
		ActRetry:  scheduledOrPending,
		ActDelete: job.StatesOf(stateDeleted),
	},
	job.Expired: {
		ActRetry:  scheduledOrPending,
		ActDelete: job.StatesOf(stateDeleted),
	},
}

// TransitionAllowed reports whether the action a may move a job from the state s to the state next.
// The state machine calls TransitionAllowed before every transition.
func TransitionAllowed(s job.State, a JobAction, next job.State) bool {
	return stateTransitions[s][a].Has(next)
}

// ActionAllowed reports whether action a is allowed for a job in state s.
func ActionAllowed(s job.State, a JobAction) bool { return stateTransitions[s][a] != 0 }

// bulkActionRules has two values for each bulk action. The first is the action to apply to each
// job. The second lists the job states to select if the filter specifies none.
var bulkActionRules = [...]struct {
	action JobAction
	states []job.State
}{
	job.BulkCancel: {ActCancel, []job.State{job.Scheduled, job.Pending, job.Dispatched, job.Running}},
	job.BulkRetry:  {ActRetry, []job.State{job.Failed, job.TimedOut}},
	job.BulkDelete: {ActDelete, []job.State{job.Completed, job.Failed, job.TimedOut, job.Cancelled, job.Expired}},
	job.BulkSet:    {ActChange, []job.State{job.Scheduled, job.Pending}},
}

// RestrictFilterStates makes sure that the filter selects only job states that allow the bulk action. If
// it lists no states, RestrictFilterStates fills in the action's default states. It returns an error if
// the filter lists a state that does not allow the action.
func RestrictFilterStates(action job.BulkAction, change *job.JobChange, filter *JobFilter) error {
	rule := bulkActionRules[action]
	if change.SetsOnlyPin() {
		rule.action = ActRepin
	}
	if action == job.BulkRetry && filter.Retrying {
		rule.states = []job.State{job.Scheduled} // a pending job has no backoff left to skip
	}
	if len(filter.States) == 0 {
		filter.States = slices.Clone(rule.states)
	}

	editsOnRetry := action == job.BulkRetry && !change.IsZero()
	for _, state := range filter.States {
		if !ActionAllowed(state, rule.action) {
			return fmt.Errorf("a job that %s cannot be %s", textutil.StatePhrase(state.String()), rule.action)
		}
		if editsOnRetry && !state.DeadLetter() {
			return fmt.Errorf("a job that %s cannot be retried with a new payload or queue", textutil.StatePhrase(state.String()))
		}
	}
	return nil
}

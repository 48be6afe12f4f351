package fsm

import (
	"math"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/auth/access"
)

// entryApplier applies log entries. It handles what all commands have in common, and passes each
// command to the component that owns its resource. See newEntryApplier for the components.
type entryApplier struct {
	*entryContext
	history      *historyRecorder
	audit        *auditLog
	subjects     *auditDescriber
	limits       *limitApplier
	batches      *batchApplier
	dependencies *dependencyApplier
	children     *childTracker
	submissions  *submissionApplier
	schedules    *scheduleApplier
	ticks        *tickApplier
	cluster      *clusterApplier

	state           *state
	handlers        [math.MaxUint8 + 1]commandHandler // by kind
	validCredential string                            // the last command.Item.Credential that passed its check in this entry
}

// begin prepares to apply the entry at a log index.
func (a *entryApplier) begin(index uint64, leaderClock job.Time) {
	a.index, a.leaderClock, a.now = index, leaderClock, EntryTime(leaderClock, a.state.lastEntryTime)
	a.events.logIndex, a.events.now = index, a.now
}

// end discards everything that belongs to the current entry. What remains must follow from the
// stored state, because a node that restarts builds a new applier.
func (a *entryApplier) end() {
	clear(a.events.events)
	a.events = eventBuffer{events: a.events.events[:0]}
	a.accessChanged, a.verifyRequested, a.validCredential = false, false, ""
	a.revokedWatchTokens, a.loggedJobs = nil, a.loggedJobs[:0]
	a.dependencies.dependencyWork, a.batches.notifyCost = dependencyWork{}, 0
	a.children.childWork = childWork{}
	a.children.history.cancelling = nil
}

// advanceClock moves the state to the time of the entry, which has the given Raft term.
func (a *entryApplier) advanceClock(term uint64) {
	if previous := a.state.lastEntryTime; a.now < previous {
		a.cluster.recordClockReset(previous)
		a.limits.rewindRates()
		a.schedules.rewindSchedules()
	}
	a.history.advance(term)
}

// applyItems applies all items, in order.
func (a *entryApplier) applyItems(items []command.Item) (_ []command.Result, err error) {
	defer catchAbort(&err)
	results := make([]command.Result, len(items))
	for i := range items {
		a.applyItem(&items[i], &results[i])
	}
	a.batches.storeEditedBatch()
	a.state.tables.StoredBytes.StorePending()
	a.audit.finishEntry()
	return results, nil
}

// applyItem applies one command. If the item repeats an earlier request ID, it replays the stored
// result instead.
func (a *entryApplier) applyItem(it *command.Item, r *command.Result) {
	if it.Credential != "" && (it.Credential != a.validCredential || a.accessChanged) {
		if err := access.CheckCredential(a.catalog, it.Credential); err != nil {
			*r = command.Result{Index: a.index, Err: err}
			return
		}
		a.validCredential = it.Credential
	}
	if it.Request != nil && must(a.state.requestLog.ReplayOrReject(it, r, a.index, a.now)) {
		return
	}
	r.Index = a.index
	a.actor, a.namespace, a.auditClient = it.Actor, it.Namespace, it.Audit
	firstEvent := len(a.events.events)
	subject := a.subjects.describe(it) // before the command can delete it
	if err := a.applyCommand(it, r); err != nil {
		*r = command.Result{Index: a.index, Err: err}
	}
	a.applyCommandSideEffects()
	a.setEventInitiators(it.Command, a.events.events[firstEvent:])
	a.audit.recordItem(it, subject, r)
	// Do not store an "overloaded" rejection. The client will retry with the same request ID, and
	// every retry would get the stored rejection.
	if it.Request != nil && (r.Err == nil || r.Err.Kind != job.Overloaded) {
		a.state.requestLog.Add(it, r, a.now)
	}
}

// applyCommandSideEffects applies the consequences of jobs that finished during a command. In
// order, it updates related jobs, fires queued schedule ticks, ends finished batches, and updates
// parents and children, which can finish more jobs.
func (a *entryApplier) applyCommandSideEffects() {
	for more := true; more; more = a.children.drain() {
		a.dependencies.drainRelationUpdates()
		a.ticks.fireQueuedTicks()
		a.batches.endFinished()
	}
}

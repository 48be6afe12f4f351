package fsm

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
)

// entryApplier applies one log entry to the state.
type entryApplier struct {
	*state
	index, term uint64
	// leaderClock is the time on the leader's clock when it proposed the entry. Delays are added to
	// this time, because the leader's timers use the same clock.
	//
	// The "now" field is the timestamp to record in rows and events. See entryTime.
	leaderClock, now job.Time
	// actor and namespace are copied from the current command. An empty actor means that the actor
	// is unknown. An empty namespace means the default namespace.
	actor, namespace string
	// auditClient is the current item's Audit field. auditGrew is set if the entry added to the audit log.
	auditClient *model.AuditEntry
	auditGrew   bool

	events      eventBuffer
	batches     batchEditor
	dedup       dedupKeyStore
	attemptLogs attemptLogStore

	pendingSideEffects
	schedulesReadyToFire []model.Key // schedules that can fire a queued tick now that their jobs have finished

	accessChanged      bool   // the entry changed an identity or revoked a token
	validCredential    string // the last command.Item.Credential that passed its check in this entry
	verifyRequested    bool   // the entry contains a VerifyState command
	eventOnlySpecBytes int    // size of the job specs that this entry replaced but that its events still reference
}

// newEntryApplier prepares to apply the entry at a log index. It collects events in eventBuf.
func newEntryApplier(s *state, index uint64, leaderClock job.Time, eventBuf []model.Event) entryApplier {
	now := entryTime(leaderClock, s.lastEntryTime)
	return entryApplier{
		state: s, index: index, leaderClock: leaderClock, now: now,
		events:      eventBuffer{logIndex: index, now: now, events: eventBuf[:0]},
		batches:     batchEditor{table: s.tables.Batches},
		dedup:       dedupKeyStore{table: s.tables.IdempotencyAndDedupKeys, now: now},
		attemptLogs: attemptLogStore{s},
	}
}

// applyItems applies all items, in order.
func (a *entryApplier) applyItems(items []command.Item) (_ []command.Result, err error) {
	defer catchAbort(&err)
	results := make([]command.Result, len(items))
	for i := range items {
		if _, idle := items[i].Command.(*command.RecordUptime); !idle {
			a.lastChangeIndex = a.index
		}
		a.applyItem(&items[i], &results[i])
	}
	a.batches.storeEditedBatch()
	a.tables.StoredBytes.StorePending()
	if a.auditGrew {
		a.pruneAudit(job.MaxAuditEntries)
	}
	return results, nil
}

// applyItem applies one command. If the item repeats an earlier request ID, it replays the stored
// result instead.
func (a *entryApplier) applyItem(it *command.Item, r *command.Result) {
	if it.Credential != "" && (it.Credential != a.validCredential || a.accessChanged) {
		if err := access.CheckCredential(a.tables, it.Credential); err != nil {
			*r = command.Result{Index: a.index, Err: err}
			return
		}
		a.validCredential = it.Credential
	}
	if it.Request != nil {
		if must(a.requestLog.ReplayOrReject(it, r, a.index, a.now)) {
			return
		}
	}
	r.Index = a.index
	a.actor, a.namespace, a.auditClient = it.Actor, it.Namespace, it.Audit
	firstEvent := len(a.events.events)
	subject := a.auditSubject(it) // before the command can delete it
	if err := a.applyCommand(it, r); err != nil {
		*r = command.Result{Index: a.index, Err: err}
	}
	a.applyCommandSideEffects()
	a.setEventInitiators(it.Command, a.events.events[firstEvent:])
	a.auditItem(it, subject, r)
	// Do not store an "overloaded" rejection. The client will retry with the same request ID, and
	// every retry would get the stored rejection.
	if it.Request != nil && (r.Err == nil || r.Err.Kind != job.Overloaded) {
		a.requestLog.Add(it, r, a.now)
	}
}

// applyCommandSideEffects applies the consequences of jobs that finished during a command. In
// order, it updates related jobs, fires queued schedule ticks and ends finished batches.
func (a *entryApplier) applyCommandSideEffects() {
	a.drainRelationUpdates()
	a.fireQueuedTicks()
	a.endFinishedBatches()
}

// namespacedKey returns the key for name in the current command's namespace.
func (a *entryApplier) namespacedKey(name string) model.Key { return model.KeyOf(a.namespace, name) }

// newPause returns a pause by the actor. If it replaces another pause, it keeps that pause's start time.
func (a *entryApplier) newPause(old *job.Pause, reason string, until job.Time) *job.Pause {
	p := &job.Pause{At: a.now, By: a.actor, Reason: reason, Until: until}
	if old != nil {
		p.At = old.At
	}
	return p
}

// isStaleResume reports whether a command was meant to end the timed pause that expires at "until",
// but that pause has since been replaced or removed. For an operator's command, until is zero.
func isStaleResume(until, pausedUntil job.Time) bool { return until != 0 && until != pausedUntil }

// requireJob returns a job, or a rejection if it does not exist.
func (a *entryApplier) requireJob(id job.ID) (*model.Job, *job.Error) {
	j := a.findJob(id)
	if j == nil {
		return nil, job.ErrJobNotFound
	}
	return j, nil
}

// checkAction rejects an action that j's state does not allow.
func checkAction(j *model.Job, action model.JobAction) *job.Error {
	if !model.ActionAllowed(j.State, action) {
		return model.WrongStateError(j.ID, j.State, action)
	}
	return nil
}

// findJob returns a job, or nil if it does not exist.
func (a *entryApplier) findJob(id job.ID) *model.Job {
	return load(a.tables.Jobs.Get, id)
}

// requireAttempt returns the job with the given ID. It rejects the command if the job has no active
// attempt with the given fencing token.
func (a *entryApplier) requireAttempt(id job.ID, fence job.Fence) (*model.Job, *job.Error) {
	j, err := a.requireJob(id)
	if err == nil && (j.Fence != fence || !j.State.Active()) {
		err = job.ErrStaleFence
	}
	return j, err
}

// storeJob stores next as the new version of the job old. It also updates the job's revision, the
// counters and related rows.
func (a *entryApplier) storeJob(old, next *model.Job) {
	next.Rev = a.nextRev(old.ID, old.Rev)
	next.EventIndexes = appendEventIndex(old.EventIndexes, a.index)
	if next.State != job.Scheduled {
		next.Paused = nil
	}
	if old.Queue != next.Queue {
		next.QueueChanged = true
	}
	if old.Spec != next.Spec {
		a.eventOnlySpecBytes += record.SpecSize(old.Spec)
	}
	if old.State != next.State || old.Queue != next.Queue {
		a.assignErrorGroup(next, "")
		a.updateJobCounters(old, next)
		a.trackScheduleOpenJob(old, next)
		if next.Batch != 0 {
			a.countJobInBatch(old, next)
		}
	}
	if next.RunStep != nil && next.State.Terminal() && !old.State.Terminal() {
		a.notifyStepEnded(next)
	}
	if old.State != next.State && (next.Relations != nil || next.Unique != nil || len(old.WaitingFor) > 0) {
		a.updateRelations(old, next)
	}
	a.putJobRow(old, next)
}

// insertJobRow stores and counts a new job.
func (a *entryApplier) insertJobRow(j *model.Job) {
	a.assignErrorGroup(j, "")
	a.updateJobCounters(nil, j)
	a.putJobRow(nil, j)
}

// putJobRow replaces a job's row and updates its namespace's stored bytes. Every change to a job
// must go through it. old is nil for a new job, and next is nil for a deleted job.
func (a *entryApplier) putJobRow(old, next *model.Job) {
	j := cmp.Or(next, old)
	a.tables.StoredBytes.Add(j.Namespace, -record.StoredJobSize(old), old != nil && !old.State.Terminal())
	a.tables.StoredBytes.Add(j.Namespace, record.StoredJobSize(next), next != nil && !next.State.Terminal())
	switch {
	case old == nil:
		a.tables.Jobs.Insert(j.ID, j)
	case next == nil:
		a.tables.Jobs.Remove(j.ID)
	default:
		a.tables.Jobs.Put(j.ID, j)
	}
}

// nextRev returns the next revision for the job or operation with the given ID. This is normally
// rev+1.
//
// A restore moves revisions backward. For example, a client may have seen revision 7 of a job that
// the backup holds at revision 5. To avoid issuing revisions 6 and 7 again, nextRev returns at
// least RestoreIndex for a row that was created before the last restore.
func (s *state) nextRev(id job.ID, rev uint64) uint64 {
	if base := s.activeSettings.RestoreIndex; uint64(id) <= base { //nolint:gosec // IDs are positive
		return max(rev+1, base)
	}
	return rev + 1
}

// appendEventIndex appends a log index to t and keeps only the latest job.MaxEventIndexes indexes.
//
// It usually appends in place, so successive versions of a row share one backing array. Sharing is
// safe because only the newest version is appended to. An older version has a shorter slice and
// never sees the added elements.
func appendEventIndex(t []uint64, index uint64) []uint64 {
	if n := len(t); n > 0 && t[n-1] == index {
		return t
	}
	if len(t) >= job.MaxEventIndexes {
		t = slices.Clone(t[len(t)-job.MaxEventIndexes+1:])
	}
	if t == nil {
		t = make([]uint64, 0, 4)
	}
	return append(t, index)
}

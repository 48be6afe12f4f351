package jobs

import (
	"encoding/binary"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// Acquire assigns j its deduplication key. The caller must store j afterward.
func (a *Deduplicator) Acquire(j *model.Job) {
	relations := model.CopyRelations(j)
	relations.DedupKey = record.DedupKey(j.Spec)
	model.SetRelations(j, relations)

	var expiry []byte
	if until := record.DedupKeyExpiry(j); until != 0 {
		expiry = binary.BigEndian.AppendUint64(nil, uint64(until))
	}
	a.keys.Put(model.KeyOf(j.Namespace, relations.DedupKey), j.ID, expiry)
}

// release frees j's deduplication key. The caller must store j afterward.
func (a *Deduplicator) release(j *model.Job) {
	relations := model.CopyRelations(j)
	a.keys.Remove(model.KeyOf(j.Namespace, relations.DedupKey))
	relations.DedupKey = ""
	model.SetRelations(j, relations)
}

// releaseForDeletedJob frees the deduplication key of the deleted job j. The key may have expired
// and been acquired by another job. In that case, the other job keeps the key.
func (a *Deduplicator) releaseForDeletedJob(j *model.Job) {
	if !hasDedupKey(j) {
		return
	}
	key := model.KeyOf(j.Namespace, j.Relations.DedupKey)
	owner := entry.Load(a.keys.Get, key)
	if owner.ID == j.ID {
		a.keys.Remove(key)
	}
}

// JobHoldingKey returns the job that holds the key of a submission, or 0.
func (a *Deduplicator) JobHoldingKey(namespace string, s *model.Spec) job.ID {
	dedupKey := record.DedupKey(s)
	if dedupKey == "" {
		return 0
	}
	owner := entry.Load(a.keys.Get, model.KeyOf(namespace, dedupKey))
	if owner.ExpiresAt() != 0 && owner.ExpiresAt() <= a.Now {
		return 0
	}
	return owner.ID
}

// jobBlockingRetry checks whether the finished unique job j can be retried. If another job now
// holds j's deduplication key, the retry would create a duplicate. jobBlockingRetry returns the ID
// of that other job, or 0 if there is none.
func (a *Deduplicator) jobBlockingRetry(j *model.Job) job.ID {
	if !hasReleasedUniqueKey(j) || !j.State.Terminal() {
		return 0
	}
	return a.JobHoldingKey(j.Namespace, j.Spec)
}

// retainsDedupKey reports whether a job keeps its deduplication key in its current state. A unique job keeps
// it for its period, if it has one, and otherwise in the states that block duplicates. For that purpose, an
// unfinished job that has saved progress counts as running. A debounced or collecting job keeps its key only
// while it is scheduled, and so still waits for more submissions.
func retainsDedupKey(j *model.Job) bool {
	if u := j.Unique; u != nil {
		state := j.State
		if !state.Terminal() && j.HasSavedProgress() {
			state = job.Running
		}
		return u.Period > 0 || u.BlocksDuplicatesIn(state)
	}
	return j.State == job.Scheduled
}

func hasDedupKey(j *model.Job) bool { return j.Relations != nil && j.Relations.DedupKey != "" }

// hasReleasedUniqueKey reports whether j is unique in certain states, and does not hold its key now.
func hasReleasedUniqueKey(j *model.Job) bool {
	return j.Unique != nil && j.Unique.Period == 0 && !hasDedupKey(j)
}

// checkMayShareKey rejects a submission that matches the job with the given ID, unless the submitter
// may act on that job. The argument key names the kind of key that matched.
func (a *Deduplicator) checkMayShareKey(s *model.Spec, id job.ID, key string) *job.Error {
	submitter := a.PrincipalNamed(s.CreatedBy)
	if a.OperatesNamespace(submitter) {
		return nil
	}

	j := a.jobs.Find(id)
	if j != nil && submitter.CheckOwned(access.TargetOfJob(j), j.CreatedBy) != nil {
		return ErrKeyUsedByOther(submitter, key)
	}
	return nil
}

// ErrKeyUsedByOther returns the error for a key that is held by a job or run that p may not act on. The
// error does not identify the holder, because p might lack the permission to view it.
func ErrKeyUsedByOther(p access.Principal, key string) *job.Error {
	return fact.KeyUsedByOther.Reject(p.Name, access.Operate, key)
}

// TrackJob updates a job's collected payloads and deduplication key when
// its state changes. next must not have been stored yet.
func (a *Deduplicator) TrackJob(old, next *model.Job) {
	if next.Collected != nil && next.State != job.Scheduled {
		next.MutableSpec().Payload = record.CollectedPayload(next.Collected)
		next.Collected = nil
	}
	switch {
	case hasDedupKey(next) && !retainsDedupKey(next):
		a.release(next)
	case hasReleasedUniqueKey(next) && retainsDedupKey(next):
		a.queueReacquire(next.ID)
	}
}

func (a *Deduplicator) queueReacquire(id job.ID) { a.reacquireQueue = append(a.reacquireQueue, id) }

func (a *Deduplicator) reacquireQueuedKeys() {
	for _, id := range a.reacquireQueue {
		a.reacquireDedupKey(id)
	}
	a.reacquireQueue = nil
}

// reacquireDedupKey gives a unique job its deduplication key back. It does nothing if another job
// now holds the key.
func (a *Deduplicator) reacquireDedupKey(id job.ID) {
	old := a.jobs.Find(id)
	if old == nil || hasDedupKey(old) || !retainsDedupKey(old) {
		return
	}
	if other := a.JobHoldingKey(old.Namespace, old.Spec); other != 0 {
		return
	}

	j := new(*old)
	a.Acquire(j)
	a.jobs.Put(old, j)
}

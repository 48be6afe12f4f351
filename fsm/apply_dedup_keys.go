package fsm

import (
	"encoding/binary"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// acquire assigns j its deduplication key. The caller must store j afterward.
func (a *deduplicator) acquire(j *model.Job) {
	relations := model.CopyRelations(j)
	relations.DedupKey = record.DedupKey(j.Spec)
	model.SetRelations(j, relations)
	var expiry []byte
	if until := record.DedupKeyExpiry(j); until != 0 {
		expiry = binary.BigEndian.AppendUint64(nil, uint64(until)) //nolint:gosec // not negative
	}
	a.keys.Put(model.KeyOf(j.Namespace, relations.DedupKey), j.ID, expiry)
}

// release frees j's deduplication key. The caller must store j afterward.
func (a *deduplicator) release(j *model.Job) {
	relations := model.CopyRelations(j)
	a.keys.Remove(model.KeyOf(j.Namespace, relations.DedupKey))
	relations.DedupKey = ""
	model.SetRelations(j, relations)
}

// releaseForDeletedJob frees the deduplication key of the deleted job j. The key may have expired
// and been acquired by another job. In that case, the other job keeps the key.
func (a *deduplicator) releaseForDeletedJob(j *model.Job) {
	if !hasDedupKey(j) {
		return
	}
	key := model.KeyOf(j.Namespace, j.Relations.DedupKey)
	owner := load(a.keys.Get, key)
	if owner.ID == j.ID {
		a.keys.Remove(key)
	}
}

// jobHoldingKey returns the job that holds the key of a submission, or 0.
func (a *deduplicator) jobHoldingKey(namespace string, s *model.Spec) job.ID {
	dedupKey := record.DedupKey(s)
	if dedupKey == "" {
		return 0
	}
	owner := load(a.keys.Get, model.KeyOf(namespace, dedupKey))
	if owner.ExpiresAt() != 0 && owner.ExpiresAt() <= a.now {
		return 0
	}
	return owner.ID
}

// jobBlockingRetry checks whether the finished unique job j can be retried. If another job now
// holds j's deduplication key, the retry would create a duplicate. jobBlockingRetry returns the ID
// of that other job, or 0 if there is none.
func (a *deduplicator) jobBlockingRetry(j *model.Job) job.ID {
	if !hasReleasedUniqueKey(j) || !j.State.Terminal() {
		return 0
	}
	return a.jobHoldingKey(j.Namespace, j.Spec)
}

// retainsDedupKey reports whether a job keeps its deduplication key in its current state. An
// unfinished job that has saved progress counts as running.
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
func (a *deduplicator) checkMayShareKey(s *model.Spec, id job.ID, key string) *job.Error {
	p := a.principalNamed(s.CreatedBy)
	if a.operatesNamespace(p) {
		return nil
	}
	j := a.jobs.find(id)
	if j != nil && p.CheckOwned(access.JobTarget(j.Namespace, j.Spec), j.CreatedBy) != nil {
		return errKeyHeldByOther(p, key)
	}
	return nil
}

// errKeyHeldByOther returns the error for a key that is held by a job or run that p may not act on. The
// error does not identify the holder, because p might lack the permission to view it.
func errKeyHeldByOther(p access.Principal, key string) *job.Error {
	return job.Errorf(job.Forbidden, access.CodeDenied, "%s lacks the %q permission for the job or run that has the same %s", p.Name, access.Operate, key).
		WithHint("use a key that other identities do not use, for example by starting it with your name")
}

// trackJob updates a job's collected payloads and deduplication key when
// its state changes. next must not have been stored yet.
func (a *deduplicator) trackJob(old, next *model.Job) {
	if next.Collected != nil && next.State != job.Scheduled {
		next.MutableSpec().Payload, next.Collected = record.CollectedPayload(next.Collected), nil
	}
	switch {
	case hasDedupKey(next) && !retainsDedupKey(next):
		a.release(next)
	case hasReleasedUniqueKey(next) && retainsDedupKey(next):
		a.queueReacquire(next.ID)
	}
}

func (a *deduplicator) queueReacquire(id job.ID) { a.reacquireQueue = append(a.reacquireQueue, id) }

func (a *deduplicator) reacquireQueuedKeys() {
	for _, id := range a.reacquireQueue {
		a.reacquireDedupKey(id)
	}
	a.reacquireQueue = nil
}

// reacquireDedupKey gives a unique job its deduplication key back. It does nothing if another job
// now holds the key.
func (a *deduplicator) reacquireDedupKey(id job.ID) {
	old := a.jobs.find(id)
	if old == nil || hasDedupKey(old) || !retainsDedupKey(old) {
		return
	}
	if other := a.jobHoldingKey(old.Namespace, old.Spec); other != 0 {
		return
	}
	j := new(*old)
	a.acquire(j)
	a.jobs.put(old, j)
}

package fsm

import (
	"encoding/binary"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// dedupKeyStore maintains deduplication keys, which match a submission to an existing unique,
// debounced or collecting job. These keys are stored in the same table as idempotency keys. A key
// exists only while a job holds it. The job records the key in Relations.DedupKey.
type dedupKeyStore struct {
	table *tables.KeyTable
	now   job.Time
}

// acquire assigns j its deduplication key. The caller must store j afterward.
func (d dedupKeyStore) acquire(j *model.Job) {
	relations := model.CopyRelations(j)
	relations.DedupKey = record.DedupKey(j.Spec)
	model.SetRelations(j, relations)
	var expiry []byte
	if until := record.DedupKeyExpiry(j); until != 0 {
		expiry = binary.BigEndian.AppendUint64(nil, uint64(until)) //nolint:gosec // not negative
	}
	d.table.Put(model.KeyOf(j.Namespace, relations.DedupKey), j.ID, expiry)
}

// release frees j's deduplication key. The caller must store j afterward.
func (d dedupKeyStore) release(j *model.Job) {
	relations := model.CopyRelations(j)
	d.table.Remove(model.KeyOf(j.Namespace, relations.DedupKey))
	relations.DedupKey = ""
	model.SetRelations(j, relations)
}

// releaseForDeletedJob frees the deduplication key of the deleted job j. The key may have expired
// and been acquired by another job. In that case, the other job keeps the key.
func (d dedupKeyStore) releaseForDeletedJob(j *model.Job) {
	if !hasDedupKey(j) {
		return
	}
	key := model.KeyOf(j.Namespace, j.Relations.DedupKey)
	owner := load(d.table.Get, key)
	if owner.ID == j.ID {
		d.table.Remove(key)
	}
}

// jobHoldingKey returns the job that holds the key of a submission, or 0.
func (d dedupKeyStore) jobHoldingKey(namespace string, s *model.Spec) job.ID {
	dedupKey := record.DedupKey(s)
	if dedupKey == "" {
		return 0
	}
	owner := load(d.table.Get, model.KeyOf(namespace, dedupKey))
	if owner.ExpiresAt() != 0 && owner.ExpiresAt() <= d.now {
		return 0
	}
	return owner.ID
}

// jobBlockingRetry checks whether the finished unique job j can be retried. If another job now
// holds j's deduplication key, the retry would create a duplicate. jobBlockingRetry returns the ID
// of that other job, or 0 if there is none.
func (d dedupKeyStore) jobBlockingRetry(j *model.Job) job.ID {
	if !hasReleasedUniqueKey(j) || !j.State.Terminal() {
		return 0
	}
	return d.jobHoldingKey(j.Namespace, j.Spec)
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

package store

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// storageClass determines how far a write may exceed the stored_bytes quota. Every class has a
// ceiling, because a client can cause any amount of accepted work and of cleanup.
//
// The quota only keeps work from starting. It never rejects the result, checkpoints or durable steps
// of a job, because the job's effects would then be repeated, or left out of a rollback.
type storageClass int64

// The values are multiples of the quota.
const (
	StorageNewInput     storageClass = 1 // data that a client can send again later
	StorageAcceptedWork storageClass = 2 // the steps of existing runs
	StorageCleanup      storageClass = 3 // finally steps and compensations
)

const (
	// StorageHeadroomBytes raises the ceiling of accepted work, so that it can finish under a small quota.
	StorageHeadroomBytes = 1 << 20
	// cleanupHeadroomBytes raises the ceiling of cleanup. It must cover the results of the jobs that
	// are still running when the quota stops their run.
	cleanupHeadroomBytes = 256 << 20
	// smallPayloadBytes is the size up to which a signal or vote is always accepted. The size limits of
	// jobs and runs bound their total.
	smallPayloadBytes = 1 << 10
)

// CheckStoredBytes returns an error if the namespace has reached the ceiling of the given class.
func (a *Quotas) CheckStoredBytes(namespace string, class storageClass) *job.Error {
	return a.CheckStoredBytesAfter(namespace, class, 0)
}

// CheckStoredBytesAfter is like CheckStoredBytes, but assumes that more bytes are already stored.
func (a *Quotas) CheckStoredBytesAfter(namespace string, class storageClass, more int) *job.Error {
	q := a.Catalog.Quota(namespace)
	if q == nil {
		return nil
	}
	a.storedBytes.StorePending()
	return CheckStorageCeiling(q, a.storedBytes, namespace, class, more)
}

// CheckStorageCeiling rejects more bytes of a storage class if quota, which may be nil, does not allow them.
func CheckStorageCeiling(quota *model.Quota, stored *tables.StoredBytesTable, namespace string,
	class storageClass, more int,
) *job.Error {
	if quota == nil || quota.Limits.StoredBytes == 0 {
		return nil
	}

	headroom := [...]int64{StorageAcceptedWork: StorageHeadroomBytes, StorageCleanup: cleanupHeadroomBytes}[class]
	ceiling := int64(class)*quota.Limits.StoredBytes + headroom
	if used := stored.Total(namespace); used+int64(more) >= ceiling {
		return fact.QuotaExceeded.Reject(job.QuotaStoredBytes, namespace, used, quota.Limits.StoredBytes)
	}
	return nil
}

// CheckSignalStorage returns an error if the namespace has no room for a signal or vote.
func (a *Quotas) CheckSignalStorage(namespace string, payload job.JSON) *job.Error {
	if len(payload) > smallPayloadBytes {
		return a.CheckStoredBytes(namespace, StorageNewInput)
	}
	return nil
}

// CheckStepStorage returns an error if the namespace has no room for the job or run of a step of r.
func (a *Quotas) CheckStepStorage(r *model.Run, step string) *job.Error {
	exceeded := a.CheckStoredBytes(r.Namespace, StorageAcceptedWork)
	if exceeded != nil && a.runs.isWithinCleanup(r, step) {
		return a.CheckStoredBytes(r.Namespace, StorageCleanup)
	}
	return exceeded
}

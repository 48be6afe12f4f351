package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// storageClass determines how far a write may exceed the stored_bytes quota. Every class has a
// ceiling, because a client can cause any amount of accepted work and of cleanup.
type storageClass int64

// The values are multiples of the quota.
const (
	storageNewInput     storageClass = 1 // data that a client can send again later
	storageAcceptedWork storageClass = 2 // what existing jobs and runs produce
	storageCleanup      storageClass = 3 // finally steps and compensations
)

const (
	// storageHeadroomBytes raises the ceiling of each class further above that of the previous class,
	// so that accepted work can finish under a small quota.
	storageHeadroomBytes = 1 << 20
	// smallPayloadBytes is the size up to which a result is always stored, and up to which a signal is
	// part of accepted work.
	smallPayloadBytes = 1 << 10
)

// checkStoredBytes returns an error if the namespace has reached the ceiling of the given class.
func (a *entryApplier) checkStoredBytes(namespace string, class storageClass) *job.Error {
	return a.checkStoredBytesAfter(namespace, class, 0)
}

// checkStoredBytesAfter is like checkStoredBytes, but assumes that more bytes are already stored.
func (a *entryApplier) checkStoredBytesAfter(namespace string, class storageClass, more int) *job.Error {
	q := a.tables.Quota(namespace)
	if q == nil || q.Limits.StoredBytes == 0 {
		return nil
	}
	a.tables.StoredBytes.StorePending()
	ceiling := int64(class)*q.Limits.StoredBytes + int64(class-1)*storageHeadroomBytes
	if used := a.tables.StoredBytes.Total(namespace); used+int64(more) >= ceiling {
		return model.ErrQuotaExceeded(namespace, job.QuotaStoredBytes, used, q.Limits.StoredBytes, "delete finished jobs and runs, or shorten their retention")
	}
	return nil
}

// checkSignalStorage returns an error if the namespace has no room for a signal or vote.
func (a *entryApplier) checkSignalStorage(namespace string, payload job.JSON) *job.Error {
	if len(payload) > smallPayloadBytes {
		return a.checkStoredBytes(namespace, storageNewInput)
	}
	return a.checkStoredBytes(namespace, storageAcceptedWork)
}

// checkStepStorage returns an error if the namespace has no room for the job or run of a step of r.
func (a *entryApplier) checkStepStorage(r *model.Run, step string) *job.Error {
	exceeded := a.checkStoredBytes(r.Namespace, storageAcceptedWork)
	if exceeded != nil && a.isWithinCleanup(r, step) {
		return a.checkStoredBytes(r.Namespace, storageCleanup)
	}
	return exceeded
}

// checkAttemptStorage returns an error if the namespace has no room for more output of j.
func (a *entryApplier) checkAttemptStorage(j *model.Job) *job.Error {
	exceeded := a.checkStoredBytes(j.Namespace, storageAcceptedWork)
	if exceeded == nil || j.RunStep == nil {
		return exceeded
	}
	r, err := a.findRun(j.RunStep.Run)
	if err != nil {
		a.deferredReadErr = err
	}
	if r == nil {
		return exceeded
	}
	return a.checkStepStorage(r, j.RunStep.Step)
}

// fitOutcomeToStorage returns the command to apply in place of c. An attempt must always be able to
// finish, so if there is no room, an error is shortened and a large result fails the job.
func (a *entryApplier) fitOutcomeToStorage(j *model.Job, c *command.FinishAttempt) *command.FinishAttempt {
	hasLargeResult := c.Outcome == job.OutcomeCompleted && len(c.Result)+len(c.ResultBytes) > smallPayloadBytes
	if !hasLargeResult && c.Error == nil {
		return c
	}
	exceeded := a.checkAttemptStorage(j)
	if exceeded == nil {
		return c
	}
	c = new(*c)
	c.NextTransition = nil // it was computed from the original outcome
	if hasLargeResult {
		c.Outcome, c.NextState, c.Result, c.ResultBytes = job.OutcomeFailed, job.Failed, nil, nil
		c.ErrorPattern = "the handler succeeded, but its result was not stored"
		c.Error = &job.Failure{Kind: exceeded.Code, Message: c.ErrorPattern + ": " + exceeded.Message}
	} else {
		c.Error = new(*c.Error)
		c.Error.Message, c.Error.Stack = record.TruncateEventDetail(c.Error.Message), ""
	}
	return c
}

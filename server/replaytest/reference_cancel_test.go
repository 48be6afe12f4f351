package replaytest

import "github.com/orrery-io/orrery/api/job"

// A cancellation is the phase of a job's cancellation.
type cancellation int

const (
	notCancelled cancellation = iota
	// cancelPending lasts until a step that is not shielded receives the cancellation.
	cancelPending
	cancelReceived
)

// cancelled is the description of the failure that a cancellation causes.
const cancelled = "cancelled"

// cancel cancels the submitted job, and with it the children that lead to j. isCalling is set if j is in a function.
func (j *referenceJob) cancel(isCalling bool) {
	want := j.prediction
	want.noteTiming(want.concurrentSagaSteps > 0)
	if j.isCompensation {
		j.parent.cancellation = cancelPending
		want.noteTiming(j.parent.parent != nil)
		return
	}

	want.cancelsRunningChild = isCalling && j.parent != nil
	want.isConcurrent = want.isConcurrent || j.parent != nil // outside a block, a parent does not wait for it
	for each := j; each != nil; each = each.parent {
		each.cancellation = cancelPending
		waitsForShield := each.isShielded && (each != j || !isCalling)
		want.noteTiming(waitsForShield)
	}
}

// receiveCancellation returns the failure with which a pending cancellation ends the named step, or nil.
// Without cleanup, the handler never sees it.
func (j *referenceJob) receiveCancellation(step string) *failure {
	switch {
	case j.cancellation == notCancelled:
		return nil
	case !j.allowsCleanup:
		j.prediction.noteTiming(j.isShielded)
		return j.stop()
	case j.cancellation == cancelReceived, j.isShielded:
		return nil
	}

	j.cancellation = cancelReceived
	return &failure{description: cancelled, step: step}
}

// stop ends the handler of a cancelled job that does not clean up.
func (j *referenceJob) stop() *failure {
	j.cancellation = cancelReceived
	return &failure{description: cancelled, isFatal: true}
}

// state returns the state of a job whose handler has ended with f, and the failure that the job reports.
func (j *referenceJob) state(f *failure) (job.State, *failure) {
	hasOwnError := f != nil && f.description != cancelled
	switch {
	case j.failedCleanup && !hasOwnError:
		return job.Failed, &failure{step: anyStep}
	case (j.cancellation == cancelReceived || j.hasBlock(blockCancelled)) && !hasOwnError:
		return job.Cancelled, f
	case f == nil:
		return job.Completed, nil
	case j.cancellation == cancelPending && !j.allowsCleanup:
		return job.Cancelled, f
	}
	return job.Failed, f
}

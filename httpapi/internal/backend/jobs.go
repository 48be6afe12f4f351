package backend

import (
	"errors"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

// FindJob returns a job in the request's namespace.
func (b *Backend) FindJob(x *rest.Exchange, id job.ID) (*model.Job, error) {
	j, err := Find(b, x, id, b.Machine.Job)
	if err == nil && j.Namespace != x.Namespace {
		return nil, job.ErrJobNotFound
	}
	return j, err
}

// WrapReplayedJobDeleted improves the "job not found" error for a retried request. A retry gets the
// recorded result of the original request, but the job in that result may since have been deleted.
// In that case, the returned job.ErrJobNotFound has a message that explains this. Other errors are
// returned unchanged.
func WrapReplayedJobDeleted(res *command.Result, err error) error {
	if res.Replayed && errors.Is(err, job.ErrJobNotFound) {
		e := *job.ErrJobNotFound
		e.Message = "an earlier request with the same ID was recorded for job " + res.Job.String() + ", which has since been deleted"
		return &e
	}
	return err
}

// ReserveJobResponseMemory reserves the memory for a response that contains j, and returns the job
// to send.
//
// If ReserveJobResponseMemory has to wait for memory, it drops its reference to j during the wait
// and reads the job again afterward. The returned job may therefore be newer than j.
func (b *Backend) ReserveJobResponseMemory(x *rest.Exchange, j *model.Job) (*model.Job, error) {
	for {
		size := rest.EstimateJobJSONSize(j)
		if x.TryReserveEncodingMemory(size) {
			return j, nil
		}

		id := j.ID
		if err := x.ReserveEncodingMemory(size); err != nil {
			return nil, err
		}
		var err error
		j, err = b.Machine.Job(x.Context(), id)
		if err != nil {
			return nil, err
		}
	}
}

// JobLastChangeIndex returns the log index of the job's last change.
func JobLastChangeIndex(j *model.Job) uint64 {
	if n := len(j.EventIndexes); n > 0 {
		return j.EventIndexes[n-1]
	}
	return 0
}

// AwaitJobFinished waits for a job to finish and returns the job. If timeout elapses first or the API
// closes, it returns the job in its current state.
func (b *Backend) AwaitJobFinished(x *rest.Exchange, id job.ID, timeout time.Duration) (*model.Job, error) {
	const terminalOnly = true
	return AwaitRow(b, x, id, timeout, terminalOnly, b.Machine.Job, func(j *model.Job) bool { return j.State.Terminal() })
}

// JobResponse prepares a response that contains j, and returns the job to send. It raises the Orrery-Index
// header to the job's last change, so that a later read with that min_index cannot return an older version.
func (b *Backend) JobResponse(x *rest.Exchange, j *model.Job) (*model.Job, error) {
	j, err := b.ReserveJobResponseMemory(x, j)
	if err == nil {
		x.RaiseIndexHeader(JobLastChangeIndex(j))
	}
	return j, err
}

package backend

import (
	"context"
	"errors"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

// FindJobWithCatchUp returns a job in the request's namespace. If this node does not have the job,
// FindJobWithCatchUp catches up with the leader and looks again. The second lookup finds a job that
// was just submitted through another node.
func (b *Backend) FindJobWithCatchUp(ctx context.Context, r *rest.Response, id job.ID) (*model.Job, error) {
	j, err := b.findJobLocally(ctx, r, id)
	if !errors.Is(err, job.ErrJobNotFound) {
		return j, err
	}
	if err := b.CatchUpOnce(ctx, r); err != nil {
		return nil, err
	}
	return b.findJobLocally(ctx, r, id)
}

// findJobLocally returns a job in the request's namespace from this node's state, which may be
// stale.
func (b *Backend) findJobLocally(ctx context.Context, r *rest.Response, id job.ID) (*model.Job, error) {
	j, err := b.machine.Job(ctx, id)
	if err == nil && j.Namespace != r.Namespace {
		return nil, job.ErrJobNotFound
	}
	return j, err
}

// WrapJobNotFound adds the job's ID to job.ErrJobNotFound. It returns other errors unchanged.
func WrapJobNotFound(id job.ID, err error) error {
	return rest.ReplaceNotFoundMessage(err, job.ErrJobNotFound, "job %d not found", id)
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

// WriteJob responds with a job. It makes sure that the Orrery-Index header is at least the log
// index of the job's last change. If the client passes that index as min_index in a later read, the
// read cannot return an older version of the job.
func (b *Backend) WriteJob(ctx context.Context, r *rest.Response, status int, j *model.Job) error {
	j, err := b.ReserveJobResponseMemory(ctx, r, j)
	if err != nil {
		return err
	}
	r.RaiseIndexHeader(JobLastChangeIndex(j))
	return r.WriteJSON(status, j)
}

// ReserveJobResponseMemory reserves the memory for a response that contains j, and returns the job
// to send.
//
// If ReserveJobResponseMemory has to wait for memory, it drops its reference to j during the wait
// and reads the job again afterward. The returned job may therefore be newer than j.
func (b *Backend) ReserveJobResponseMemory(ctx context.Context, r *rest.Response, j *model.Job) (*model.Job, error) {
	for {
		n := rest.EstimateJobJSONSize(j)
		if r.TryReserveEncodingMemory(n) {
			return j, nil
		}
		id := j.ID
		if err := r.ReserveEncodingMemory(r.Audit.Request, n); err != nil {
			return nil, err
		}
		var err error
		if j, err = b.machine.Job(ctx, id); err != nil {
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

// AwaitJobFinished waits for a job to finish and returns the job. If d elapses first or the API
// closes, it returns the job in its current state.
func (b *Backend) AwaitJobFinished(ctx context.Context, r *rest.Response, id job.ID, d time.Duration) (*model.Job, error) {
	return b.AwaitJob(ctx, r, id, d, true, func(j *model.Job) (bool, error) { return j.State.Terminal(), nil })
}

// AwaitJob waits until isDone returns true for the job with the given ID, and returns the job. See
// AwaitRow for details.
func (b *Backend) AwaitJob(ctx context.Context, r *rest.Response, id job.ID, d time.Duration, terminalOnly bool, isDone func(*model.Job) (bool, error)) (*model.Job, error) {
	return AwaitRow(ctx, b, r, id, d, terminalOnly, b.machine.Job, isDone)
}

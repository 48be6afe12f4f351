package backend

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// FindJob returns a job as this node knows it. That there is none is said only after
// the leader was asked how far the log has come: a job that was just submitted at
// another node is found here too.
func (b *Backend) FindJob(ctx context.Context, w *rest.Response, id job.ID) (*job.Job, error) {
	j, err := b.localJob(ctx, w, id)
	if !errors.Is(err, job.ErrJobNotFound) {
		return j, err
	}
	if err := b.CatchUp(ctx); err != nil {
		return nil, err
	}
	return b.localJob(ctx, w, id)
}

// localJob returns a job of the namespace that the request is about, as this node knows it.
func (b *Backend) localJob(ctx context.Context, w *rest.Response, id job.ID) (*job.Job, error) {
	j, err := b.machine.Job(ctx, id)
	if err == nil && j.Namespace != w.Namespace {
		return nil, job.ErrJobNotFound
	}
	return j, err
}

// WrapJobNotFound says which job it is that does not exist.
func WrapJobNotFound(id job.ID, err error) error {
	if errors.Is(err, job.ErrJobNotFound) {
		e := *job.ErrJobNotFound
		e.Message = fmt.Sprintf("there is no job %d", id)
		return &e
	}
	return err
}

// WrapDeletedSince says what became of the job of a request that was repeated.
func WrapDeletedSince(res *command.Result, err error) error {
	if res.Replayed && errors.Is(err, job.ErrJobNotFound) {
		e := *job.ErrJobNotFound
		e.Message = "the request was recorded before, as job " + res.Job.String() + ", which was deleted since"
		return &e
	}
	return err
}

// WriteJob answers with a row. It may be newer than the index that the answer was to
// include: whoever reads on at Orrery-Index must not see an older one.
func (b *Backend) WriteJob(ctx context.Context, w *rest.Response, status int, j *job.Job) error {
	j, err := b.ReserveJobResponse(ctx, w, j)
	if err != nil {
		return err
	}
	w.RaiseIndex(LastChangeIndex(j))
	return w.WriteJSON(status, j)
}

// ReserveJobResponse takes room for the answer with a row, and returns the row. While there is no
// room the row is let go, and read again: it may be newer then.
func (b *Backend) ReserveJobResponse(ctx context.Context, w *rest.Response, j *job.Job) (*job.Job, error) {
	for {
		n := rest.JobJSONSize(j)
		if n <= rest.UnmeteredResponseBytes {
			return j, nil
		}
		w.ReleaseBody()
		if w.TryReserveResponse(3 * int64(n)) {
			return j, nil
		}
		id := j.ID
		if err := w.WaitForResponseMemory(ctx, 3*int64(n)); err != nil {
			return nil, err
		}
		var err error
		if j, err = b.machine.Job(ctx, id); err != nil {
			return nil, err
		}
	}
}

// LastChangeIndex is the log index at which the job changed last.
func LastChangeIndex(j *job.Job) uint64 {
	if n := len(j.EventIndexes); n > 0 {
		return j.EventIndexes[n-1]
	}
	return 0
}

// AwaitJobEnd returns the job once it has ended, or as it is when the time has passed
// or the node closes.
func (b *Backend) AwaitJobEnd(ctx context.Context, w *rest.Response, id job.ID, d time.Duration) (*job.Job, error) {
	return b.AwaitJob(ctx, w, id, d, true, func(j *job.Job) (bool, error) { return j.State.Terminal(), nil })
}

// AwaitJob returns the job as soon as enough says so, or as it is when the time has
// passed or the node closes.
func (b *Backend) AwaitJob(ctx context.Context, w *rest.Response, id job.ID, d time.Duration, ending bool, enough func(*job.Job) (bool, error)) (*job.Job, error) {
	return AwaitRow(ctx, b, w, id, d, ending, b.machine.Job, enough)
}

package client

import (
	"context"
	"errors"
	"net/http"
	"runtime"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

const (
	// What is submitted while a request is under way waits for it to return, and shares the next
	// one: nobody waits for others to come. It leaves sooner when shareEnough wait or the first
	// of them has waited for sharePatience, as with a node that is far away. Up to
	// shareRequests are under way then.
	shareEnough   = 128
	sharePatience = 5 * time.Millisecond
	shareRequests = 4
	// shareJobs and shareBytes bound what goes in one request. A submission of more than
	// shareLargest goes alone.
	shareJobs    = 512
	shareBytes   = 512 << 10
	shareLargest = 16 << 10
)

// sharing brings submissions that are made at the same time into one request: for a node a
// request costs several times as much as a job.
type sharing struct {
	c *Client

	mu      sync.Mutex
	busy    int // requests under way
	waiting []*submitting
	// since is when the first of them came; patience calls another sharePatience later.
	since    time.Time
	patience *time.Timer
}

// submitting is a call of Submit that shares a request with others.
type submitting struct {
	ctx  context.Context //nolint:containedctx // of the caller, who may leave
	body encoded
	done chan struct{} // closed when there is a job or an error
	job  *job.Job
	err  error
}

// submit submits a job alone, or with others while other requests are under way.
func (s *sharing) submit(ctx context.Context, body encoded) (*job.Job, error) {
	if len(body) > shareLargest {
		return s.c.submitAlone(ctx, body)
	}
	s.mu.Lock()
	if s.busy == 0 {
		s.busy++
		s.mu.Unlock()
		defer s.next()
		return s.c.submitAlone(ctx, body)
	}
	x := &submitting{ctx: ctx, body: body, done: make(chan struct{})}
	s.waiting = append(s.waiting, x)
	n := len(s.waiting)
	if n == 1 {
		s.since, s.patience = time.Now(), time.AfterFunc(sharePatience, s.another)
	}
	s.mu.Unlock()
	if n%shareEnough == 0 {
		s.another()
	}
	select {
	case <-x.done:
		return x.job, x.err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// another begins one more request for those who wait, if one more is allowed.
func (s *sharing) another() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.waiting) > 0 && s.busy < shareRequests {
		s.busy++
		go s.work()
	}
}

// next ends a request. Those who wait get the next one.
func (s *sharing) next() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.waiting) == 0 {
		s.busy--
		return
	}
	go s.work()
}

// work makes one request after the other, until there is no need for it.
func (s *sharing) work() {
	for batch := s.take(); len(batch) > 0; batch = s.take() {
		s.send(batch)
	}
}

// gather lets those callers come who can run at once: who were answered together submit again
// together. The caller holds mu.
func (s *sharing) gather() {
	const rounds = 8
	for range rounds {
		before := len(s.waiting)
		s.mu.Unlock()
		runtime.Gosched()
		s.mu.Lock()
		if len(s.waiting) == before {
			return
		}
	}
}

// take returns who shares the next request. With nobody, there is one request less.
func (s *sharing) take() (batch []*submitting) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gather()
	if s.busy > 1 && len(s.waiting) < shareEnough && time.Since(s.since) < sharePatience {
		s.busy-- // another request is under way, and they can wait for it
		return nil
	}
	batch = make([]*submitting, 0, min(len(s.waiting), shareJobs))
	size, n := 0, 0
	for n < len(s.waiting) && len(batch) < shareJobs && size < shareBytes {
		x := s.waiting[n]
		if n++; x.ctx.Err() == nil {
			batch = append(batch, x)
			size += len(x.body)
		}
	}
	clear(s.waiting[:n])
	if s.waiting = s.waiting[n:]; len(s.waiting) == 0 {
		s.waiting = nil
		s.patience.Stop()
	} else {
		s.patience.Reset(0) // the rest need not wait for this request
	}
	if len(batch) == 0 {
		s.busy--
	}
	return batch
}

// send submits a batch, and answers everybody.
func (s *sharing) send(batch []*submitting) {
	if len(batch) == 1 {
		s.alone(batch[0], 0)
		return
	}
	ctx, cancel := together(batch)
	defer cancel()
	res, err := s.c.submitShared(ctx, batch)
	var rest sync.WaitGroup
	for i, x := range batch {
		var item BatchItem
		if err == nil {
			item = res.Items[i]
		}
		switch {
		case err != nil && !refused(err):
			x.err = err
		case item.Job != nil:
			x.job = item.Job
		case item.Problem != nil && item.Problem.Status != http.StatusTooManyRequests:
			x.err = item.Problem
		default:
			// Nothing of it was recorded, and alone it may be; or only its id came back.
			rest.Go(func() { s.alone(x, item.ID) })
			continue
		}
		close(x.done)
	}
	rest.Wait()
}

// alone answers one of a batch with a request of its own: for its job, if that has an id.
func (s *sharing) alone(x *submitting, id job.ID) {
	if id != 0 {
		x.job, x.err = s.c.Get(x.ctx, id)
	} else {
		x.job, x.err = s.c.submitAlone(x.ctx, x.body)
	}
	close(x.done)
}

// refused reports whether a request was refused as a whole, for what it asks: then each
// submission gets an answer of its own.
func refused(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Status >= 400 && e.Status < 500 && e.Status != http.StatusUnauthorized && e.Status != http.StatusTooManyRequests
}

// submitShared submits a batch of which each gets its own answer.
func (c *Client) submitShared(ctx context.Context, batch []*submitting) (*BatchResult, error) {
	size := len("]")
	for _, x := range batch {
		size += len(",") + len(x.body)
	}
	body := append(make([]byte, 0, size), '[')
	for _, x := range batch {
		body = append(append(body, x.body...), ',')
	}
	body[len(body)-1] = ']'
	return c.submitBatch(ctx, len(batch), request{
		method: http.MethodPost, path: "/v1/jobs/batch", body: encoded(body), repeat: true,
		header: http.Header{"Prefer": {"return=representation"}, "Accept": {job.RowsMediaType + ", application/json"}},
	})
}

// together returns a context that ends when all callers have left. It watches one of them at a
// time: while that one stays, the others don't matter.
func together(batch []*submitting) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(batch[0].ctx))
	stop := context.AfterFunc(batch[0].ctx, func() {
		defer cancel()
		for _, x := range batch[1:] {
			select {
			case <-x.ctx.Done():
			case <-ctx.Done():
				return
			}
		}
	})
	return ctx, func() {
		stop()
		cancel()
	}
}

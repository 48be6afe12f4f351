package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

const (
	// If no request is in flight, a submission is sent immediately. Otherwise the submission is
	// queued. When the request in flight returns, the queued submissions are sent as one batch.
	//
	// If the node is slow or distant, waiting for that request would add too much latency. The
	// batcher therefore starts an additional request in either of these cases:
	//
	//   - The queue holds batchFlushThreshold submissions or maxBatchBytes.
	//   - The oldest queued submission has waited for batchMaxDelay.
	//
	// At most maxInflightBatches requests are in flight at a time, unless the oldest submission has
	// spent a tenth of its timeout in the queue. A batch has the deadline of its oldest submission, so
	// this also leaves each submission nine tenths of its timeout.
	batchFlushThreshold = 128
	batchMaxDelay       = 5 * time.Millisecond
	maxInflightBatches  = 4
	// maxBatchJobs and maxBatchBytes limit the size of a batch. A submission larger than
	// maxBatchableJobBytes is sent in a separate request.
	maxBatchJobs         = 512
	maxBatchBytes        = 512 << 10
	maxBatchableJobBytes = 32 << 10
)

// submitBatcher combines concurrent submissions into one request. This reduces the load on the
// node, because the overhead of a request is several times the cost of storing one job.
type submitBatcher struct {
	client *Client

	mu                   sync.Mutex
	inflightRequestCount int
	queuedSubmits        []*pendingSubmit
	queuedBytes          int
	// oldestQueuedAt is when the first entry in queuedSubmits arrived. flushTimer fires
	// batchMaxDelay after that time and calls startSender.
	oldestQueuedAt time.Time
	flushTimer     *time.Timer
}

// pendingSubmit represents one call to Submit whose job is waiting to be sent in a batch.
type pendingSubmit struct {
	ctx      context.Context //nolint:containedctx // the caller's context, which may be cancelled while the job is queued
	body     encodedBody
	deadline time.Time
	done     chan struct{} // closed once stored or err is set
	stored   storedJob
	err      error
}

// submit sends a job immediately if no request is in flight. Otherwise it queues the job for the
// next batch and waits for the result.
func (s *submitBatcher) submit(ctx context.Context, body encodedBody) (storedJob, error) {
	deadline := time.Now().Add(s.client.enqueueTimeout)
	if len(body) > maxBatchableJobBytes {
		return s.client.submitUnbatched(ctx, body, deadline)
	}

	s.mu.Lock()
	if s.inflightRequestCount == 0 {
		s.inflightRequestCount++
		s.mu.Unlock()
		defer s.handOffOrReleaseSlot()
		return s.client.submitUnbatched(ctx, body, deadline)
	}

	submit := &pendingSubmit{ctx: ctx, body: body, deadline: deadline, done: make(chan struct{})}
	s.queuedSubmits = append(s.queuedSubmits, submit)
	s.queuedBytes += len(body)
	queueLength := len(s.queuedSubmits)
	filledBatch := s.queuedBytes%maxBatchBytes < len(body) // this body crossed a multiple of maxBatchBytes
	if queueLength == 1 {
		s.oldestQueuedAt = time.Now()
		s.flushTimer = time.AfterFunc(batchMaxDelay, s.startSender)
	}
	s.mu.Unlock()

	if queueLength%batchFlushThreshold == 0 || filledBatch {
		s.startSender()
	}

	select {
	case <-submit.done:
		return submit.stored, submit.err
	case <-ctx.Done():
		return storedJob{}, context.Cause(ctx)
	}
}

// startSender starts another sendLoop if submissions are queued and need not wait for a request in flight.
func (s *submitBatcher) startSender() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queuedSubmits) > 0 && !s.waitForSlot(s.inflightRequestCount) {
		s.inflightRequestCount++
		go s.sendLoop()
	}
}

// waitForSlot reports whether the queue must wait, given the number of other requests in flight. If so, it
// sets flushTimer to the end of the wait. The caller must hold s.mu.
func (s *submitBatcher) waitForSlot(inflight int) bool {
	if inflight < maxInflightBatches || len(s.queuedSubmits) == 0 {
		return false
	}

	// The oldest submission may wait for a slot until only nine tenths of its timeout are left.
	timeForRequest := s.client.enqueueTimeout / 10 * 9
	wait := time.Until(s.queuedSubmits[0].deadline) - timeForRequest
	if wait > 0 {
		s.flushTimer.Reset(wait)
	}
	return wait > 0
}

// handOffOrReleaseSlot is called when an unbatched request returns. If submissions were queued in
// the meantime, it starts a sendLoop, which takes the finished request's place in
// inflightRequestCount. Otherwise, it decrements inflightRequestCount.
func (s *submitBatcher) handOffOrReleaseSlot() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queuedSubmits) == 0 {
		s.inflightRequestCount--
		return
	}
	go s.sendLoop()
}

// sendLoop sends queued submissions in batches until nextBatch returns an empty batch. It does not
// decrement inflightRequestCount when it exits, because nextBatch does that.
func (s *submitBatcher) sendLoop() {
	for batch := s.nextBatch(); len(batch) > 0; batch = s.nextBatch() {
		s.sendBatch(batch)
	}
}

// yieldToSubmitters lets other goroutines run until the queue stops growing, for at most eight
// rounds. Goroutines that have just received a result from Submit often submit again immediately.
// Yielding gives their submissions time to join the next batch.
//
// The caller must hold s.mu. The lock is released while yielding.
func (s *submitBatcher) yieldToSubmitters() {
	const rounds = 8
	for range rounds {
		before := len(s.queuedSubmits)
		s.mu.Unlock()
		runtime.Gosched()
		s.mu.Lock()
		if len(s.queuedSubmits) == before {
			return
		}
	}
}

// nextBatch removes the next batch from the queue and returns it. It drops submissions whose
// context is done.
//
// An empty result means that the calling sendLoop must exit. In that case, nextBatch has already
// decremented inflightRequestCount.
func (s *submitBatcher) nextBatch() []*pendingSubmit {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.yieldToSubmitters()

	isFull := len(s.queuedSubmits) >= batchFlushThreshold || s.queuedBytes >= maxBatchBytes
	isDue := isFull || time.Since(s.oldestQueuedAt) >= batchMaxDelay
	otherRequests := s.inflightRequestCount - 1
	canWait := otherRequests > 0 && !isDue
	if canWait || s.waitForSlot(otherRequests) {
		s.inflightRequestCount-- // another active sender will pick up the queued submissions
		return nil
	}

	batch := s.dequeueBatch()
	if len(batch) == 0 {
		s.inflightRequestCount--
	}
	return batch
}

// dequeueBatch removes as many submissions as fit in a batch, and updates flushTimer. The caller must hold s.mu.
func (s *submitBatcher) dequeueBatch() []*pendingSubmit {
	batch := make([]*pendingSubmit, 0, min(len(s.queuedSubmits), maxBatchJobs))
	var batchBytes, removed int
	for _, submit := range s.queuedSubmits {
		if len(batch) >= maxBatchJobs || batchBytes >= maxBatchBytes {
			break
		}
		s.queuedBytes -= len(submit.body)
		removed++
		if submit.ctx.Err() == nil {
			batch = append(batch, submit)
			batchBytes += len(submit.body)
		}
	}

	clear(s.queuedSubmits[:removed])
	s.queuedSubmits = s.queuedSubmits[removed:]
	if len(s.queuedSubmits) == 0 {
		s.queuedSubmits = nil
		s.flushTimer.Stop()
	} else {
		s.flushTimer.Reset(0) // start another sender for the remaining submissions
	}
	return batch
}

// sendBatch submits a batch and delivers a result to each caller.
func (s *submitBatcher) sendBatch(batch []*pendingSubmit) {
	if len(batch) == 1 {
		s.sendUnbatched(batch[0])
		return
	}

	ctx, cancel := contextUntilAllCancel(batch)
	defer cancel()
	res, err := s.client.submitPendingAsBatch(ctx, batch)

	var followUps sync.WaitGroup
	for i, submit := range batch {
		var item api.BatchItem
		if err == nil {
			item = res.Items[i]
		}
		if item.Existing {
			submit.stored.outcome = cmp.Or(item.DedupOutcome, job.DedupReturned)
		}

		switch {
		case err != nil && !isRequestRejected(err):
			submit.err = err
		case item.Job != nil:
			submit.stored.job = item.Job
			if !item.Existing {
				restorePayload(submit.stored.job, submit.body)
			}
		case item.Problem != nil && item.Problem.Status != http.StatusTooManyRequests:
			submit.err = ProblemError(item.Problem)
		case item.ID != 0:
			// The job was stored, but the response has only its ID.
			followUps.Go(func() {
				submit.stored.job, submit.err = s.readStoredJob(submit.ctx, item.ID, submit.deadline)
				close(submit.done)
			})
			continue
		default:
			// The job was not stored, because the whole batch was rejected or this job was throttled.
			followUps.Go(func() { s.sendUnbatched(submit) })
			continue
		}
		close(submit.done)
	}
	followUps.Wait()
}

// sendUnbatched submits one queued job in a request of its own, and delivers the result to its caller.
func (s *submitBatcher) sendUnbatched(submit *pendingSubmit) {
	submit.stored, submit.err = s.client.submitUnbatched(submit.ctx, submit.body, submit.deadline)
	close(submit.done)
}

// readStoredJob fetches a job that a batch stored. It reports a failed read as an unknown outcome,
// because an error such as job.NotFound would wrongly mean that the job is safe to submit again.
func (s *submitBatcher) readStoredJob(ctx context.Context, id job.ID, deadline time.Time) (*job.Job, error) {
	r := get(jobPath(id), nil)
	r.deadline = deadline
	j, err := s.client.fetchJob(ctx, r)
	if err != nil {
		detail := fmt.Sprintf("job %d was stored, but reading it failed: %v", id, err)
		return nil, &Error{Code: job.ErrOutcomeUnknown.Code, Detail: detail, Job: id, cause: ctx.Err()}
	}
	return j, nil
}

// isRequestRejected reports whether err is a 4xx response that a single bad submission in the batch
// could have caused. If so, the caller resends each submission separately, so that only the bad one
// fails.
func isRequestRejected(err error) bool {
	e, ok := errors.AsType[*Error](err)
	isClientError := ok && e.Status/100 == 4
	return isClientError && e.Status != http.StatusUnauthorized && e.Status != http.StatusTooManyRequests
}

// submitPendingAsBatch submits the jobs in one non-atomic request and asks for the full jobs in the
// response.
func (c *Client) submitPendingAsBatch(ctx context.Context, batch []*pendingSubmit) (*api.BatchResult, error) {
	bodies := make([][]byte, len(batch))
	for i, submit := range batch {
		bodies[i] = submit.body
	}

	body := jsonArray(bodies)
	r := enqueue("/v1/jobs/batch", body)
	r.deadline = batch[0].deadline

	// A large batch gets extra time. Add it to each submission too, in case it needs a request after the batch.
	for _, submit := range batch {
		submit.deadline = submit.deadline.Add(c.extraEnqueueTime(body))
	}

	r.header = http.Header{"Prefer": {"return=representation"}, "Accept": {acceptRows}}
	if len(body) >= len(batch)*minOmittedPayloadBytes {
		r.header.Add("Prefer", preferOmitPayload)
	}
	return c.submitBatch(ctx, len(batch), r)
}

// contextUntilAllCancel returns a context that is cancelled once the context of every submission in
// the batch is done. It needs only one goroutine, which waits for each context in turn.
func contextUntilAllCancel(batch []*pendingSubmit) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background()) // a shared request belongs to no caller's trace
	stop := context.AfterFunc(batch[0].ctx, func() {
		defer cancel()
		for _, submit := range batch[1:] {
			select {
			case <-submit.ctx.Done():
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

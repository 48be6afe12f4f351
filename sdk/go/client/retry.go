package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

const (
	// minRetryBackoff and maxRetryBackoff bound the delay after every address has failed.
	minRetryBackoff = 50 * time.Millisecond
	maxRetryBackoff = 500 * time.Millisecond
	// minSilence is the shortest time without a response after which a connection may be frozen.
	minSilence = time.Second
	// maxEnqueueHedges is how often an enqueue is sent again while its earlier tries are silent.
	maxEnqueueHedges = 4
	// maxInflightEnqueues limits a client's concurrent enqueue requests. Their hedges do not count.
	maxInflightEnqueues = 32
	// slowUploadRate is the rate, in bytes per second, that the timing of an enqueue allows for.
	slowUploadRate = 256 << 10
)

// A try is one transmission of a request.
type try struct {
	addrIndex int64
	startedAt time.Time
	cancel    context.CancelCauseFunc
	// The remaining fields are set when the try has finished.
	token string
	resp  *response
	err   error
}

// A retrier sends one request until it succeeds, is rejected or reaches its deadline. A retry follows a
// failed try. A hedge is a try that runs alongside a silent one.
type retrier struct {
	client  *Client
	request *request

	inFlight []*try
	finished chan *try
	latest   *try
	// retryAt and hedgeAt are zero if no such try is planned.
	retryAt, hedgeAt time.Time
	// retriesSameAddr is set if the last failure had nothing to do with its address.
	retriesSameAddr bool
	hedgeCount      int
	// silentSince is when inFlight was last empty.
	silentSince time.Time
	// expired is set at the deadline. outOfTime is also set if the time left is too short for a retry.
	expired, outOfTime bool

	failureCount int
	// hopelessCount counts the consecutive failures that waiting is unlikely to fix.
	hopelessCount int
	// sawRestart is set if a node reported that it is starting or stopping, so it will soon be back.
	sawRestart, reportedStall bool
	// unknownErr is from a write that may have taken effect. reachedErr is from an address that accepted
	// a connection, which explains more than a failed connection.
	unknownErr, reachedErr, lastErr *Error
	reachedAddr                     string
}

// send sends a request as docs/reference/connections.md specifies. If the response is a stream, the caller
// must close its body. The error is an *Error, or the context's cause if ctx is done.
func (c *Client) send(ctx context.Context, r request) (*response, error) {
	if err := r.prepare(); err != nil {
		return nil, err
	}
	start := time.Now()
	switch {
	case !r.deadline.IsZero():
	case r.isEnqueue:
		r.deadline = start.Add(c.enqueueTimeout)
	default:
		r.deadline = start.Add(c.requestTimeout + r.longPollWait)
	}
	if r.isEnqueue {
		r.deadline = r.deadline.Add(c.extraEnqueueTime(r.encoded))
		if err := c.acquireEnqueueSlot(ctx, r.deadline); err != nil {
			return nil, err
		}
		defer func() { <-c.enqueueSlots }()
		if err := c.checkOutage(ctx, r.deadline); err != nil {
			return nil, err
		}
	}

	tries := &retrier{client: c, request: &r, finished: make(chan *try, 1)}
	winner, err := tries.run(ctx)
	if err != nil {
		if r.isEnqueue && tries.outOfTime && ctx.Err() == nil && tries.lastErr.Status != http.StatusTooManyRequests {
			c.outage.beginUnlessAcceptedSince(start)
		}
		return nil, err
	}

	c.outage.recordAccepted()
	if r.isEnqueue {
		c.enqueueLatency.Store(int64(time.Since(winner.startedAt)))
	}
	if tries.hedgeCount+tries.failureCount > 0 {
		c.currentAddrIndex.Store(winner.addrIndex)
	}
	return c.preferCurrent(ctx, &r, winner.addrIndex, winner.resp)
}

// uploadTime returns the whole seconds that body takes at slowUploadRate.
func uploadTime(body []byte) time.Duration {
	return time.Duration(len(body)/slowUploadRate) * time.Second
}

// extraEnqueueTime returns how much the size of an enqueue's body extends its deadline.
func (c *Client) extraEnqueueTime(body []byte) time.Duration {
	if !c.enqueueTimeoutGrows {
		return 0
	}
	return uploadTime(body)
}

// acquireEnqueueSlot waits until an enqueue may be sent. It gives up shortly before the deadline, because a
// try that the deadline interrupts has an unknown outcome.
func (c *Client) acquireEnqueueSlot(ctx context.Context, deadline time.Time) error {
	select {
	case c.enqueueSlots <- struct{}{}:
		return nil
	default:
	}

	select {
	case c.enqueueSlots <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(time.Until(deadline) - minRetryBackoff):
		return &Error{
			Code: CodeUnreachable,
			Detail: fmt.Sprintf("the request was not sent, because it timed out waiting behind %d enqueue requests in flight",
				maxInflightEnqueues),
			Hint: "submit fewer jobs concurrently, or increase ORRERY_ENQUEUE_TIMEOUT",
		}
	}
}

// run returns the first successful try.
//
// The first try runs on the caller's goroutine, because a new one would have to grow its stack for every
// request. There is nothing to supervise until that try fails, or a hedge or the deadline is due.
func (s *retrier) run(ctx context.Context) (*try, error) {
	var supervisor struct {
		sync.WaitGroup
		winner *try
		err    error
	}
	supervisor.Add(1)

	tryCtx, first := s.addTry(ctx, s.client.currentAddrIndex.Load())
	timer := time.AfterFunc(time.Until(s.nextEventAt()), func() {
		defer supervisor.Done()
		supervisor.winner, supervisor.err = s.supervise(ctx)
	})
	defer timer.Stop() // a custom transport may panic

	s.transmit(tryCtx, first)
	switch {
	case !timer.Stop():
		// The timer's goroutine owns s. It has cancelled the first try if a hedge won.
		supervisor.Wait()
		return supervisor.winner, supervisor.err
	case first.err != nil:
		return s.supervise(ctx)
	default:
		return first, nil
	}
}

// supervise starts retries and hedges until the request has an outcome, and then stops the remaining tries.
func (s *retrier) supervise(ctx context.Context) (*try, error) {
	defer s.abandonTries()
	timer := time.NewTimer(time.Until(s.nextEventAt()))
	defer timer.Stop()

	for len(s.inFlight) > 0 || !s.retryAt.IsZero() {
		var finished *try
		select {
		case finished = <-s.finished:
			s.inFlight = slices.DeleteFunc(s.inFlight, func(other *try) bool { return other == finished })
		case <-timer.C:
			s.handleTimer(ctx)
		case <-ctx.Done():
		}

		switch {
		case finished != nil && finished.err == nil:
			return finished, nil
		case ctx.Err() != nil:
			// A caller whose deadline is shorter than the client's would otherwise never leave a frozen node.
			if wasWaiting := finished != nil || len(s.inFlight) > 0; wasWaiting && time.Since(s.latest.startedAt) >= minSilence+s.request.longPollWait {
				s.client.avoidSilent(s.latest.addrIndex, s.latest.startedAt)
			}
			return nil, context.Cause(ctx)
		case finished != nil:
			failure, ok := errors.AsType[*Error](finished.err)
			if !ok || failure.isVerdict() {
				return nil, finished.err
			}
			s.recordFailure(finished, failure)
			s.planRetry(ctx, finished, failure)
		}

		if !s.expired {
			timer.Reset(time.Until(s.nextEventAt()))
		}
	}
	return nil, s.finalError()
}

// nextEventAt returns the earliest of the deadline, the planned retry and the planned hedge.
func (s *retrier) nextEventAt() time.Time {
	next := s.request.deadline
	for _, at := range []time.Time{s.retryAt, s.hedgeAt} {
		if isDue(at, next) {
			next = at
		}
	}
	return next
}

func isDue(at, now time.Time) bool { return !at.IsZero() && !at.After(now) }

func (s *retrier) handleTimer(ctx context.Context) {
	switch now := time.Now(); {
	case isDue(s.request.deadline, now):
		s.expired = true
		s.outOfTime = true
		s.stopTrying()
		for _, t := range s.inFlight {
			t.cancel(errRequestTimeout)
		}
	case isDue(s.retryAt, now):
		s.retryAt = time.Time{}
		go s.transmit(s.addTry(ctx, s.retryAddrIndex()))
	case isDue(s.hedgeAt, now):
		silent := s.inFlight[len(s.inFlight)-1]
		s.client.avoidSilent(silent.addrIndex, silent.startedAt)
		s.hedgeCount++
		s.planHedge()
		go s.transmit(s.addTry(ctx, (s.latest.addrIndex+1)%int64(len(s.client.nodeAddrs))))
	}
}

func (s *retrier) stopTrying() {
	s.retryAt = time.Time{}
	s.hedgeAt = time.Time{}
}

// retryAddrIndex returns the next address, preferring one that has no try in flight.
func (s *retrier) retryAddrIndex() int64 {
	last, addrCount := s.latest.addrIndex, int64(len(s.client.nodeAddrs))
	if s.retriesSameAddr {
		return last
	}

	for step := range addrCount {
		i := (last + 1 + step) % addrCount
		if !slices.ContainsFunc(s.inFlight, func(t *try) bool { return t.addrIndex == i }) {
			return i
		}
	}
	return (last + 1) % addrCount
}

// addTry records a try as in flight, and returns it with its context.
func (s *retrier) addTry(ctx context.Context, addrIndex int64) (context.Context, *try) {
	ctx, cancel := context.WithCancelCause(ctx)
	t := &try{addrIndex: addrIndex, startedAt: time.Now(), cancel: cancel}

	if len(s.inFlight) == 0 {
		s.silentSince = t.startedAt
		s.hedgeCount = 0
		s.planHedge()
	}
	s.latest = t
	s.inFlight = append(s.inFlight, t)
	return ctx, t
}

// transmit sends t and passes it to s.finished. It may run concurrently with supervise.
func (s *retrier) transmit(ctx context.Context, t *try) {
	t.token = s.client.tokens.Current(ctx)
	t.resp, t.err = s.client.sendOnce(ctx, t.cancel, s.client.nodeAddrs[t.addrIndex], s.request, t.token)
	s.finished <- t
}

// planHedge sets hedgeAt. A request other than an enqueue may be expensive, so it has one late hedge.
func (s *retrier) planHedge() {
	switch r := s.request; {
	case r.isEnqueue && s.hedgeCount < maxEnqueueHedges:
		delay := max(minSilence, 2*time.Duration(s.client.enqueueLatency.Load())) + uploadTime(r.encoded)
		s.hedgeAt = s.silentSince.Add(delay * time.Duration(s.hedgeCount+1))
	case r.idempotent && s.hedgeCount == 0:
		s.hedgeAt = s.silentSince.Add(s.client.requestTimeout/2 + r.longPollWait)
	default:
		s.hedgeAt = time.Time{}
	}
}

// abandonTries cancels the tries in flight, waits for them and discards their responses.
func (s *retrier) abandonTries() {
	for _, t := range s.inFlight {
		t.cancel(nil)
	}
	for range s.inFlight {
		if t := <-s.finished; t.err == nil {
			_ = t.resp.Body.Close()
		}
	}
}

func (s *retrier) recordFailure(failed *try, failure *Error) {
	s.lastErr = failure
	s.sawRestart = s.sawRestart || failure.nodeIsRestarting()
	timedOut := errors.Is(failure, errRequestTimeout)

	if s.request.method != http.MethodGet && failure.mayHaveTakenEffect() {
		s.unknownErr = failure
	}
	if failure.Code != CodeUnreachable && (!timedOut || s.reachedErr == nil) {
		s.reachedErr = failure
		s.reachedAddr = s.client.nodeAddrs[failed.addrIndex]
	}

	if timedOut {
		s.client.avoidSilent(failed.addrIndex, failed.startedAt)
	} else if failure.isFailureOfAddr() {
		s.client.failOverFrom(failed.addrIndex)
	}
	if len(s.inFlight) == 0 {
		s.hedgeAt = time.Time{}
	}
}

// planRetry sets retryAt after a try has failed, if the request may and should be repeated.
func (s *retrier) planRetry(ctx context.Context, failed *try, failure *Error) {
	c, r := s.client, s.request
	if s.expired || r.bodyConsumed != nil && r.bodyConsumed() {
		return
	}

	var delay, expectedDuration time.Duration
	s.retriesSameAddr = !failure.isFailureOfAddr()
	switch {
	case failure.Status == http.StatusTooManyRequests:
		// Any other node would reject the request too, so wait instead of failing over.
		s.hedgeAt = time.Time{}
		delay = overloadDelay(failure.RetryAfter)
	case failure.Status == http.StatusUnauthorized:
		if token, _ := c.tokens.Reload(ctx); token == failed.token {
			s.stopTrying()
			return
		}
	case failure.neverSent(), r.idempotent && failure.isFailureOfAddr():
		if s.countFailure(failure) {
			s.stopTrying()
			return
		}
		if n := len(c.nodeAddrs); s.failureCount%n == 0 || len(s.inFlight) > 0 && s.failureCount > n {
			s.reportStalledWait(ctx)
			delay = retryBackoff(s.failureCount / n)
			if !r.isEnqueue {
				expectedDuration = time.Since(failed.startedAt)
			}
		}
	default:
		s.stopTrying()
		return
	}

	// A try that the deadline interrupts would turn a clear error into an unknown outcome.
	retryAt := time.Now().Add(delay)
	if r.deadline.Sub(retryAt) < minRetryBackoff+expectedDuration {
		s.outOfTime = true
		return
	}

	if failure.Status == http.StatusTooManyRequests && c.onThrottled != nil {
		c.onThrottled(failure)
	}
	if retryAt.After(s.retryAt) {
		s.retryAt = retryAt
	}
}

// countFailure counts a failure of an address, and reports whether to give up before the deadline.
func (s *retrier) countFailure(e *Error) (giveUp bool) {
	r := s.request
	isMisconfigured := e.Code == CodeUntrusted || e.Code == CodeUnreachable && e.Status == http.StatusBadRequest
	isDown := e.neverSent() && !r.isEnqueue && !s.sawRestart
	isPollTooLong := r.method == http.MethodGet && r.longPollWait > 0 && isProxyTimeout(e) // the caller shortens it

	s.failureCount++
	s.hopelessCount++
	if !isMisconfigured && !isDown && !isPollTooLong {
		s.hopelessCount = 0
	}
	return s.hopelessCount >= max(2, len(s.client.nodeAddrs))
}

// reportStalledWait warns once if a wait or stream has been rejected for lack of a leader. Such a request
// is repeated until a leader exists, so the user sees no error.
func (s *retrier) reportStalledWait(ctx context.Context) {
	r := s.request
	waits := r.method == http.MethodGet && (r.longPollWait > 0 || r.streamsResponse)
	if waits && !s.reportedStall && s.reachedErr != nil && isLeaderless(s.reachedErr) {
		s.reportedStall = true
		s.client.reportStale(ctx, s.reachedAddr)
	}
}

func (s *retrier) finalError() *Error {
	if s.unknownErr != nil {
		return unknownOutcomeError(s.request, s.unknownErr)
	}

	e := cmp.Or(s.reachedErr, s.lastErr)
	if addrs := s.client.nodeAddrs; e.Code == CodeUnreachable && len(addrs) > 1 && s.failureCount >= len(addrs) {
		e.Detail = fmt.Sprintf("all nodes are unreachable (%s): %s", strings.Join(addrs, ", "), e.Detail)
	}
	return e
}

// unknownOutcomeError returns the error for a write that may have taken effect in a try that failed with e.
func unknownOutcomeError(r *request, e *Error) *Error {
	if !r.idempotent && e.Code != CodeProxyError {
		return e // the request ID is of no use, because the request cannot be repeated
	}
	unknown := *e
	unknown.Code = job.ErrOutcomeUnknown.Code
	unknown.RequestID = r.header.Get(requestIDHeader)
	unknown.Detail = fmt.Sprintf("%s; the outcome of request %s is unknown", e.Message(), unknown.RequestID)
	return &unknown
}

// retryBackoff returns the delay after every address has failed the given number of times.
func retryBackoff(rounds int) time.Duration {
	limit := min(minRetryBackoff<<min(max(rounds, 1), 4), maxRetryBackoff)
	return limit/2 + rand.N(limit/2)
}

// overloadDelay returns how long to wait after a response with status 429. It clamps retryAfter to
// between 100 ms and 10 seconds. It then adds up to 50% jitter, so that clients do not all retry at
// the same time.
func overloadDelay(retryAfter time.Duration) time.Duration {
	retryAfter = min(max(retryAfter, 100*time.Millisecond), 10*time.Second)
	return retryAfter + rand.N(retryAfter/2)
}

// failOverFrom selects the address after the one at index, unless another request has already failed over.
func (c *Client) failOverFrom(index int64) {
	c.currentAddrIndex.CompareAndSwap(index, (index+1)%int64(len(c.nodeAddrs)))
}

// avoidSilent keeps later requests away from an address that has not responded to a request sent at the
// given time. The address may be a load balancer, so they also avoid the connections that existed then.
func (c *Client) avoidSilent(index int64, sentAt time.Time) {
	c.failOverFrom(index)
	last := c.connectionsClosedAt.Load()
	if (last == nil || !last.After(sentAt)) && c.connectionsClosedAt.CompareAndSwap(last, new(time.Now())) {
		c.httpClient.CloseIdleConnections()
	}
}

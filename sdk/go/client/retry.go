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
	// silentSince is when the latest try started that had no other try in flight. Hedges are timed from it.
	silentSince time.Time
	// expired is set at the deadline. outOfTime is also set if the time left is too short for a retry.
	expired, outOfTime bool

	failureCount int
	// persistentFailures counts the consecutive failures that waiting is unlikely to fix.
	persistentFailures int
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
	if r.deadline.IsZero() {
		timeout := c.requestTimeout + r.longPollWait
		if r.isEnqueue {
			timeout = c.enqueueTimeout
		}
		r.deadline = start.Add(timeout)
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
		timedOut := tries.outOfTime && ctx.Err() == nil
		if r.isEnqueue && timedOut && tries.lastErr.Status != http.StatusTooManyRequests {
			c.outage.beginUnlessAcceptedSince(start)
		}
		return nil, err
	}

	c.outage.recordAccepted()
	c.silentSince.Delete(winner.addrIndex)
	if r.isEnqueue {
		c.enqueueLatency.Store(int64(time.Since(winner.startedAt)))
		c.recordLeaderHint(winner.resp)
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
// request. There is nothing to supervise until that try fails, or a hedge or the deadline is due. If the try
// fails first, run calls supervise itself. Otherwise, the caller's goroutine is still blocked in the try when
// supervision is needed, so a timer calls supervise on another goroutine.
func (rt *retrier) run(ctx context.Context) (*try, error) {
	var supervisor struct {
		sync.WaitGroup
		winner *try
		err    error
	}
	supervisor.Add(1)

	tryCtx, first := rt.addTry(ctx, rt.client.firstAddrIndex(ctx, rt.request))
	timer := time.AfterFunc(time.Until(rt.nextEventAt()), func() {
		defer supervisor.Done()
		supervisor.winner, supervisor.err = rt.supervise(ctx)
	})
	defer timer.Stop() // in case a custom transport panics

	rt.transmit(tryCtx, first)
	switch {
	case !timer.Stop():
		// The timer's goroutine owns rt. It has cancelled the first try if a hedge won.
		supervisor.Wait()
		return supervisor.winner, supervisor.err
	case first.err != nil:
		return rt.supervise(ctx)
	default:
		return first, nil
	}
}

// supervise starts retries and hedges until the request has an outcome, and then stops the remaining tries.
func (rt *retrier) supervise(ctx context.Context) (*try, error) {
	defer rt.abandonTries()
	timer := time.NewTimer(time.Until(rt.nextEventAt()))
	defer timer.Stop()

	for len(rt.inFlight) > 0 || !rt.retryAt.IsZero() {
		var finished *try
		select {
		case finished = <-rt.finished:
			rt.inFlight = slices.DeleteFunc(rt.inFlight, func(other *try) bool { return other == finished })
		case <-timer.C:
			rt.handleTimer(ctx)
		case <-ctx.Done():
		}

		switch {
		case finished != nil && finished.err == nil:
			return finished, nil
		case ctx.Err() != nil:
			if wasWaiting := finished != nil || len(rt.inFlight) > 0; wasWaiting {
				rt.client.recordInterrupted(rt.latest, rt.request.longPollWait)
			}
			return nil, context.Cause(ctx)
		case finished != nil:
			failure, ok := errors.AsType[*Error](finished.err)
			if !ok || failure.isFinalRejection() {
				return nil, finished.err
			}
			rt.recordFailure(finished, failure)
			rt.planRetry(ctx, finished, failure)
		}

		if !rt.expired {
			timer.Reset(time.Until(rt.nextEventAt()))
		}
	}
	return nil, rt.finalError()
}

// nextEventAt returns the earliest of the deadline, the planned retry and the planned hedge.
func (rt *retrier) nextEventAt() time.Time {
	next := rt.request.deadline
	for _, at := range []time.Time{rt.retryAt, rt.hedgeAt} {
		if isDue(at, next) {
			next = at
		}
	}
	return next
}

func isDue(at, now time.Time) bool { return !at.IsZero() && !at.After(now) }

// handleTimer acts on the event that is due. It ends all tries at the deadline, or starts a retry or a hedge.
func (rt *retrier) handleTimer(ctx context.Context) {
	now := time.Now()
	switch {
	case isDue(rt.request.deadline, now):
		rt.expired = true
		rt.outOfTime = true
		rt.stopTrying()
		for _, t := range rt.inFlight {
			t.cancel(errRequestTimeout)
		}
	case isDue(rt.retryAt, now):
		rt.retryAt = time.Time{}
		go rt.transmit(rt.addTry(ctx, rt.retryAddrIndex()))
	case isDue(rt.hedgeAt, now):
		silent := rt.inFlight[len(rt.inFlight)-1]
		rt.client.avoidSilent(silent.addrIndex, silent.startedAt)
		rt.hedgeCount++
		rt.planHedge()
		next := (rt.latest.addrIndex + 1) % int64(len(rt.client.nodeAddrs))
		go rt.transmit(rt.addTry(ctx, next))
	}
}

func (rt *retrier) stopTrying() {
	rt.retryAt = time.Time{}
	rt.hedgeAt = time.Time{}
}

// retryAddrIndex returns the next address, preferring one that has no try in flight.
func (rt *retrier) retryAddrIndex() int64 {
	last, addrCount := rt.latest.addrIndex, int64(len(rt.client.nodeAddrs))
	switch {
	case rt.retriesSameAddr && rt.request.isEnqueue:
		return rt.client.currentAddrIndex.Load() // differs from last if that try preferred the leader
	case rt.retriesSameAddr:
		return last
	}

	for step := range addrCount {
		i := (last + 1 + step) % addrCount
		if !slices.ContainsFunc(rt.inFlight, func(t *try) bool { return t.addrIndex == i }) {
			return i
		}
	}
	return (last + 1) % addrCount
}

// addTry records a try as in flight, and returns it with its context.
func (rt *retrier) addTry(ctx context.Context, addrIndex int64) (context.Context, *try) {
	ctx, cancel := context.WithCancelCause(ctx)
	t := &try{addrIndex: addrIndex, startedAt: time.Now(), cancel: cancel}

	if len(rt.inFlight) == 0 {
		rt.silentSince = t.startedAt
		rt.hedgeCount = 0
		rt.planHedge()
	}
	rt.latest = t
	rt.inFlight = append(rt.inFlight, t)
	return ctx, t
}

// transmit sends t and passes it to rt.finished. It may run concurrently with supervise.
func (rt *retrier) transmit(ctx context.Context, t *try) {
	t.token = rt.client.tokens.Current(ctx)
	t.resp, t.err = rt.client.sendOnce(ctx, t.cancel, rt.client.nodeAddrs[t.addrIndex], rt.request, t.token)
	rt.finished <- t
}

// planHedge sets hedgeAt to the time of the next hedge, or to zero if there is none.
//
// An enqueue is hedged at regular intervals, which allow for twice the latest latency plus the time to upload
// its body. Any other request may be expensive, so it is hedged only once, after half of its timeout, and only
// if it is idempotent.
func (rt *retrier) planHedge() {
	r := rt.request
	switch {
	case r.isEnqueue && rt.hedgeCount < maxEnqueueHedges:
		delay := max(minSilence, 2*time.Duration(rt.client.enqueueLatency.Load())) + uploadTime(r.encoded)
		rt.hedgeAt = rt.silentSince.Add(delay * time.Duration(rt.hedgeCount+1))
	case r.idempotent && rt.hedgeCount == 0:
		rt.hedgeAt = rt.silentSince.Add(rt.client.requestTimeout/2 + r.longPollWait)
	default:
		rt.hedgeAt = time.Time{}
	}
}

// abandonTries cancels the tries in flight, waits for them and discards their responses.
func (rt *retrier) abandonTries() {
	for _, t := range rt.inFlight {
		t.cancel(nil)
	}
	for range rt.inFlight {
		if t := <-rt.finished; t.err == nil {
			_ = t.resp.Body.Close()
		}
	}
}

// recordFailure keeps the errors that finalError chooses from, and steers later requests away from an address
// that has failed.
func (rt *retrier) recordFailure(failed *try, failure *Error) {
	rt.lastErr = failure
	rt.sawRestart = rt.sawRestart || failure.nodeIsRestarting()
	timedOut := errors.Is(failure, errRequestTimeout)

	if rt.request.method != http.MethodGet && failure.mayHaveTakenEffect() {
		rt.unknownErr = failure
	}
	// A timeout explains little, so it does not replace an earlier failure.
	explainsMore := !timedOut || rt.reachedErr == nil
	if failure.Code != CodeUnreachable && explainsMore {
		rt.reachedErr = failure
		rt.reachedAddr = rt.client.nodeAddrs[failed.addrIndex]
	}

	if timedOut {
		rt.client.avoidSilent(failed.addrIndex, failed.startedAt)
	} else if failure.isFailureOfAddr() {
		rt.client.failOverFrom(failed.addrIndex)
	}
	if len(rt.inFlight) == 0 {
		rt.hedgeAt = time.Time{}
	}
}

// planRetry sets retryAt after a try has failed, if the request may and should be repeated. It retries three
// kinds of failure: an overloaded cluster, a token that has since been replaced, and a failure of one address.
func (rt *retrier) planRetry(ctx context.Context, failed *try, failure *Error) {
	r := rt.request
	isBodyLost := r.bodyConsumed != nil && r.bodyConsumed()
	if rt.expired || isBodyLost {
		return
	}

	var delay time.Duration
	var expectedDuration time.Duration // how long the retry itself is likely to take
	rt.retriesSameAddr = !failure.isFailureOfAddr()
	switch {
	case failure.Code == codeSchemaTooOld:
		rt.stopTrying()
		return
	case failure.Status == http.StatusTooManyRequests:
		// Another node would usually reject the request too, so wait instead of failing over. Only the leader
		// is left, because all clients prefer it and can exhaust its memory for requests.
		rt.client.leader.leave(rt.client.nodeAddrs[failed.addrIndex])
		rt.hedgeAt = time.Time{}
		delay = overloadDelay(failure.RetryAfter)
	case failure.Status == http.StatusUnauthorized:
		// A retry helps only if the token file has changed.
		if token, _ := rt.client.tokens.Reload(ctx); token == failed.token {
			rt.stopTrying()
			return
		}
	case failure.neverSent(), r.idempotent && failure.isFailureOfAddr():
		if giveUp := rt.countFailure(failure); giveUp {
			rt.stopTrying()
			return
		}

		// Try the next address immediately, and back off only after all of them have failed.
		if rt.hasFinishedRound() {
			rt.reportStalledWait(ctx)
			rounds := rt.failureCount / len(rt.client.nodeAddrs)
			delay = max(retryBackoff(rounds), failure.RetryAfter)
			if !r.isEnqueue {
				expectedDuration = time.Since(failed.startedAt)
			}
		}
	default:
		rt.stopTrying()
		return
	}

	// Skip a retry that is unlikely to finish in time. If the deadline interrupted it, the caller would get an
	// unknown outcome instead of the clear error from this try.
	retryAt := time.Now().Add(delay)
	if r.deadline.Sub(retryAt) < minRetryBackoff+expectedDuration {
		rt.outOfTime = true
		return
	}

	if failure.Status == http.StatusTooManyRequests && rt.client.onThrottled != nil {
		rt.client.onThrottled(failure)
	}
	if retryAt.After(rt.retryAt) {
		rt.retryAt = retryAt
	}
}

// hasFinishedRound reports whether every address has had its turn, so that the next retry must back off.
// While other tries are in flight, that holds for every failure after the first round.
func (rt *retrier) hasFinishedRound() bool {
	addrCount := len(rt.client.nodeAddrs)
	if len(rt.inFlight) > 0 && rt.failureCount > addrCount {
		return true
	}
	return rt.failureCount%addrCount == 0
}

// countFailure counts a failure of an address, and reports whether to give up before the deadline. The request
// gives up after one persistent failure per address, and at least two, with no other failure in between.
func (rt *retrier) countFailure(e *Error) (giveUp bool) {
	r := rt.request
	requiresHTTPS := e.Code == CodeUnreachable && e.Status == http.StatusBadRequest
	isMisconfigured := e.Code == CodeUntrusted || requiresHTTPS
	isDown := e.neverSent() && !r.isEnqueue && !rt.sawRestart
	isPollTooLong := r.method == http.MethodGet && r.longPollWait > 0 && isProxyTimeout(e) // the caller shortens it

	rt.failureCount++
	if isMisconfigured || isDown || isPollTooLong {
		rt.persistentFailures++
	} else {
		rt.persistentFailures = 0
	}
	return rt.persistentFailures >= max(2, len(rt.client.nodeAddrs))
}

// reportStalledWait warns once if a wait or stream has been rejected for lack of a leader. Such a request
// is repeated until a leader exists, so the user sees no error.
func (rt *retrier) reportStalledWait(ctx context.Context) {
	r := rt.request
	waits := r.method == http.MethodGet && (r.longPollWait > 0 || r.streamsResponse)
	lacksLeader := rt.reachedErr != nil && isLeaderless(rt.reachedErr)
	if waits && lacksLeader && !rt.reportedStall {
		rt.reportedStall = true
		rt.client.reportStale(ctx, rt.reachedAddr)
	}
}

// finalError returns the most informative error of a request that has failed. A write that may have taken effect
// comes first, then an error from an address that was reached, and then the last error.
func (rt *retrier) finalError() *Error {
	if rt.unknownErr != nil {
		return unknownOutcomeError(rt.request, rt.unknownErr)
	}

	e := cmp.Or(rt.reachedErr, rt.lastErr)
	addrs := rt.client.nodeAddrs
	triedAll := len(addrs) > 1 && rt.failureCount >= len(addrs)
	if e.Code == CodeUnreachable && triedAll {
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
	doublings := min(max(rounds, 1), 4)
	limit := min(minRetryBackoff<<doublings, maxRetryBackoff)
	return limit/2 + rand.N(limit/2)
}

// overloadDelay returns how long to wait after a response with status 429. It raises retryAfter to
// at least 100 ms, and adds up to 50% jitter, so that clients do not all retry at the same time.
func overloadDelay(retryAfter time.Duration) time.Duration {
	retryAfter = max(retryAfter, 100*time.Millisecond)
	return retryAfter + rand.N(retryAfter/2)
}

// failOverFrom selects the address after the one at index, unless another request has already failed over.
func (c *Client) failOverFrom(index int64) {
	c.leader.leave(c.nodeAddrs[index])
	c.currentAddrIndex.CompareAndSwap(index, (index+1)%int64(len(c.nodeAddrs)))
}

// recordInterrupted records that the caller stopped waiting for t. The silence of an address adds up over such
// tries. Otherwise, a caller whose deadlines are shorter than minSilence would never leave a frozen node.
func (c *Client) recordInterrupted(t *try, longPollWait time.Duration) {
	dueAt := t.startedAt.Add(longPollWait)
	if time.Now().Before(dueAt) {
		return
	}

	since, _ := c.silentSince.LoadOrStore(t.addrIndex, dueAt)
	if time.Since(since.(time.Time)) >= minSilence || time.Since(dueAt) >= minSilence {
		c.avoidSilent(t.addrIndex, t.startedAt)
	}
}

// avoidSilent keeps later requests away from an address that has not responded to a request sent at the
// given time. The address may be a load balancer, so they also avoid the connections that existed then.
func (c *Client) avoidSilent(index int64, sentAt time.Time) {
	c.failOverFrom(index)
	c.silentSince.Delete(index)

	closedAt := c.connectionsClosedAt.Load()
	if closedAt != nil && closedAt.After(sentAt) {
		return
	}
	if c.connectionsClosedAt.CompareAndSwap(closedAt, new(time.Now())) {
		c.httpClient.CloseIdleConnections()
	}
}

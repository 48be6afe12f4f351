package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	outageCheckTimeout = 500 * time.Millisecond
	// outageCheckReuse is how long enqueues fail after a failed check, without a new one.
	outageCheckReuse = time.Second
	// maxOutageChecking limits the harm if /readyz fails although enqueues would succeed.
	maxOutageChecking = 30 * time.Second
)

// outageDetector is a circuit breaker that makes enqueues fail quickly while the cluster is down.
type outageDetector struct {
	mu         sync.Mutex
	acceptedAt time.Time    // when a request last succeeded
	checkUntil time.Time    // until when an enqueue must pass a check before it is sent
	check      *outageCheck // the latest, or nil
}

// An outageCheck is one round of requests to /readyz, which concurrent enqueues share.
type outageCheck struct {
	done   chan struct{}
	passed atomic.Bool
	// failedAt is guarded by outageDetector.mu.
	failedAt time.Time
}

func (o *outageDetector) recordAccepted() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.acceptedAt = time.Now()
}

// beginUnlessAcceptedSince starts an outage, unless another request has succeeded since start.
func (o *outageDetector) beginUnlessAcceptedSince(start time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.acceptedAt.After(start) {
		o.checkUntil = time.Now().Add(maxOutageChecking)
	}
}

// currentCheck returns nil if there is no outage. If isNew is true, the caller must run the check.
func (o *outageDetector) currentCheck() (check *outageCheck, isNew bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !time.Now().Before(o.checkUntil) {
		return nil, false
	}

	if o.check != nil {
		isExpired := !o.check.failedAt.IsZero() && time.Since(o.check.failedAt) >= outageCheckReuse
		if !isExpired {
			return o.check, false
		}
	}
	o.check = &outageCheck{done: make(chan struct{})}
	return o.check, true
}

func (o *outageDetector) finish(check *outageCheck) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if check.passed.Load() {
		o.checkUntil = time.Time{}
		o.check = nil
	} else {
		check.failedAt = time.Now()
	}
	close(check.done)
}

// checkOutage returns an error if an enqueue should fail without being sent.
func (c *Client) checkOutage(ctx context.Context, deadline time.Time) error {
	check, isNew := c.outage.currentCheck()
	if check == nil {
		return nil
	}
	if isNew {
		go c.runOutageCheck(context.WithoutCancel(ctx), check)
	}

	select {
	case <-check.done:
	case <-time.After(time.Until(deadline)):
	case <-ctx.Done():
		return context.Cause(ctx)
	}

	if check.passed.Load() {
		return nil
	}
	return &Error{
		Code: CodeUnreachable,
		Detail: fmt.Sprintf("the request was not sent, because an earlier one timed out and no node is ready (%s)",
			strings.Join(c.nodeAddrs, ", ")),
		Hint: "check the cluster and the network, and try again",
	}
}

// runOutageCheck probes all nodes concurrently, and switches to the first one that responds without a server error.
func (c *Client) runOutageCheck(ctx context.Context, check *outageCheck) {
	defer c.outage.finish(check)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var probes sync.WaitGroup
	for i, addr := range c.nodeAddrs {
		probes.Go(func() {
			_, err := c.probe(ctx, addr, &request{method: http.MethodGet, path: "/readyz"}, outageCheckTimeout)
			e, ok := errors.AsType[*Error](err)
			isRejection := ok && e.Status > 0 && e.Status < http.StatusInternalServerError
			responded := err == nil || isRejection
			if responded && !check.passed.Swap(true) {
				c.currentAddrIndex.Store(int64(i))
				cancel()
			}
		})
	}
	probes.Wait()
}

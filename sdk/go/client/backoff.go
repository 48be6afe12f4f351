package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"time"
)

// reconnectBackoff says whether, and after which pause, something that was interrupted
// is taken up again: for a minute, with pauses that grow to two seconds.
type reconnectBackoff struct {
	giveUpAt  time.Time
	nextDelay time.Duration
}

const (
	reconnectGiveUpAfter  = time.Minute
	initialReconnectDelay = 50 * time.Millisecond
	maxReconnectDelay     = 2 * time.Second
)

func newReconnectBackoff() *reconnectBackoff { return &reconnectBackoff{} }

// waitIfRetryable pauses and reports true when the failed call may be made again.
func (b *reconnectBackoff) waitIfRetryable(ctx context.Context, err error) bool {
	if ctx.Err() != nil || !isTransient(err) {
		return false
	}
	if b.giveUpAt.IsZero() {
		b.giveUpAt, b.nextDelay = time.Now().Add(reconnectGiveUpAfter), initialReconnectDelay
	}
	if time.Now().After(b.giveUpAt) {
		return false
	}
	d := b.nextDelay/2 + rand.N(b.nextDelay/2+1)
	b.nextDelay = min(2*b.nextDelay, maxReconnectDelay)
	return sleep(ctx, d) == nil
}

// isProxyTimeout reports whether something between here and the node may have lost patience with
// a request that waits.
func isProxyTimeout(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && (e.Code == CodeNoResponse || e.Status == http.StatusBadGateway || e.Status == http.StatusGatewayTimeout)
}

// isTransient reports whether the cause of an error may pass by itself.
func isTransient(err error) bool {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return false
	}
	switch e.Status {
	case 0:
		return e.Code != CodeBadResponse
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	}
	return false
}

package objectstore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	minio "github.com/minio/minio-go/v7"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

const (
	// shortOutage and longOutage limit how long a transfer is retried without progress.
	shortOutage = 2 * time.Second
	longOutage  = 5 * time.Minute
	// firstContactOutage applies until a request has succeeded, because the endpoint may be wrong.
	firstContactOutage = 15 * time.Second
	maxBackoff         = 5 * time.Second
)

// A retrier paces the attempts of one transfer. It limits only the time without progress, so a
// transfer of any size finishes over a connection that keeps breaking.
type retrier struct {
	bucket       *bucket
	verb, name   string
	maxOutage    time.Duration
	failingSince time.Time // zero after progress
}

// do calls attempt until it succeeds or the transfer has failed.
func (r *retrier) do(ctx context.Context, attempt func() error) error {
	for {
		err := attempt()
		if err == nil {
			r.bucket.reached.Store(true)
			return nil
		}
		if err := r.backOff(ctx, err); err != nil {
			return err
		}
	}
}

func (r *retrier) noteProgress() {
	r.failingSince = time.Time{}
	r.bucket.reached.Store(true)
}

// backOff waits after a failed attempt. It returns an error if the transfer should end instead.
func (r *retrier) backOff(ctx context.Context, cause error) error {
	err := r.bucket.explain(r.verb, r.name, cause)
	reached := r.bucket.reached.Load()
	misconfigured := !reached && errors.Is(cause, errCredentials) // later, a renewal may fail briefly
	if ctx.Err() != nil || misconfigured || isPermanent(cause) {
		return err
	}

	if r.failingSince.IsZero() {
		r.failingSince = time.Now()
	}
	outage := time.Since(r.failingSince)
	neverAnswered := !reached && outage >= firstContactOutage
	if outage >= r.maxOutage || neverAnswered {
		return err
	}

	r.bucket.onRetry(err)
	// Waiting as long as the outage has lasted doubles each delay.
	if !ctxutil.Sleep(ctx, min(outage+10*time.Millisecond, maxBackoff)) {
		return fmt.Errorf("%w: %w", context.Cause(ctx), err)
	}
	return nil
}

func isPermanent(err error) bool {
	response, responded := errors.AsType[minio.ErrorResponse](err)
	if !responded {
		return errors.Is(err, errReplaced)
	}

	temporary := response.StatusCode >= http.StatusInternalServerError ||
		slices.Contains([]int{http.StatusRequestTimeout, http.StatusTooManyRequests}, response.StatusCode) ||
		slices.Contains([]string{"RequestTimeout", "IncompleteBody", "BadDigest", "InternalError", "SlowDown"}, response.Code)
	return !temporary || response.StatusCode == http.StatusInsufficientStorage
}

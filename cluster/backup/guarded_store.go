package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/internal/shared/blocking"
	"github.com/orrery-io/orrery/internal/sys/objectstore"
)

const (
	requestTimeout = 15 * time.Second
	listTimeout    = 5 * time.Minute
	// minUploadRate, in bytes per second, extends the timeout of an upload.
	minUploadRate = 64 << 10
	// maxGetBytes is enough for a timeline head.
	maxGetBytes = 1 << 20
)

var errStoreTimeout = errors.New("the location is not responding")

// guardedStore gives every call a timeout, even on a mount that hangs. It runs one call at a time,
// so abandoned calls do not accumulate.
type guardedStore struct {
	store    objectstore.Store
	guard    *blocking.Guard
	uploaded prometheus.Counter
}

func newGuardedStore(store objectstore.Store, uploaded prometheus.Counter) guardedStore {
	return guardedStore{
		store:    store,
		guard:    blocking.NewGuard(7 * 24 * time.Hour), // each call sets a shorter timeout
		uploaded: uploaded,
	}
}

// guarded runs call behind the guard of s, and stops waiting for it after the timeout.
func guarded[T any](ctx context.Context, s guardedStore, timeout time.Duration, call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errStoreTimeout)
	defer cancel()

	return blocking.CallWithTimeout(ctx, s.guard, func() (none T, _ error) {
		if ctx.Err() != nil {
			return none, context.Cause(ctx)
		}
		return call(ctx)
	})
}

func (s guardedStore) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	timeout := requestTimeout + time.Duration(size/minUploadRate)*time.Second
	_, err := guarded(ctx, s, timeout, func(ctx context.Context) (any, error) {
		return nil, s.store.Put(ctx, name, r, size)
	})
	if err == nil {
		s.uploaded.Add(float64(size))
	}
	return err
}

// Get returns at most maxGetBytes of an object.
func (s guardedStore) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	return guarded(ctx, s, requestTimeout, func(ctx context.Context) (io.ReadCloser, error) {
		r, err := s.store.Get(ctx, name)
		if err != nil {
			return nil, err
		}
		defer r.Close()

		content, err := io.ReadAll(io.LimitReader(r, maxGetBytes))
		return io.NopCloser(bytes.NewReader(content)), err
	})
}

func (s guardedStore) List(ctx context.Context, prefix string) ([]objectstore.Object, error) {
	return guarded(ctx, s, listTimeout, func(ctx context.Context) ([]objectstore.Object, error) {
		return s.store.List(ctx, prefix)
	})
}

func (s guardedStore) Dirs(ctx context.Context, parent string) ([]string, error) {
	return guarded(ctx, s, requestTimeout, func(ctx context.Context) ([]string, error) {
		return s.store.Dirs(ctx, parent)
	})
}

func (s guardedStore) Delete(ctx context.Context, name string) error {
	_, err := guarded(ctx, s, requestTimeout, func(ctx context.Context) (any, error) {
		return nil, s.store.Delete(ctx, name)
	})
	return err
}

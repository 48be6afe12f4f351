package backend

import (
	"context"
	"sync"
	"time"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

const (
	// stalenessCheckInterval is the time between checks with the leader while requests follow changes.
	stalenessCheckInterval = time.Second
	// staleStreamLifetime is how long a stream stays open if the node was stale when it began.
	staleStreamLifetime = 10 * time.Second
)

// FollowChanges is like Exchange.RegisterLongRequest, for a request that waits for future changes. The
// context also ends if this node stops receiving changes, so that the client can move to another node.
func (b *Backend) FollowChanges(x *rest.Exchange) (_ context.Context, stop func(), _ error) {
	ctx, unregister, err := x.RegisterLongRequest()
	if err != nil {
		return nil, nil, err
	}

	ctx, cancel := context.WithCancel(ctx)
	if x.Stale {
		timer := time.AfterFunc(staleStreamLifetime, cancel)
		return ctx, func() {
			timer.Stop()
			unregister()
		}, nil
	}
	b.staleness.add(x, cancel)
	return ctx, func() {
		b.staleness.remove(x)
		unregister()
	}, nil
}

// stalenessMonitor cancels requests when the node cannot catch up with a leader. All requests share one
// goroutine, which runs only while there are requests.
type stalenessMonitor struct {
	tryCatchUp func(context.Context) bool

	mu       sync.Mutex
	requests map[*rest.Exchange]context.CancelFunc
	stop     context.CancelFunc
}

func (m *stalenessMonitor) add(x *rest.Exchange, cancel context.CancelFunc) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.requests) == 0 {
		ctx, stop := context.WithCancel(context.Background())
		m.requests = map[*rest.Exchange]context.CancelFunc{}
		m.stop = stop
		go m.run(ctx)
	}
	m.requests[x] = cancel
}

func (m *stalenessMonitor) remove(x *rest.Exchange) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.requests, x)
	if len(m.requests) == 0 {
		m.stop()
	}
}

func (m *stalenessMonitor) run(ctx context.Context) {
	for ctxutil.Sleep(ctx, stalenessCheckInterval) {
		caughtUp := m.tryCatchUp(ctx)
		m.mu.Lock()
		if !caughtUp && ctx.Err() == nil {
			for _, cancel := range m.requests {
				cancel()
			}
		}
		m.mu.Unlock()
	}
}

// Follow responds with a stream that waits for future changes; see FollowChanges.
func (b *Backend) Follow(x *rest.Exchange, format string, write func(context.Context, *rest.Stream) error) error {
	ctx, stop, err := b.FollowChanges(x)
	if err != nil {
		return err
	}
	defer stop()
	x.Stream(ctx, format, func(s *rest.Stream) error {
		s.WriteReconnectDelay()
		return write(ctx, s)
	})
	return nil
}

// FollowJob is like Follow, for a stream that ends with a job's outcome. A stale node rejects the stream,
// because the job may have been retried.
func (b *Backend) FollowJob(x *rest.Exchange, format string, write func(context.Context, *rest.Stream) error) error {
	if x.Stale {
		return errStale
	}
	return b.Follow(x, format, func(ctx context.Context, s *rest.Stream) error {
		b.AbortStreamOnRestore(s)
		return write(ctx, s)
	})
}

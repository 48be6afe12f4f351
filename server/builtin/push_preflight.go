package builtin

import (
	"context"
	"fmt"
	"sync"
	"time"
)

const (
	// aliveWindow is how long a successful request makes a probe unnecessary.
	aliveWindow = 2 * time.Second
	// idleProbeWait is how long a job waits for a probe before it goes back to its queue.
	idleProbeWait = 2 * time.Second
	// busyProbeWait is long enough for a proxy to report that the application refuses connections.
	busyProbeWait    = 500 * time.Millisecond
	preflightTimeout = 30 * time.Second
)

// pushLiveness holds the recent evidence that an endpoint is up. It is safe for concurrent use.
type pushLiveness struct {
	mu                sync.Mutex
	aliveAt, failedAt time.Time
	latest            *sharedProbe
}

// sharedProbe is a probe for which several jobs can wait.
type sharedProbe struct {
	sentAt time.Time
	done   chan struct{}
	err    error // valid once done is closed
}

// record notes the end of a request. A success counts only if it was sent after the last failure,
// because an application that is shutting down still finishes earlier requests.
func (l *pushLiveness) record(sentAt time.Time, succeeded bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !succeeded {
		l.failedAt = time.Now()
		l.aliveAt = time.Time{}
		l.latest = nil
	} else if !sentAt.Before(l.failedAt) {
		l.aliveAt = time.Now()
	}
}

// probeIfStale starts or joins a probe. It returns nil if the endpoint was alive recently.
func (l *pushLiveness) probeIfStale(probe func() error) *sharedProbe {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.aliveAt) < aliveWindow {
		return nil
	}

	if l.latest == nil || time.Since(l.latest.sentAt) >= aliveWindow {
		shared := &sharedProbe{sentAt: time.Now(), done: make(chan struct{})}
		l.latest = shared
		go func() {
			defer close(shared.done)
			shared.err = probe()
		}()
	}
	return l.latest
}

// preflight returns nil if a job or call with the given time left may be sent. It probes first, because behind
// a proxy an outage looks like an unknown outcome, and a job that met it would be held until its deadline.
func (p *pushProber) preflight(ctx context.Context, timeLeft time.Duration, isCall bool) error {
	shared := p.liveness.probeIfStale(func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), preflightTimeout)
		defer cancel()
		return probeError(p.post(ctx))
	})
	if shared == nil {
		return nil
	}

	// Silence is no reason to wait in two cases. A single-threaded application cannot respond while it runs
	// a job, and a call has no queue to return to during a cold start.
	sendIfSlow := p.openJobs.Load() > 0 || isCall
	wait := idleProbeWait
	if sendIfSlow {
		wait = busyProbeWait
	}

	select {
	case <-shared.done:
		return shared.err
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(min(wait, timeLeft/4)):
	}

	if sendIfSlow || p.openJobs.Load() > 0 {
		return nil
	}
	return fmt.Errorf("%s has not responded to a probe yet", p.client.url.Host)
}

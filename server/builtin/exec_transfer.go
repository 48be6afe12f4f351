package builtin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/download"
	"github.com/orrery-io/orrery/sdk/go/client"
)

const (
	// transferRetryTimeout is how long a transfer is repeated without getting further than before.
	transferRetryTimeout = 5 * time.Minute
	// transferRetryDelay is the pause between two tries.
	transferRetryDelay = 2 * time.Second
	// transferIdleTimeout is how long a try may transfer no data before that counts as a failure.
	transferIdleTimeout = 30 * time.Second
)

// errTransferIncomplete describes a failure within a try that has not returned yet.
var errTransferIncomplete = errors.New("the server is unavailable or keeps interrupting the transfer")

// retryTransfer repeats a download or upload while the other side is unreachable. It calls onWait at
// most once, with the first failure. The transfer must report the number of bytes transferred.
//
// The transfer has its own retries because a command usually has only one attempt, so the job's retry
// policy would not repeat it.
func retryTransfer(
	ctx context.Context, onWait func(error), transfer func(ctx context.Context, progress func(done int64)) error,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)

	monitor := &transferMonitor{
		onWait:     onWait,
		cancel:     cancel,
		activeAt:   time.Now(),
		advancedAt: time.Now(),
	}
	watcher.Go(func() {
		for ctxutil.Sleep(ctx, transferRetryDelay) {
			monitor.checkIdle()
		}
	})

	for {
		err := transfer(ctx, monitor.recordProgress)
		if ctx.Err() != nil || !isOutage(err) {
			return err
		}
		monitor.recordFailure(err)
		if !ctxutil.Sleep(ctx, transferRetryDelay) {
			return context.Cause(ctx)
		}
	}
}

// isOutage reports whether a transfer failed because the other side is temporarily unreachable.
func isOutage(err error) bool {
	if _, ok := errors.AsType[*download.UnavailableError](err); ok {
		return true
	}
	e, ok := errors.AsType[*client.Error](err)
	if !ok {
		return false
	}
	isGatewayError := e.Status == http.StatusBadGateway || e.Status == http.StatusGatewayTimeout
	return isGatewayError || e.Kind() == job.Unavailable || e.Kind() == job.Unknown
}

// transferMonitor cancels a transfer that fails after transferRetryTimeout without progress. A single try
// may repeat its requests for much longer, so silence and restarts also count as failures. It is safe for
// concurrent use.
type transferMonitor struct {
	onWait func(error)
	cancel context.CancelCauseFunc

	mu                 sync.Mutex
	position, furthest int64 // the bytes transferred by the current try, and by the most successful one
	// activeAt is when data was last transferred, and advancedAt is when furthest last grew.
	activeAt, advancedAt time.Time
	lastErr              error // nil until a try has returned
	isWaiting            bool  // onWait has been called
}

func (m *transferMonitor) recordProgress(done int64) {
	m.mu.Lock()
	defer m.mu.Unlock()

	hasRestarted := done <= m.position
	m.position = done
	m.activeAt = time.Now()
	if done > m.furthest {
		m.furthest = done
		m.advancedAt = time.Now()
	}
	if hasRestarted {
		m.waitOrCancel()
	}
}

func (m *transferMonitor) recordFailure(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lastErr = err
	m.waitOrCancel()
}

func (m *transferMonitor) checkIdle() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.activeAt) >= transferIdleTimeout {
		m.waitOrCancel()
	}
}

// waitOrCancel handles a failure. It cancels the transfer if it has not advanced for transferRetryTimeout.
// Otherwise the transfer continues, and the first failure is reported to onWait. The caller holds m.mu.
func (m *transferMonitor) waitOrCancel() {
	err := cmp.Or(m.lastErr, errTransferIncomplete)
	switch {
	case time.Since(m.advancedAt) >= transferRetryTimeout:
		m.cancel(fmt.Errorf("no progress for %s: %w", job.DurationOf(transferRetryTimeout), err))
	case !m.isWaiting:
		m.isWaiting = true
		m.onWait(err)
	}
}

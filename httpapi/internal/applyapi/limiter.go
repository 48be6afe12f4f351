package applyapi

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

const (
	// timeout limits a request, including its waits. It is shorter than the Go client's timeout.
	timeout = 4 * time.Minute
	// timeSlice is how long a request computes before it lets other clients' requests continue.
	timeSlice = 250 * time.Millisecond
)

// limiter shares the node among requests. Each client runs one request at a time, and these requests
// take turns to compute. Only the request that has the turn may hold parsed YAML, which can be a
// hundred times larger than its text. Anything that it keeps between turns must be reserved.
type limiter struct {
	maxReservedBytes int64 // for each request
	turn             chan struct{}
	running          sync.Map // maps a client's name to a channel that is closed when its request ends
}

func newLimiter(maxReservedBytes int64) *limiter {
	return &limiter{maxReservedBytes: maxReservedBytes, turn: make(chan struct{}, 1)}
}

// run waits until the caller has no running request, and calls f. The task starts without the turn.
func (l *limiter) run(ctx context.Context, caller *rest.Exchange, f func(context.Context, *task) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	done := make(chan struct{})
	defer close(done)
	for {
		v, _ := l.running.LoadOrStore(caller.Principal.Name, done)
		current, _ := v.(chan struct{})
		if current == done {
			break
		}
		select {
		case <-current:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	defer l.running.Delete(caller.Principal.Name)
	t := &task{limiter: l, caller: caller}
	defer t.endTurn()
	return f(ctx, t)
}

// task tracks the turn and the memory of one running request.
type task struct {
	limiter       *limiter
	caller        *rest.Exchange
	turnStart     time.Time // zero without the turn
	reservedBytes int64
}

// takeTurn returns when the task has the turn. Call it before working on each resource.
func (t *task) takeTurn(ctx context.Context) error {
	if time.Since(t.turnStart) >= timeSlice {
		t.endTurn()
		select {
		case t.limiter.turn <- struct{}{}:
			t.turnStart = time.Now()
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

func (t *task) endTurn() {
	if !t.turnStart.IsZero() {
		t.turnStart = time.Time{}
		<-t.limiter.turn
	}
}

// reserve charges n more bytes to the request.
func (t *task) reserve(n int) error {
	if t.reservedBytes += int64(n); t.reservedBytes > t.limiter.maxReservedBytes {
		return rest.TooLarge("", fmt.Sprintf("these resources need more than the %d MiB of memory that this node allows for one request; "+
			"apply smaller sets, export one namespace at a time, or raise --memory", t.limiter.maxReservedBytes>>20))
	}
	if !t.caller.TryReserveBodyMemory(t.reservedBytes) {
		return rest.ErrNoMemory
	}
	return nil
}

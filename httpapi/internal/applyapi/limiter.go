package applyapi

import (
	"context"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// timeout limits a request, including its wait. It is shorter than the Go client's timeout.
const timeout = 4 * time.Minute

// start waits until no other request is running. Requests run one at a time, because parsed YAML can be a
// hundred times larger than its text. The caller must call finish.
func (h *Handler) start(x *rest.Exchange) (ctx context.Context, t *task, finish func(), _ error) {
	ctx, cancel := context.WithTimeout(x.Context(), timeout)
	select {
	case h.running <- struct{}{}:
		finish = func() {
			cancel()
			<-h.running
		}
		return ctx, &task{caller: x, maxBytes: h.maxMemoryBytes}, finish, nil
	case <-ctx.Done():
		cancel()
		return nil, nil, nil, context.Cause(ctx)
	}
}

// task tracks the memory of the running request, apart from the one document that it has parsed.
type task struct {
	caller                  *rest.Exchange
	reservedBytes, maxBytes int64
}

// reserve charges n more bytes to the request.
func (t *task) reserve(n int) error {
	t.reservedBytes += int64(n)
	if t.reservedBytes > t.maxBytes {
		return rest.TooLarge("", fmt.Sprintf("these resources need more than the %d MiB of memory that this node allows for one request; "+
			"apply smaller sets, export one namespace at a time, or raise --memory", t.maxBytes>>20))
	}
	if !t.caller.TryReserveBodyMemory(t.reservedBytes) {
		return rest.ErrNoMemory
	}
	return nil
}

package callapi

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/overload/memory"
)

func TestLongInputValuesAreCharged(t *testing.T) {
	t.Parallel()
	const size = 512 << 10
	pool := memory.NewSemaphore(1 << 20)
	start := func() (context.Context, func(), error) {
		c := &activeCall{streamedInput: agentconn.NewCallInput(), inputIsNDJSON: true}
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(`"`+strings.Repeat("x", size)+`"`))
		ctx, stop := c.startStreamingInput(t.Context(), rest.NewServer(rest.MemoryBudget{InFlight: pool}, nil).NewExchange(httptest.NewRecorder(), r))
		_, err := c.streamedInput.NewReader().Next(ctx)
		return ctx, stop, err
	}
	_, stopFirst, err := start()
	if err != nil || pool.Used() < size {
		t.Errorf("first call: got error %v and %d bytes charged, want no error and at least the size of the value", err, pool.Used())
	}
	ctx, stopSecond, _ := start()
	if err := context.Cause(ctx); !errors.Is(err, errNoInputMemory) {
		t.Errorf("second call: error %v, want %v", err, errNoInputMemory)
	}
	stopFirst()
	stopSecond()
	if pool.Used() != 0 {
		t.Errorf("%d bytes are still charged after both calls stopped, want 0", pool.Used())
	}
}

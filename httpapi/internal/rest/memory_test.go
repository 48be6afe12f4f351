package rest

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/memory"
)

// A client can announce a large body and send little of it, so memory must be reserved only as data
// arrives.
func TestBodyMemoryIsReservedIncrementally(t *testing.T) {
	t.Parallel()
	pool := memory.NewSemaphore(8 << 20) // the final capacity depends on which buffers are pooled
	r := Exchange{Memory: pool.NewCharge()}
	src := io.MultiReader(strings.NewReader(strings.Repeat("x", 1000)), iotest.ErrReader(errors.New("broken")))
	b, err := r.readWithReservation(bytes.NewBuffer(make([]byte, 0, 2048)), src, 1<<20, 1<<20)
	if err == nil || b.Len() != 1000 || b.Cap() > 4096 || pool.Used() != 0 {
		t.Errorf("got length %d, capacity %d, %d bytes reserved, error %v; want 1000, at most 4096, 0 and an error", b.Len(), b.Cap(), pool.Used(), err)
	}
	text := strings.Repeat("y", 1<<20)
	for _, contentLength := range []int64{-1, 1 << 20} {
		b, err = r.readWithReservation(bytes.NewBuffer(make([]byte, 0, 2048)), iotest.HalfReader(strings.NewReader(text)), contentLength, 2<<20)
		if err != nil || b.String() != text || pool.Used() < 2<<20 {
			t.Errorf("got length %d, %d bytes reserved, error %v; want the whole body and at least 2 MiB reserved", b.Len(), pool.Used(), err)
		}
		if r.Memory.Release(); pool.Used() != 0 {
			t.Errorf("%d bytes are still reserved after Release", pool.Used())
		}
	}
}

func TestJobSizeCountsLargeFields(t *testing.T) {
	t.Parallel()
	value := job.JSON(`"` + strings.Repeat("x", 100_000) + `"`)
	for name, j := range map[string]*model.Job{
		"checkpoint": {Checkpoint: &model.Checkpoint{Data: []byte(value)}},
		"collected":  {Collected: &model.Collected{Payloads: []job.JSON{value}, Bytes: len(value)}},
		"error":      {Error: &job.Failure{Stack: strings.Repeat("\x01", 20_000)}},
	} {
		j.Spec = new(model.Spec)
		if size := EstimateJobJSONSize(j); size < len(value) {
			t.Errorf("a job with a large %s is estimated at %d bytes", name, size)
		}
	}
}

func TestWaitForResponseMemoryTimesOutUnlessCommitted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		p := memory.NewSemaphore(size)
		other, r := p.NewCharge(), Exchange{Memory: p.NewCharge()}
		other.Grow(memory.Output, size)
		r.Request = &http.Request{Method: http.MethodGet}
		if err := r.ReserveEncodingMemory(size); !errors.Is(err, ErrNoMemory) {
			t.Errorf("got error %v, want ErrNoMemory", err)
		}
		r.Request.Method = http.MethodPost
		time.AfterFunc(2*responseMemoryTimeout, other.Release)
		if err := r.ReserveEncodingMemory(size); err != nil {
			t.Errorf("after a commit: got error %v, want the request to wait", err)
		}
	})
}

func TestBodyReservationDoesNotDependOnThePooledBuffer(t *testing.T) {
	t.Parallel()
	const size = 1_000_000
	for _, capacity := range []int{2048, 40_000, 140_000, maxPooledBufferBytes} {
		pool := memory.NewSemaphore(10 * size)
		r := Exchange{Memory: pool.NewCharge()}
		_, err := r.readWithReservation(bytes.NewBuffer(make([]byte, 0, capacity)), bytes.NewReader(make([]byte, size)), size, 2*size)
		if err != nil || pool.Used() < 2*size {
			t.Errorf("initial capacity %d: got error %v and %d bytes reserved, want at least %d", capacity, err, pool.Used(), 2*size)
		}
	}
}

package rest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/connlimit"
	"github.com/orrery-io/orrery/internal/memory"
)

// MemoryBudget is the memory that requests may have while they are under way. The zero Room
// has no bounds.
type MemoryBudget struct {
	// Bodies is for what clients send, twice over because of what is decoded from it. A
	// body takes it as it arrives, not as it is announced; when there is none left the
	// request is refused.
	Bodies *memory.Pool
	// Responses is for lists, and for single rows that are large, until the client has
	// read them. Requests wait for it for a moment, and are refused then.
	Responses *memory.Pool
	// Streams is for streams and waiting requests; when there is none left they are
	// refused.
	Streams *memory.Pool
	// HTTP2Requests is for the headers and handlers of authenticated HTTP/2 requests, which the limit
	// on connections does not bound. When it is used up, they are rejected.
	HTTP2Requests *memory.Pool
	// Exhausted reports whether the node has so little memory left that it takes nothing new;
	// nil means never.
	Exhausted func() bool
}

// What a request holds of the room, in bytes.
const (
	// UnmeteredBodyBytes and unmeteredResponseBytes are how large a body and a single row may be to be read
	// and answered without asking: the cap on connections bounds them.
	UnmeteredBodyBytes, UnmeteredResponseBytes = 32 << 10, 32 << 10
	// ListMemory is for one page: the rows, their text, and the encoder's copy of that.
	ListMemory = 4 * MaxPageBytes
	// StreamMemory is for a stream of events: what it has gathered, and the events that it
	// has not written yet. followMemory is for one of a log, with the lines that wait for it.
	StreamMemory, FollowMemory = 256 << 10, 2 << 20
	// WaitMemory is for a request that waits for a job.
	WaitMemory = 16 << 10
	// responseMemoryTimeout is how long a request waits for room for its answer.
	responseMemoryTimeout = 5 * time.Second
)

var (
	ErrNoMemory = job.Errorf(job.Overloaded, "memory_full", "this node has no memory left for the request at the moment").
			WithHint("try again in a second, or use another node; --memory is how much it may have")
	errTooManyStreams = job.Errorf(job.Unavailable, "too_many_streams", "this node has reached its memory limit for streams, calls and waiting requests").
				WithHint("try again later, use another node, or raise --memory")
)

// MemoryExhausted reports whether nothing new is taken.
func (w *Response) MemoryExhausted() bool {
	return w.server.Memory.Exhausted != nil && w.server.Memory.Exhausted()
}

// reservation is what one request has of the room.
type reservation struct {
	budget                   *MemoryBudget
	bodyBytes, responseBytes int64
	// Anonymous is set for an unauthenticated request, whose body is charged to it instead of room.
	Anonymous *connlimit.Request
}

// ReserveBody makes what the request holds for its body so many bytes.
func (h *reservation) ReserveBody(n int64) bool {
	if h.budget == nil || n <= h.bodyBytes {
		return true
	}
	take := h.budget.Bodies.Acquire
	if h.Anonymous != nil {
		take = h.Anonymous.Grow
	}
	if !take(n - h.bodyBytes) {
		return false
	}
	h.bodyBytes = n
	return true
}

// ReleaseBody gives back what was for the body.
func (h *reservation) ReleaseBody() {
	if h.budget != nil && h.Anonymous == nil {
		h.budget.Bodies.Release(h.bodyBytes)
	}
	h.bodyBytes = 0
}

// TryReserveResponse takes room for an answer if there is some now.
func (h *reservation) TryReserveResponse(n int64) bool {
	if h.budget == nil || n <= h.responseBytes {
		return true
	}
	if !h.budget.Responses.TryAcquire(n - h.responseBytes) {
		return false
	}
	h.responseBytes = n
	return true
}

// WaitForResponseMemory waits for room for an answer.
func (h *reservation) WaitForResponseMemory(ctx context.Context, n int64) error {
	if h.budget == nil || n <= h.responseBytes {
		return nil
	}
	limit, cancel := context.WithTimeout(ctx, responseMemoryTimeout)
	defer cancel()
	if err := h.budget.Responses.AcquireWait(limit, n-h.responseBytes); err != nil {
		if ctx.Err() == nil {
			return ErrNoMemory
		}
		return err
	}
	h.responseBytes = n
	return nil
}

// ReserveResponse waits for the memory to encode a response of about the given size in bytes, in place
// of any that the request holds. A write has already been committed, so it waits without a limit
// instead of being rejected.
func (h *reservation) ReserveResponse(r *http.Request, size int) error {
	n := 3 * int64(size)
	if h.budget == nil || size <= UnmeteredResponseBytes || n <= h.responseBytes {
		return nil
	}
	h.ReleaseAll() // two requests that wait while they hold memory could block each other
	if r.Method == http.MethodGet {
		return h.WaitForResponseMemory(r.Context(), n)
	}
	err := h.budget.Responses.AcquireWait(r.Context(), n)
	if err == nil {
		h.responseBytes = n
	}
	return err
}

// ShrinkResponse gives back what the answer does not need of what it holds.
func (h *reservation) ShrinkResponse(n int64) {
	if h.budget != nil && n < h.responseBytes {
		h.budget.Responses.Release(h.responseBytes - n)
		h.responseBytes = n
	}
}

// ReleaseAll gives everything back.
func (h *reservation) ReleaseAll() {
	h.ReleaseBody()
	h.ShrinkResponse(0)
}

// readMetered reads src to its end into b, or into a larger buffer that it returns instead.
// Memory is taken as the body arrives: many clients may announce much, and send little.
func (h *reservation) readMetered(b *bytes.Buffer, src io.Reader, announced, limit int64) (*bytes.Buffer, error) {
	for {
		if b.Available() == 0 {
			want := min(int64(4*b.Cap()), limit+bytes.MinRead)
			if announced > 0 {
				want = min(want, announced+bytes.MinRead)
			}
			want = max(want, int64(b.Len()+bytes.MinRead))
			if want > UnmeteredBodyBytes && !h.ReserveBody(2*want) {
				return b, ErrNoMemory
			}
			larger := append(make([]byte, 0, want), b.Bytes()...)
			b = bytes.NewBuffer(larger)
		}
		room := b.AvailableBuffer()
		n, err := src.Read(room[:cap(room)])
		_, _ = b.Write(room[:n])
		switch {
		case errors.Is(err, io.EOF):
			return b, nil
		case err != nil:
			return b, err
		}
	}
}

// StreamPool returns the memory pool for streams, calls and waiting requests.
func (w *Response) StreamPool() *memory.Pool { return w.server.Memory.Streams }

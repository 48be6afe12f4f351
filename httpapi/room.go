package httpapi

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

// Room is the memory that requests may have while they are under way. The zero Room
// has no bounds.
type Room struct {
	// Bodies is for what clients send, twice over because of what is decoded from it. A
	// body takes it as it arrives, not as it is announced; when there is none left the
	// request is refused.
	Bodies *memory.Pool
	// Answers is for lists, and for single rows that are large, until the client has
	// read them. Requests wait for it for a moment, and are refused then.
	Answers *memory.Pool
	// Streams is for streams and waiting requests; when there is none left they are
	// refused.
	Streams *memory.Pool
	// Multiplexed is for the headers and handlers of authenticated HTTP/2 requests, which the limit
	// on connections does not bound. When it is used up, they are rejected.
	Multiplexed *memory.Pool
	// Full reports whether the node has so little memory left that it takes nothing new;
	// nil means never.
	Full func() bool
}

// What a request holds of the room, in bytes.
const (
	// freeBody and freeAnswer are how large a body and a single row may be to be read
	// and answered without asking: the cap on connections bounds them.
	freeBody, freeAnswer = 32 << 10, 32 << 10
	// listRoom is for one page: the rows, their text, and the encoder's copy of that.
	listRoom = 4 * maxPageBytes
	// streamRoom is for a stream of events: what it has gathered, and the events that it
	// has not written yet. followRoom is for one of a log, with the lines that wait for it.
	streamRoom, followRoom = 256 << 10, 2 << 20
	// waitRoom is for a request that waits for a job.
	waitRoom = 16 << 10
	// answerWait is how long a request waits for room for its answer.
	answerWait = 5 * time.Second
)

var (
	errNoMemory = job.Errorf(job.Overloaded, "memory_full", "this node has no memory left for the request at the moment").
			WithHint("try again in a second, or use another node; --memory is how much it may have")
	errTooManyStreams = job.Errorf(job.Unavailable, "too_many_streams", "this node has reached its memory limit for streams, calls and waiting requests").
				WithHint("try again later, use another node, or raise --memory")
)

// full reports whether nothing new is taken.
func (a *API) full() bool { return a.memory.Full != nil && a.memory.Full() }

// serveMultiplexed serves an authenticated HTTP/2 request within Room.Multiplexed.
func (a *API) serveMultiplexed(w *response, r *http.Request) {
	size := connlimit.RequestSize(r)
	if !a.memory.Multiplexed.Acquire(size) {
		// The response has no body, because the client could stall one with flow control.
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusTooManyRequests)
		return
	}
	defer a.memory.Multiplexed.Release(size)
	a.mux.ServeHTTP(w, r)
	// Keep the request charged until the client has accepted the response.
	rc := http.NewResponseController(w.ResponseWriter)
	defer expireStream(rc)()
	_ = rc.Flush()
}

// holds is what one request has of the room.
type holds struct {
	room         *Room
	body, answer int64
	// anonymous is set for an unauthenticated request, whose body is charged to it instead of room.
	anonymous *connlimit.Request
}

// growBody makes what the request holds for its body so many bytes.
func (h *holds) growBody(n int64) bool {
	if h.room == nil || n <= h.body {
		return true
	}
	take := h.room.Bodies.Acquire
	if h.anonymous != nil {
		take = h.anonymous.Grow
	}
	if !take(n - h.body) {
		return false
	}
	h.body = n
	return true
}

// endBody gives back what was for the body.
func (h *holds) endBody() {
	if h.room != nil && h.anonymous == nil {
		h.room.Bodies.Release(h.body)
	}
	h.body = 0
}

// takeAnswer takes room for an answer if there is some now.
func (h *holds) takeAnswer(n int64) bool {
	if h.room == nil || n <= h.answer {
		return true
	}
	if !h.room.Answers.TryAcquire(n - h.answer) {
		return false
	}
	h.answer = n
	return true
}

// holdAnswer waits for room for an answer.
func (h *holds) holdAnswer(ctx context.Context, n int64) error {
	if h.room == nil || n <= h.answer {
		return nil
	}
	limit, cancel := context.WithTimeout(ctx, answerWait)
	defer cancel()
	if err := h.room.Answers.AcquireWait(limit, n-h.answer); err != nil {
		if ctx.Err() == nil {
			return errNoMemory
		}
		return err
	}
	h.answer = n
	return nil
}

// reserveAnswer waits for the memory to encode a response of about the given size in bytes, in place
// of any that the request holds. A write has already been committed, so it waits without a limit
// instead of being rejected.
func (h *holds) reserveAnswer(r *http.Request, size int) error {
	n := 3 * int64(size)
	if h.room == nil || size <= freeAnswer || n <= h.answer {
		return nil
	}
	h.end() // two requests that wait while they hold memory could block each other
	if r.Method == http.MethodGet {
		return h.holdAnswer(r.Context(), n)
	}
	err := h.room.Answers.AcquireWait(r.Context(), n)
	if err == nil {
		h.answer = n
	}
	return err
}

// keepAnswer gives back what the answer does not need of what it holds.
func (h *holds) keepAnswer(n int64) {
	if h.room != nil && n < h.answer {
		h.room.Answers.Release(h.answer - n)
		h.answer = n
	}
}

// end gives everything back.
func (h *holds) end() {
	h.endBody()
	h.keepAnswer(0)
}

// fill reads src to its end into b, or into a larger buffer that it returns instead.
// Memory is taken as the body arrives: many clients may announce much, and send little.
func (h *holds) fill(b *bytes.Buffer, src io.Reader, announced, limit int64) (*bytes.Buffer, error) {
	for {
		if b.Available() == 0 {
			want := min(int64(4*b.Cap()), limit+bytes.MinRead)
			if announced > 0 {
				want = min(want, announced+bytes.MinRead)
			}
			want = max(want, int64(b.Len()+bytes.MinRead))
			if want > freeBody && !h.growBody(2*want) {
				return b, errNoMemory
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

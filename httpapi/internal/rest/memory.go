package rest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/overload/memory"
)

// MemoryBudget limits the requests in flight; see package memory. The zero value has no limits.
type MemoryBudget struct {
	// InFlight is charged for bodies, responses and the unsent output of streams.
	InFlight *memory.Semaphore
	// MaxRequests limits the HTTP/2 requests in flight, as the connection limit does for HTTP/1.
	MaxRequests int64
	// MaxStreams limits the open streams, calls and waiting requests.
	MaxStreams int
	// MaxWatchers limits the streams of watch tokens, which do not count toward MaxStreams.
	MaxWatchers int
	// MaxPageBuilders limits the reads that load and encode a response concurrently.
	MaxPageBuilders int
	// HeapNearLimit reports whether the heap is above its watermark. It may be nil.
	HeapNearLimit func() bool
}

const (
	// EncodingCopies is how many copies of a response are in memory while it is encoded: the rows, their
	// JSON, and the encoder's copy of that JSON.
	EncodingCopies = 3
	// responseMemoryTimeout limits how long a read waits for its turn, or for the memory of its response.
	responseMemoryTimeout = 5 * time.Second
)

// Errors for requests that exceed the MemoryBudget.
var (
	ErrNoMemory = job.Errorf(job.Overloaded, "memory_full", "this node does not have enough free memory for the request").
			WithHint("retry in a second, use another node, or raise --memory")
	ErrTooManyStreams = job.Errorf(job.Unavailable, "too_many_streams", "this node has reached its limit for streams, calls and waiting requests").
				WithHint("try again later, use another node, or raise --memory")
)

// HeapNearLimit reports whether the node is too low on memory to accept new work.
func (x *Exchange) HeapNearLimit() bool {
	return x.server.MemoryBudget.HeapNearLimit != nil && x.server.MemoryBudget.HeapNearLimit()
}

// NewCharge returns a charge for memory that Exchange.Memory does not cover. The caller must release it.
func (x *Exchange) NewCharge() memory.Charge { return x.server.MemoryBudget.InFlight.NewCharge() }

// TryReserveBodyMemory raises the request's charge to n bytes of input and reports whether it succeeded.
func (x *Exchange) TryReserveBodyMemory(n int64) bool {
	if x.AuthError != nil {
		return x.Memory.Grow(memory.Anonymous, n)
	}
	return x.Memory.Grow(memory.Input, n)
}

// TryReserveEncodingMemory raises the request's charge enough to encode a response of about size
// bytes, and reports whether it succeeded.
func (x *Exchange) TryReserveEncodingMemory(size int) bool {
	return x.Memory.Grow(memory.Output, EncodingCopies*int64(size))
}

// ReserveEncodingMemory is like TryReserveEncodingMemory, but waits. A GET or HEAD request fails with
// ErrNoMemory after responseMemoryTimeout. Any other request waits until its context is done,
// because it has already taken effect and the client needs the result.
func (x *Exchange) ReserveEncodingMemory(size int) error {
	ctx := x.Context()
	if x.Request.Method == http.MethodGet || x.Request.Method == http.MethodHead {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, responseMemoryTimeout, ErrNoMemory)
		defer cancel()
	}
	return x.Memory.Wait(ctx, EncodingCopies*int64(size))
}

// StartPage waits until the request may build a response of about MaxPageBytes. The size is not
// known in advance, so these requests are limited by number until WriteBody charges the result.
func (x *Exchange) StartPage() error {
	select {
	case x.server.pageBuilders <- struct{}{}:
		x.buildsPage = true
		return nil
	case <-time.After(responseMemoryTimeout):
		return ErrNoMemory
	}
}

// EndPage lets another request build its response. WriteHeader calls it. It is idempotent.
func (x *Exchange) EndPage() {
	if x.buildsPage {
		x.buildsPage = false
		<-x.server.pageBuilders
	}
}

// readWithReservation reads src into buf and returns the buffer that holds the data. If buf is too
// small, the result is a new buffer.
//
// Memory is reserved as the data arrives, not up front. Otherwise a client could tie up memory by
// announcing a large body and then sending very little.
func (x *Exchange) readWithReservation(buf *bytes.Buffer, src io.Reader, contentLength, limit int64) (*bytes.Buffer, error) {
	if contentLength > 0 {
		limit = min(limit, contentLength)
	}

	for {
		if buf.Available() == 0 {
			// Quadruple the buffer, but not far beyond the expected size. The extra bytes leave room for the read that finds EOF.
			grown := min(int64(4*buf.Cap()), limit+bytes.MinRead)
			want := max(grown, int64(buf.Len()+bytes.MinRead))
			if !x.TryReserveBodyMemory(want) {
				return buf, ErrNoMemory
			}
			larger := getBufferFor(int(want))
			larger.Write(buf.Bytes())
			PutBuffer(buf)
			buf = larger
		}

		free := buf.AvailableBuffer()
		n, err := src.Read(free[:cap(free)])
		_, _ = buf.Write(free[:n])
		rawAndDecodedBytes := 2 * int64(buf.Len())
		switch {
		case !x.TryReserveBodyMemory(rawAndDecodedBytes):
			return buf, ErrNoMemory
		case errors.Is(err, io.EOF):
			return buf, nil
		case err != nil:
			return buf, err
		}
	}
}

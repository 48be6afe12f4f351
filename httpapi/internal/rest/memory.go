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
	"github.com/orrery-io/orrery/internal/share"
)

// MemoryBudget limits the memory of requests in flight. The zero value has no limits.
type MemoryBudget struct {
	// RequestBodies is the pool for the bodies of authenticated requests. Only a body larger than
	// UnmeteredBodyBytes is charged. As the data arrives, the request reserves about twice the size of
	// its read buffer: half for the raw body, and half for the decoded body. If the pool is
	// exhausted, the request is rejected.
	RequestBodies *memory.Pool
	// Responses is the pool for responses that contain a list or a large row. A response holds its
	// memory until the client has read it. If the pool is exhausted, a request waits briefly and is
	// then rejected. See ReserveEncodingMemory for an exception.
	Responses *memory.Pool
	// Streams is the pool for streams, calls to agents and long-polling requests. If the pool is
	// exhausted, new requests of these kinds are rejected.
	Streams *memory.Pool
	// HTTP2Requests is the pool for the memory used by the headers and handlers of authenticated
	// HTTP/2 requests. Limiting the number of connections is not enough to cap this memory, because
	// one HTTP/2 connection can carry many requests. If the pool is exhausted, new requests are
	// rejected.
	HTTP2Requests *memory.Pool
	// NodeMemoryExhausted reports whether the node is too low on memory to accept new work. It may be nil.
	NodeMemoryExhausted func() bool
}

// The amounts of memory that requests reserve, in bytes.
const (
	// Request bodies and responses up to these sizes need no reservation. Their total memory use is
	// already capped by the limit on the number of connections.
	UnmeteredBodyBytes, UnmeteredResponseBytes = 32 << 10, 32 << 10
	// ListMemoryBytes is the reservation for one page of a list. It allows for the page's rows,
	// their JSON encoding and the encoder's copy of that JSON.
	ListMemoryBytes = 4 * MaxPageBytes
	// EventStreamMemoryBytes is the reservation for the buffers of an event stream.
	// LogStreamMemoryBytes is the reservation for the buffers of a log stream.
	EventStreamMemoryBytes, LogStreamMemoryBytes = 256 << 10, 2 << 20
	// WaitingRequestMemoryBytes is the reservation for a request that waits for a result.
	WaitingRequestMemoryBytes = 16 << 10
	// responseMemoryTimeout limits how long a request waits for response memory.
	responseMemoryTimeout = 5 * time.Second
)

// Errors for requests that exceed the MemoryBudget.
var (
	ErrNoMemory = job.Errorf(job.Overloaded, "memory_full", "this node does not have enough free memory for the request, or your namespace has used its share").
			WithHint("retry in a second, use another node, or raise --memory")
	errTooManyStreams = job.Errorf(job.Unavailable, "too_many_streams", "this node has reached its memory limit for streams, calls and waiting requests").
				WithHint("try again later, use another node, or raise --memory")
)

// MemoryExhausted reports whether the node is too low on memory to accept new work.
func (re *Response) MemoryExhausted() bool {
	return re.server.MemoryBudget.NodeMemoryExhausted != nil && re.server.MemoryBudget.NodeMemoryExhausted()
}

// memoryReservation tracks the memory that a request has reserved from the MemoryBudget.
type memoryReservation struct {
	budget                   *MemoryBudget
	bodyBytes, responseBytes int64
	// Tenant is charged for the memory. Do not change it while memory is reserved.
	Tenant share.Tenant
	// AnonymousBudget is set for an unauthenticated request. The body of such a request is charged
	// to AnonymousBudget instead of the regular MemoryBudget.
	AnonymousBudget *connlimit.RequestReservation
}

// TryReserveBodyMemory raises the reservation for the request body to n bytes and reports whether it succeeded.
func (m *memoryReservation) TryReserveBodyMemory(n int64) bool {
	if m.budget == nil || n <= m.bodyBytes {
		return true
	}
	acquire := m.budget.RequestBodies.For(m.Tenant).Holding(m.bodyBytes).AcquireOrReject
	if m.AnonymousBudget != nil {
		acquire = m.AnonymousBudget.Grow
	}
	if !acquire(n - m.bodyBytes) {
		return false
	}
	m.bodyBytes = n
	return true
}

// ReleaseBodyMemory releases the reservation for the request body.
func (m *memoryReservation) ReleaseBodyMemory() {
	if m.budget != nil && m.AnonymousBudget == nil {
		m.budget.RequestBodies.For(m.Tenant).Release(m.bodyBytes)
	}
	m.bodyBytes = 0
}

// TryReserveResponseMemory raises the reservation for the response to n bytes without waiting, and
// reports whether it succeeded.
func (m *memoryReservation) TryReserveResponseMemory(n int64) bool {
	if m.budget == nil || n <= m.responseBytes {
		return true
	}
	if !m.budget.Responses.For(m.Tenant).Holding(m.responseBytes).TryAcquire(n - m.responseBytes) {
		return false
	}
	m.responseBytes = n
	return true
}

// WaitForResponseMemory raises the reservation for the response to n bytes. It returns ErrNoMemory
// if the memory does not become available within responseMemoryTimeout. A request that has
// committed a command waits until ctx is done instead, because the client needs the result.
func (re *Response) WaitForResponseMemory(ctx context.Context, n int64) error {
	return re.waitForResponseMemory(ctx, n, !re.Committed)
}

func (m *memoryReservation) waitForResponseMemory(ctx context.Context, n int64, mayReject bool) error {
	if m.budget == nil || n <= m.responseBytes {
		return nil
	}
	waitCtx := ctx
	if mayReject {
		var cancel context.CancelFunc
		waitCtx, cancel = context.WithTimeout(ctx, responseMemoryTimeout)
		defer cancel()
	}
	if err := m.budget.Responses.For(m.Tenant).Holding(m.responseBytes).AcquireWait(waitCtx, n-m.responseBytes); err != nil {
		if ctx.Err() == nil {
			return ErrNoMemory
		}
		return err
	}
	m.responseBytes = n
	return nil
}

// ReserveEncodingMemory reserves enough memory to encode a response of about size bytes, waiting if
// necessary. If the request has not already reserved enough, it releases all of its memory before
// it waits.
//
// A GET or HEAD request waits for at most responseMemoryTimeout. Any other request waits until its
// context is done, because it has already committed a write and must not be rejected.
func (m *memoryReservation) ReserveEncodingMemory(r *http.Request, size int) error {
	n := 3 * int64(size)
	if m.budget == nil || size <= UnmeteredResponseBytes || n <= m.responseBytes {
		return nil
	}
	m.ReleaseAllMemory() // release before waiting, or two requests could each wait for the memory that the other holds
	return m.waitForResponseMemory(r.Context(), n, r.Method == http.MethodGet || r.Method == http.MethodHead)
}

// ShrinkResponseMemory lowers the reservation for the response to n bytes.
func (m *memoryReservation) ShrinkResponseMemory(n int64) {
	if m.budget != nil && n < m.responseBytes {
		m.budget.Responses.For(m.Tenant).Release(m.responseBytes - n)
		m.responseBytes = n
	}
}

// ReleaseAllMemory releases the reservations for the body and the response.
func (m *memoryReservation) ReleaseAllMemory() {
	m.ReleaseBodyMemory()
	m.ShrinkResponseMemory(0)
}

// readWithReservation reads src into b and returns the buffer that holds the data. If b is too
// small, the result is a new buffer.
//
// Memory is reserved as the data arrives, not up front. Otherwise a client could tie up memory by
// announcing a large body and then sending very little.
func (m *memoryReservation) readWithReservation(b *bytes.Buffer, src io.Reader, contentLength, limit int64) (*bytes.Buffer, error) {
	if contentLength > 0 {
		limit = min(limit, contentLength)
	}
	for {
		if b.Available() == 0 {
			want := max(min(int64(4*b.Cap()), limit+bytes.MinRead), int64(b.Len()+bytes.MinRead))
			_, capacity := largeBufferPool(int(want))
			decoded := min(int64(capacity), limit+bytes.MinRead) // the body can fill the whole buffer
			if want > UnmeteredBodyBytes && !m.TryReserveBodyMemory(int64(capacity)+decoded) {
				return b, ErrNoMemory
			}
			larger := getBufferFor(int(want))
			larger.Write(b.Bytes())
			PutBuffer(b)
			b = larger
		}
		buf := b.AvailableBuffer()
		n, err := src.Read(buf[:cap(buf)])
		_, _ = b.Write(buf[:n])
		switch {
		case errors.Is(err, io.EOF):
			return b, nil
		case err != nil:
			return b, err
		}
	}
}

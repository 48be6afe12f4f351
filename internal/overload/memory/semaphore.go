package memory

import (
	"context"
	"math"
	"sync"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// FreeBytes is the size up to which a Charge costs nothing. Small requests therefore keep working
// when large ones have filled the semaphore. The limit on connections bounds their total.
const FreeBytes = 16 << 10

// Priority is the percentage of a Semaphore that a kind of data may fill. Work that is
// closer to completion has a higher priority, so new work cannot keep accepted work from finishing.
type Priority int64

const (
	// Watcher is for the unsent events of watch tokens, whose holders are not trusted.
	Watcher Priority = 20
	// Transfer is for the buffers of artifact transfers, which can last a long time.
	Transfer Priority = 25
	// Anonymous is for unauthenticated requests, such as signed webhooks.
	Anonymous Priority = 40
	// Input is for request bodies.
	Input Priority = 50
	// Output is for data that is about to be encoded for a client or an agent. It can wait.
	Output Priority = 75
	// Unread is for data that is already in memory, and is discarded if it does not fit.
	Unread Priority = 100
)

// Semaphore counts the bytes that a node holds for requests in flight. It is safe for concurrent
// use. A nil Semaphore is unlimited.
type Semaphore struct {
	limit int64

	mu       sync.Mutex
	used     int64
	released chan struct{} // closed when bytes are released; nil if there is no waiter
}

// NewSemaphore returns a semaphore of the given size in bytes.
func NewSemaphore(bytes int64) *Semaphore { return &Semaphore{limit: bytes} }

// Limit returns the usage, in bytes, at which charges of the given priority stop growing.
func (s *Semaphore) Limit(p Priority) int64 {
	if s == nil {
		return math.MaxInt64
	}
	return s.limit * int64(p) / 100
}

// Used returns the total of all charges. The semaphore must not be nil.
func (s *Semaphore) Used() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.used
}

// NewCharge returns an empty Charge.
func (s *Semaphore) NewCharge() Charge { return Charge{semaphore: s} }

// Charge is the part of a Semaphore that one request holds. It is not safe for concurrent use.
type Charge struct {
	semaphore *Semaphore
	bytes     int64
}

// Grow raises the charge to n bytes and reports whether it succeeded. It succeeds if the other
// charges total less than the priority's limit, however large n is. If n had to fit as well, a stream of
// small requests could starve a large one. The limit can therefore be exceeded by one request.
func (c *Charge) Grow(p Priority, n int64) bool {
	_, ok := c.tryGrow(p, n)
	return ok
}

// tryGrow is like Grow. After a failure, it also returns a channel that signals when to try again.
func (c *Charge) tryGrow(p Priority, n int64) (released <-chan struct{}, ok bool) {
	s := c.semaphore
	if s == nil || n <= max(c.bytes, FreeBytes) {
		return nil, true
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if others := s.used - c.bytes; others < s.Limit(p) {
		s.used = others + n
		c.bytes = n
		return nil, true
	}

	if s.released == nil {
		s.released = make(chan struct{})
	}
	return s.released, false
}

// Wait raises the charge to n bytes with the priority Output, or returns context.Cause(ctx). It
// holds nothing while it waits, so waiters cannot deadlock.
func (c *Charge) Wait(ctx context.Context, n int64) error {
	for {
		released, ok := c.tryGrow(Output, n)
		if ok {
			return nil
		}

		c.Release()
		if !chanutil.Wait(ctx, released) {
			return context.Cause(ctx)
		}
	}
}

// Shrink lowers the charge to at most n bytes.
func (c *Charge) Shrink(n int64) {
	if n >= c.bytes {
		return
	}

	s := c.semaphore
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used -= c.bytes - n
	c.bytes = n

	if s.released != nil {
		close(s.released)
		s.released = nil
	}
}

// Release lowers the charge to zero. The Charge can be used again.
func (c *Charge) Release() { c.Shrink(0) }

package budget

import "sync/atomic"

// Semaphore limits how many CPU-bound, memory-intensive operations run at the same time. Limiting
// the size of requests is not enough, because an operation may need a hundred times the size of its
// input. One operation can use about 64 MB.
//
// Callers are admitted in order of arrival. A Semaphore is safe for concurrent use.
type Semaphore struct {
	slots atomic.Pointer[chan struct{}]
}

// The semaphores are global because they protect the heap of the whole process. Each kind of work
// has its own semaphore, so that a flood of one kind does not delay other kinds.
//
// A goroutine that holds a semaphore must follow two rules:
//   - Acquire only semaphores that are declared further down in this list. The fixed order prevents
//     deadlocks.
//   - Do not wait for a client.
var (
	// ClientParsing is for parsing, planning and comparing definitions on behalf of a client.
	ClientParsing = newSemaphore()
	// StoredParsing is for parsing stored definitions and schemas that are not cached.
	StoredParsing = newSemaphore()
	// LargeExpressions is for workflow transitions that evaluate expressions over large outputs.
	// Check HeapFitsLargeExpressions before you acquire this semaphore.
	LargeExpressions = newSemaphore()
	// valueDecodingSemaphore is for decoding large JSON values; see AcquireForValue.
	valueDecodingSemaphore = newSemaphore()
)

const (
	// heapBytesPerSlot determines the size of the semaphores. Each semaphore gets one slot per 512
	// MiB of heap, but at least one slot and at most maxSlots.
	heapBytesPerSlot = 512 << 20
	// maxSlots is the number of concurrent operations per semaphore on a node with a large heap.
	maxSlots = 16
	// largeValueBytes is the size above which a JSON value can need more than a megabyte of memory
	// to decode.
	largeValueBytes = 8 << 10
	// minLargeExpressionHeapBytes is the smallest heap that has room for large expressions. It is
	// the heap size of a node whose memory budget is 512 MB.
	minLargeExpressionHeapBytes = 300 << 20
)

var heapIsSmall atomic.Bool

// HeapFitsLargeExpressions reports whether the heap is big enough for the work that the
// LargeExpressions semaphore guards. That work can use about 150 MB.
func HeapFitsLargeExpressions() bool { return !heapIsSmall.Load() }

func newSemaphore() *Semaphore {
	s := new(Semaphore)
	s.resize(maxSlots)
	return s
}

func (s *Semaphore) resize(slots int64) { s.slots.Store(new(make(chan struct{}, slots))) }

// ResizeSemaphoresForHeap sizes the semaphores for a heap of the given number of bytes. Like debug.SetMemoryLimit, it
// affects the whole process.
func ResizeSemaphoresForHeap(heap int64) {
	heapIsSmall.Store(heap < minLargeExpressionHeapBytes)
	for _, s := range []*Semaphore{ClientParsing, StoredParsing, LargeExpressions, valueDecodingSemaphore} {
		s.resize(min(max(heap/heapBytesPerSlot, 1), maxSlots))
	}
}

// Acquire waits for a slot. The caller must call release once.
func (s *Semaphore) Acquire() (release func()) {
	slots := *s.slots.Load()
	slots <- struct{}{}
	return func() { <-slots }
}

// AcquireForValue waits until a JSON value of the given size in bytes may be decoded. It returns
// immediately for a small value. Call release once, when the decoded value is no longer in use.
func AcquireForValue(size int) (release func()) {
	if !IsLargeValue(size) {
		return func() {}
	}
	return valueDecodingSemaphore.Acquire()
}

// IsLargeValue reports whether a value of this size, in bytes, is large enough that AcquireForValue
// may block.
func IsLargeValue(size int) bool { return size > largeValueBytes }

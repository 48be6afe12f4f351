package memory

import (
	"context"
	"runtime"
	"runtime/metrics"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
)

const (
	// MinBudgetBytes is the smallest budget that a node can work with, in bytes.
	MinBudgetBytes = 128 << 20
	// These constants control how much of the budget HeapLimit sets aside for memory outside the Go
	// heap. That memory includes the kernel's memory, and SQLite's pages and rows (60 MiB with the
	// worst measured input). It also includes a margin, because the heap can briefly exceed its
	// limit.
	//
	// HeapLimit sets aside typicalNonHeapBytes or three eighths of the budget, whichever is
	// smaller. It then raises the amount to at least minNonHeapBytes and at least one eighth of the
	// budget.
	minNonHeapBytes, typicalNonHeapBytes = 48 << 20, 96 << 20
	// heapCheckInterval is how often WatchHeap samples the heap. While the budget is full,
	// WatchHeap also forces a garbage collection if none has run within forceGCAfter.
	heapCheckInterval = 100 * time.Millisecond
	forceGCAfter      = time.Second
	// smallHeapCheckInterval applies while the heap is far from its limit.
	smallHeapCheckInterval = 250 * time.Millisecond
)

// Budget is the memory limit of a process. It holds the semaphore and tracks whether the heap
// is near the limit.
type Budget struct {
	limitBytes int64
	// InFlight is the node's semaphore. Its size is a quarter of the limit.
	InFlight *Semaphore

	liveHeapBytes atomic.Int64 // live heap after the latest garbage collection
	heapNearLimit atomic.Bool
}

// New returns a budget of the given number of bytes, but at least MinBudgetBytes. Zero means
// AvailableBytes().
func New(bytes int64) *Budget {
	if bytes <= 0 {
		bytes = AvailableBytes()
	}
	bytes = max(bytes, MinBudgetBytes)
	return &Budget{limitBytes: bytes, InFlight: NewSemaphore(bytes / 4)}
}

// Limit returns the size of the budget in bytes.
func (b *Budget) Limit() int64 { return b.limitBytes }

// HeapLimit returns the part of the budget that the Go heap may use, in bytes. Use it as the
// garbage collector's memory limit (GOMEMLIMIT).
func (b *Budget) HeapLimit() int64 {
	nonHeap := min(typicalNonHeapBytes, b.limitBytes/8*3)
	return b.limitBytes - max(nonHeap, minNonHeapBytes, b.limitBytes/8)
}

// ClampedShare returns the size of the budget divided by parts, clamped to [minBytes, maxBytes].
func (b *Budget) ClampedShare(parts, minBytes, maxBytes int64) int64 {
	return max(minBytes, min(maxBytes, b.limitBytes/parts))
}

// NearLimit reports whether the live heap is near its limit, in which case callers should reject new
// work.
func (b *Budget) NearLimit() bool { return b.heapNearLimit.Load() }

// LiveHeap returns the bytes in use after the latest garbage collection that WatchHeap observed.
// Before the first collection, it returns the size of the whole heap.
func (b *Budget) LiveHeap() int64 { return b.liveHeapBytes.Load() }

// WatchHeap samples the live heap periodically to update NearLimit and LiveHeap. It returns nil when ctx
// is done.
func (b *Budget) WatchHeap(ctx context.Context) error {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/cycles/total:gc-cycles"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/stacks:bytes"},
	}
	var lastCycles uint64
	lastGCAt := time.Now()

	for {
		metrics.Read(samples)
		live := samples[0].Value.Uint64()
		cycles := samples[1].Value.Uint64()
		objects := samples[2].Value.Uint64()
		stacks := samples[3].Value.Uint64()

		if live == 0 { // no garbage collection yet; on an idle node, the first may be minutes away
			live = objects
		}
		b.observeHeap(int64(live + stacks)) // goroutine stacks are much of a connection's memory

		if cycles != lastCycles {
			lastCycles = cycles
			lastGCAt = time.Now()
		} else if b.heapNearLimit.Load() && time.Since(lastGCAt) > forceGCAfter {
			// Force a garbage collection. The live heap is measured only during a collection, and
			// an idle node rarely collects. The budget would otherwise stay full after the memory
			// is no longer in use.
			runtime.GC()
		}

		interval := heapCheckInterval
		if b.LiveHeap() < b.HeapLimit()/8 {
			interval = smallHeapCheckInterval
		}
		if !ctxutil.Tick(ctx, interval) {
			return nil
		}
	}
}

// observeHeap records the size of the live heap and updates the result of NearLimit. It becomes true
// when the live heap exceeds 80% of HeapLimit. It becomes false again when the live heap drops
// below 75%.
func (b *Budget) observeHeap(live int64) {
	b.liveHeapBytes.Store(live)
	switch {
	case live > b.HeapLimit()/5*4:
		b.heapNearLimit.Store(true)
	case live < b.HeapLimit()/4*3:
		b.heapNearLimit.Store(false)
	}
}

// RegisterMetrics registers the metrics of the budget with r.
func (b *Budget) RegisterMetrics(r prometheus.Registerer) {
	metric.GaugeFunc(r, "orrery_memory_limit_bytes", "Memory limit of this process.", func() float64 { return float64(b.limitBytes) })
	metric.GaugeFunc(r, "orrery_memory_full", "1 while new jobs are rejected because the live heap is near the memory limit, otherwise 0.",
		func() float64 {
			if b.NearLimit() {
				return 1
			}
			return 0
		})
	metric.GaugeFunc(r, "orrery_memory_in_flight_bytes",
		"Memory used by large requests, responses and calls. Large requests are rejected above an eighth of the memory limit.",
		func() float64 { return float64(b.InFlight.Used()) })
}

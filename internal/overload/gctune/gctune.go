package gctune

import (
	"context"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// These constants control how far the heap may grow between garbage collections.
//
// By default, Go lets the heap grow to twice its live size. With that default, the collector uses a
// quarter of the CPU under full load. To collect less often, a small heap may instead grow to five
// times its live size.
//
// As the live heap grows, the growth factor is reduced to keep the heap below a target size. The
// target is targetHeapBytes or half of the heap budget, whichever is smaller. The factor never
// falls below Go's default of two.
const (
	// MaxGCPercent is the GOGC for a small heap.
	MaxGCPercent    = 400
	minGCPercent    = 100
	targetHeapBytes = 240 << 20
	gcTuneInterval  = 500 * time.Millisecond
)

// bufferWindowBytes is how much the process allocates between two decisions of a bufferDetector.
const bufferWindowBytes = 8 << 20

// bufferDetector detects whether large buffers account for most of the recently allocated bytes. A
// buffer is large if it exceeds the runtime's size classes, which end at 32 KiB.
//
// Such a node, for example during an artifact upload, collects more often. Buffers contain no pointers,
// so they are cheap to collect, and with MaxGCPercent they would add five times their size to the heap.
type bufferDetector struct {
	totalBytes, smallBytes float64 // allocated as of the last decision
	mostlyBuffers          bool
}

// maxGCPercent returns the highest GOGC value that suits the recent allocations. Its arguments
// describe all allocations since the process started: their total size, and their number by size.
func (d *bufferDetector) maxGCPercent(allocated uint64, bySize *metrics.Float64Histogram) int {
	if total := float64(allocated); total-d.totalBytes >= bufferWindowBytes {
		small := smallObjectBytes(bySize)
		*d = bufferDetector{
			totalBytes:    total,
			smallBytes:    small,
			mostlyBuffers: small-d.smallBytes < (total-d.totalBytes)/3,
		}
	}

	if d.mostlyBuffers {
		return minGCPercent
	}
	return MaxGCPercent
}

// smallObjectBytes returns the total size of the allocations that fit a size class. The histogram has one
// bucket for each class, and a last bucket for everything larger.
func smallObjectBytes(bySize *metrics.Float64Histogram) (total float64) {
	for i, count := range bySize.Counts[:len(bySize.Counts)-1] {
		classBytes := bySize.Buckets[i+1] - 1 // the upper bound is exclusive
		total += float64(count) * classBytes
	}
	return total
}

// Start sets the Go memory limit from b. It also adjusts GOGC in the background until ctx is
// cancelled. If GOMEMLIMIT or GOGC is set in the environment, Start leaves that setting alone.
func Start(ctx context.Context, b *memory.Budget) {
	budget.ResizeSemaphoresForHeap(b.HeapLimit())
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(b.HeapLimit())
	}
	if os.Getenv("GOGC") == "" {
		go tuneGC(ctx, float64(min(targetHeapBytes, b.HeapLimit()/2)))
	}
}

// gcPercentForLiveHeap returns the GOGC value that lets the heap grow to about targetBytes before
// the next collection. Its first argument is the number of bytes that were live after the last
// collection. The result is clamped between minGCPercent and MaxGCPercent.
func gcPercentForLiveHeap(live uint64, targetBytes float64) int {
	if live == 0 {
		return MaxGCPercent
	}
	headroomPercent := (targetBytes - math.Min(float64(live), targetBytes)) / float64(live) * 100
	return int(math.Min(MaxGCPercent, math.Max(minGCPercent, headroomPercent)))
}

// These constants control when an idle process returns memory to the operating system after a burst
// of work. An interval counts as idle if the process allocated less than
// maxAllocBytesPerIdleInterval during the interval.
//
// The required idle time depends on how much the process has allocated since it last released
// memory:
//   - More than allocBytesForQuickRelease: memory is released after one idle interval.
//   - More than allocBytesForDelayedRelease: memory is released after intervalsBeforeDelayedRelease
//     idle intervals in a row.
//   - Any smaller amount: memory is not released.
const (
	allocBytesForQuickRelease     = 512 << 20
	allocBytesForDelayedRelease   = 64 << 20
	maxAllocBytesPerIdleInterval  = 8 << 20
	intervalsBeforeDelayedRelease = 6
)

// shouldReleaseMemory reports whether to return memory to the operating system. It decides from the
// number of bytes allocated since the last release, and the number of consecutive idle intervals.
func shouldReleaseMemory(allocated uint64, idleIntervals int) bool {
	if idleIntervals > 0 && allocated > allocBytesForQuickRelease {
		return true
	}
	return idleIntervals >= intervalsBeforeDelayedRelease && allocated > allocBytesForDelayedRelease
}

// tuneGC periodically adjusts GOGC to the size of the live heap and releases memory when the
// process is idle. It runs until ctx is done.
func tuneGC(ctx context.Context, targetBytes float64) {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/gc/heap/allocs-by-size:bytes"},
	}
	var buffers bufferDetector
	var allocatedAtRelease, allocatedAtLastTick uint64
	var currentPercent, idleIntervals int

	for {
		metrics.Read(samples)
		live := samples[0].Value.Uint64()
		allocated := samples[1].Value.Uint64()
		bySize := samples[2].Value.Float64Histogram()

		// Update GOGC only if the value has changed by more than 5%, because SetGCPercent briefly
		// pauses all goroutines.
		percent := min(gcPercentForLiveHeap(live, targetBytes), buffers.maxGCPercent(allocated, bySize))
		tolerance := currentPercent / 20
		if percent > currentPercent+tolerance || percent < currentPercent-tolerance {
			debug.SetGCPercent(percent)
			currentPercent = percent
		}

		idleIntervals++
		if allocated-allocatedAtLastTick >= maxAllocBytesPerIdleInterval {
			idleIntervals = 0
		}
		if shouldReleaseMemory(allocated-allocatedAtRelease, idleIntervals) {
			debug.FreeOSMemory()
			allocatedAtRelease = allocated
		}
		allocatedAtLastTick = allocated

		if !ctxutil.Tick(ctx, gcTuneInterval) {
			return
		}
	}
}

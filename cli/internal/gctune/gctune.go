package gctune

import (
	"context"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/memory"
)

// How much a node's heap may grow before it is collected: to five times what is live
// while that is little, because at full speed the collector would take a quarter of the
// processor otherwise; less as more is live, so that it stays below targetHeapBytes, or half of
// what the heap may have; but always
// to twice what is live, as Go does by itself.
const (
	MaxGCPercent    = 400
	minGCPercent    = 100
	targetHeapBytes = 240 << 20 // bytes
	gcTuneInterval  = 500 * time.Millisecond
)

// Start tells the collector how much the heap may have, and how much it may grow
// before it is collected, until ctx ends: what GOMEMLIMIT and GOGC say goes before.
func Start(ctx context.Context, b *memory.Budget) {
	budget.SizeSemaphores(b.HeapLimit())
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(b.HeapLimit())
	}
	if os.Getenv("GOGC") == "" {
		go tuneGC(ctx, float64(min(targetHeapBytes, b.HeapLimit()/2)))
	}
}

// gcPercent is the GOGC for a heap of which so many bytes were live after the last
// collection, and which is not to grow far beyond aim.
func gcPercent(live uint64, aim float64) int {
	if live == 0 {
		return MaxGCPercent
	}
	room := (aim - math.Min(float64(live), aim)) / float64(live) * 100
	return int(math.Min(MaxGCPercent, math.Max(minGCPercent, room)))
}

// After much work a quiet process gives its memory back: when it has allocated much since the
// last time, and hardly anything in the last interval. What is left of the work after that is
// less, and given back when it has been quiet for longer.
const (
	largeAllocBytes    = 512 << 20
	moderateAllocBytes = 64 << 20
	idleAllocBytes     = 8 << 20
	longIdleIntervals  = 6 // intervals
)

// shouldReleaseMemory reports whether memory is to be given back, after so much was allocated since the
// last time and so many quiet intervals.
func shouldReleaseMemory(allocated uint64, quiet int) bool {
	return quiet > 0 && allocated > largeAllocBytes || quiet >= longIdleIntervals && allocated > moderateAllocBytes
}

// tuneGC sets GOGC by what is live, until ctx ends.
func tuneGC(ctx context.Context, aim float64) {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
	var freed, before uint64 // what was allocated up to then
	tick := time.NewTicker(gcTuneInterval)
	defer tick.Stop()
	last, quiet := 0, 0
	for {
		metrics.Read(sample)
		// Setting it stops the program for a moment, so small changes are left out.
		if p := gcPercent(sample[0].Value.Uint64(), aim); p > last+last/20 || p < last-last/20 {
			debug.SetGCPercent(p)
			last = p
		}
		allocated := sample[1].Value.Uint64()
		if quiet++; allocated-before >= idleAllocBytes {
			quiet = 0
		}
		if shouldReleaseMemory(allocated-freed, quiet) {
			debug.FreeOSMemory()
			freed = allocated
		}
		before = allocated
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

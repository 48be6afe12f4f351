package memory

import (
	"runtime"
	"runtime/metrics"
)

const (
	// smallHeapBytes is the size below which CollectSmallHeap considers the live heap small.
	// Garbage collection of such a heap takes only milliseconds.
	smallHeapBytes = 48 << 20
	// minGarbageBytes is the smallest amount of garbage that justifies running the garbage
	// collector.
	minGarbageBytes = 2 << 20
)

// CollectSmallHeap runs the garbage collector if the heap is small and has accumulated garbage.
// Call it between the steps of a one-time task that allocates much more than it retains.
//
// A node normally lets a small heap grow to five times its live size before collecting. Without
// these calls, the task's garbage would multiply the node's resident memory.
func CollectSmallHeap() {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(samples)

	live, used := samples[0].Value.Uint64(), samples[1].Value.Uint64()
	hasGarbage := used > live+max(minGarbageBytes, live/4)
	if live < smallHeapBytes && hasGarbage {
		runtime.GC()
	}
}

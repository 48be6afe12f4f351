package gctune

import (
	"runtime/metrics"
	"testing"
)

func TestGCPercent(t *testing.T) {
	for _, tt := range []struct {
		name string
		live uint64
		want int
	}{
		{"before the first collection", 0, MaxGCPercent},
		{"an idle node", 8 << 20, MaxGCPercent},
		{"a busy node stays below the target", targetHeapBytes / 4, 300},
		{"live heap is half of the target", targetHeapBytes / 2, minGCPercent},
		{"live heap exceeds the target", 3 * targetHeapBytes, minGCPercent},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := gcPercentForLiveHeap(tt.live, targetHeapBytes); got != tt.want {
				t.Errorf("got %d, want %d", got, tt.want)
			}
		})
	}
}

var allocationSink []byte

func TestBufferDetector(t *testing.T) {
	var d bufferDetector
	for _, step := range []struct {
		name        string
		count, size int
		want        int
	}{
		{"many small objects", 100_000, 200, MaxGCPercent},
		{"an upload", 80, 256 << 10, minGCPercent},
		{"a pause in the upload", 100, 200, minGCPercent},
		{"small objects again", 100_000, 200, MaxGCPercent},
	} {
		for range step.count {
			allocationSink = make([]byte, step.size)
		}
		sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/allocs-by-size:bytes"}}
		metrics.Read(sample)
		if got := d.maxGCPercent(sample[0].Value.Uint64(), sample[1].Value.Float64Histogram()); got != step.want {
			t.Errorf("%s: got %d, want %d", step.name, got, step.want)
		}
	}
}

func TestShouldReleaseMemory(t *testing.T) {
	for _, tt := range []struct {
		name      string
		allocated uint64
		quiet     int
		want      bool
	}{
		{"still busy", 4 * allocBytesForQuickRelease, 0, false},
		{"briefly idle after a large burst", allocBytesForQuickRelease + 1, 1, true},
		{"briefly idle after a small burst", allocBytesForQuickRelease, 1, false},
		{"long idle after a small burst", allocBytesForQuickRelease, intervalsBeforeDelayedRelease, true},
		{"an idle node", allocBytesForDelayedRelease, 1000, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := shouldReleaseMemory(tt.allocated, tt.quiet); got != tt.want {
				t.Errorf("shouldReleaseMemory() = %t, want the opposite", got)
			}
		})
	}
}

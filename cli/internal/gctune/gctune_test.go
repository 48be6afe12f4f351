package gctune

import "testing"

func TestGCPercent(t *testing.T) {
	for _, tt := range []struct {
		name string
		live uint64
		want int
	}{
		{"nothing is known yet", 0, MaxGCPercent},
		{"an idle node", 8 << 20, MaxGCPercent},
		{"a busy node stays below the aim", targetHeapBytes / 4, 300},
		{"half of the aim", targetHeapBytes / 2, minGCPercent},
		{"more than the aim", 3 * targetHeapBytes, minGCPercent},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := gcPercentForLiveHeap(tt.live, targetHeapBytes); got != tt.want {
				t.Errorf("got %d, want %d", got, tt.want)
			}
		})
	}
}

func TestShouldReleaseMemory(t *testing.T) {
	for _, tt := range []struct {
		name      string
		allocated uint64
		quiet     int
		want      bool
	}{
		{"in the middle of work", 4 * allocBytesForQuickRelease, 0, false},
		{"after much work", allocBytesForQuickRelease + 1, 1, true},
		{"after little work", allocBytesForQuickRelease, 1, false},
		{"after little work, long ago", allocBytesForQuickRelease, intervalsBeforeDelayedRelease, true},
		{"an idle node", allocBytesForDelayedRelease, 1000, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := shouldReleaseMemory(tt.allocated, tt.quiet); got != tt.want {
				t.Errorf("got %t", got)
			}
		})
	}
}

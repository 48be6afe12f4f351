package record

import (
	"math/bits"
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// A Histogram has one bin for each duration below 16 ms, and then eight bins for each power of two.
// A bin's width is therefore at most 12.5% of its values. Only integers are used, so that every
// processor computes the same bytes.
const (
	binsPerDoubling = 8
	binIndexBits    = 8
	binIndexMask    = 1<<binIndexBits - 1
	// maxStoredBins keeps a row below about 1,000 bytes, above which SQLite adds a whole overflow page.
	maxStoredBins = 64
	// maxSample, about 199 days, is the end of the last bin.
	maxSample job.Duration = 1<<34 - 1
)

func binOf(d job.Duration) int64 {
	shift := max(bits.Len64(uint64(d/binsPerDoubling))-1, 0)
	return int64(shift)*binsPerDoubling + int64(d>>shift)
}

// binRange returns the smallest and the largest duration in a bin.
func binRange(index int64) (low, high job.Duration) {
	shift := max(index/binsPerDoubling-1, 0)
	low = job.Duration(index-shift*binsPerDoubling) << shift
	return low, low + 1<<shift - 1
}

// Add records a sample. A negative duration counts as zero.
func (h *Histogram) Add(d job.Duration) {
	d = min(max(d, 0), maxSample)
	h.addTotals(1, d, d, d)
	h.addToBin(0, 1<<binIndexBits|binOf(d)) // an element with a count of one
}

// Merge adds the samples of other to h.
func (h *Histogram) Merge(other *Histogram) {
	if other.Count == 0 {
		return
	}
	h.addTotals(other.Count, other.Sum, other.Min, other.Max)
	if len(h.Bins) == 0 {
		h.Bins = slices.Clone(other.Bins)
		return
	}

	position := 0
	for _, bin := range other.Bins {
		position = h.addToBin(position, bin)
	}
}

func (h *Histogram) addTotals(count int64, sum, low, high job.Duration) {
	if h.Count == 0 || low < h.Min {
		h.Min = low
	}
	h.Count += count
	h.Sum += sum
	h.Max = max(h.Max, high)
}

// addToBin merges an element into Bins, at or after position i, and returns its position.
func (h *Histogram) addToBin(i int, bin int64) int {
	index := bin & binIndexMask
	for i < len(h.Bins) && h.Bins[i]&binIndexMask < index {
		i++
	}
	if i < len(h.Bins) && h.Bins[i]&binIndexMask == index {
		h.Bins[i] += bin - index // adds only the count
	} else {
		h.Bins = slices.Insert(h.Bins, i, bin)
	}
	return i
}

// compact reduces h to maxStoredBins, and reports whether it had more. Starting with the shortest
// durations, it combines the bins of each pair and then, if necessary, of each group of four.
func (h *Histogram) compact() bool {
	before := len(h.Bins)
	for shift := 1; len(h.Bins) > maxStoredBins; shift++ {
		for i := 1; i < len(h.Bins) && len(h.Bins) > maxStoredBins; i++ {
			a, b := h.Bins[i-1], h.Bins[i]
			inSameGroup := (a&binIndexMask)>>shift == (b&binIndexMask)>>shift
			if inSameGroup {
				h.Bins[i-1] = max(a, b) + min(a, b)&^binIndexMask // the fuller bin receives the samples
				h.Bins = slices.Delete(h.Bins, i, i+1)
			}
		}
	}
	return len(h.Bins) < before
}

// Percentile estimates the smallest sample that at least the given percentage of samples do not
// exceed. It assumes that the samples in a bin are evenly spaced.
func (h *Histogram) Percentile(percent int64) job.Duration {
	rank := (h.Count*percent + 99) / 100
	switch {
	case rank >= h.Count:
		return h.Max
	case rank <= 1:
		return h.Min
	}

	for _, bin := range h.Bins {
		count := bin >> binIndexBits
		if rank <= count {
			low, high := binRange(bin & binIndexMask)
			low = max(low, h.Min)
			high = min(high, h.Max)
			return low + (high-low+1)*job.Duration(2*rank-1)/job.Duration(2*count)
		}
		rank -= count
	}
	return h.Max
}

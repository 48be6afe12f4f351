package record

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestBinsCoverAllDurations(t *testing.T) {
	var next job.Duration
	for index := range int64(binIndexMask + 1) {
		low, high := binRange(index)
		if low != next || binOf(low) != index || binOf(high) != index {
			t.Fatalf("bin %d covers %d to %d, which map to bins %d and %d; want it to start at %d", index, low, high, binOf(low), binOf(high), next)
		}
		next = high + 1
	}
	if next != maxSample+1 {
		t.Errorf("the bins end at %d, want %d", next-1, maxSample)
	}
}

func TestPercentilesOfMergedHistograms(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		var whole, merged Histogram
		var parts [3]Histogram
		samples, scale := make([]job.Duration, 1+rnd.IntN(500)), float64(int(1)<<rnd.IntN(28))
		for i := range samples {
			samples[i] = job.Duration(rnd.ExpFloat64() * scale)
			whole.Add(samples[i])
			parts[rnd.IntN(len(parts))].Add(samples[i])
		}
		for i := range parts {
			merged.Merge(&parts[i])
		}
		if !reflect.DeepEqual(whole, merged) {
			t.Fatalf("the merged histogram is %+v, want %+v", merged, whole)
		}
		slices.Sort(samples)
		for _, percent := range []int{50, 95, 99} {
			got, want := merged.Percentile(int64(percent)), samples[(len(samples)*percent+99)/100-1]
			if max(got-want, want-got) > want/8 {
				t.Errorf("p%d of %d samples is %d, want within 12.5%% of %d", percent, len(samples), got, want)
			}
		}
	}
}

func TestCompactKeepsPercentilesClose(t *testing.T) {
	for _, tt := range []struct{ bins, errorPercent int64 }{{64, 0}, {128, 25}, {256, 50}} {
		var exact, h Histogram
		for index := range tt.bins {
			low, _ := binRange(index)
			exact.Add(low)
			h.Add(low)
		}
		if h.compact() != (tt.bins > maxStoredBins) || len(h.Bins) != maxStoredBins {
			t.Errorf("%d bins became %d", tt.bins, len(h.Bins))
		}
		for _, p := range []int64{50, 95, 99} {
			if got, want := int64(h.Percentile(p)), int64(exact.Percentile(p)); max(got-want, want-got) > want*tt.errorPercent/100 {
				t.Errorf("%d bins: p%d is %d, want about %d", tt.bins, p, got, want)
			}
		}
	}
}

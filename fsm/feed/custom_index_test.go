package feed

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

func TestSkippingMissesNoCustomEvent(t *testing.T) {
	t.Parallel()
	const entries = 2000
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		opened := random.Uint64N(entries)
		r := &eventRing{maxBytes: 1}
		r.reset(opened)
		var custom []uint64
		events := make([]model.Event, entries+1)
		for index := uint64(1); index <= entries; index++ {
			events[index] = model.Event{ID: job.EventID{Index: index}, Type: job.JobCompleted}
			if random.IntN(50) == 0 {
				events[index].Type = "app.paid"
				custom = append(custom, index)
			}
			if index > opened {
				r.add(NewEntry(index, 1, events[index:index+1], 0), index)
			}
		}

		// scan reads the evicted entries in a range, a few at a time, and returns how many it has read.
		scan := func(after, through uint64) int {
			var read []uint64
			for cursor := LastEventIDOfEntry(after); cursor.Index < through; {
				last := r.evictedCustom.Load().skip(&cursor, through)
				last = min(last, cursor.Index+30)
				for index := cursor.Index + 1; index <= last; index++ {
					read = append(read, index)
				}
				r.evictedCustom.Load().record(cursor.Index, last, events[cursor.Index+1:last+1])
				cursor = LastEventIDOfEntry(last)
			}

			isMissed := func(index uint64) bool { return index > after && index <= through && !slices.Contains(read, index) }
			if slices.ContainsFunc(custom, isMissed) {
				t.Fatalf("seed %d: read %v for the custom entries %v, in (%d, %d]", seed, read, custom, after, through)
			}
			return len(read)
		}
		for range 5 {
			after := random.Uint64N(r.evictedThroughIndex)
			scan(after, min(after+300, r.evictedThroughIndex))
		}
		scan(0, r.evictedThroughIndex)
		if n := scan(0, r.evictedThroughIndex); n > entries/20 {
			t.Fatalf("seed %d: a repeated scan read %d entries for %d custom events", seed, n, len(custom))
		}
	}
}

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
		opened := random.Uint64N(100)
		r := &eventRing{maxBytes: 1}
		r.reset(opened)
		var custom []uint64
		for index := opened + 1; index <= entries; index++ {
			event := model.Event{ID: job.EventID{Index: index}, Type: job.JobCompleted}
			if random.IntN(50) == 0 {
				event.Type = "app.paid"
				custom = append(custom, index)
			}
			r.add(NewEntry(index, 1, []model.Event{event}, 0), index)
		}

		var read []uint64
		for cursor := (job.EventID{}); cursor.Less(lastEventIDOfEntry(r.evictedThroughIndex)); {
			last := r.skipToCustomEvents(&cursor, r.evictedThroughIndex)
			for index := cursor.Index + 1; index <= last; index++ {
				read = append(read, index)
			}
			cursor = lastEventIDOfEntry(last)
		}

		isMissed := func(index uint64) bool { return index <= r.evictedThroughIndex && !slices.Contains(read, index) }
		if slices.ContainsFunc(custom, isMissed) || opened > 0 && isMissed(opened) || len(read) > entries/5 {
			t.Fatalf("seed %d: read %v for the custom entries %v after %d", seed, read, custom, opened)
		}
	}
}

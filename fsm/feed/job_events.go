package feed

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

// JobEvents returns the retained events of a job, oldest first.
func (f *Feed) JobEvents(ctx context.Context, j *model.Job) ([]model.Event, error) {
	var events []model.Event
	collect := func(entry *Entry) {
		for _, e := range entry.events {
			if e.Job == j.ID {
				e.Row = nil
				events = append(events, e)
			}
		}
	}

	indexes := slices.Compact(slices.Clone(j.EventIndexes))
	for _, index := range indexes {
		if index <= f.trimmedThroughIndex.Load() {
			continue
		}

		if entry := f.ring.entryAt(index); entry != nil {
			collect(entry)
			continue
		}
		err := f.eachStoredFeedEntry(ctx, index, index, func(entry *Entry) bool {
			collect(entry)
			return true
		})
		if err != nil {
			return nil, fmt.Errorf("read events of job %d: %w", j.ID, err)
		}
	}
	return wording.Each(events, wording.Event), nil
}

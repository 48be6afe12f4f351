package feed

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

// maxSkippedBytes limits how much of the stored feed one call of SkipToJobs reads.
const maxSkippedBytes = 1 << 20

// SkipToJobs moves the cursor past stored entries that have no event about any of the jobs. It may stop
// early, and does nothing without IDs. A job's EventIndexes cannot replace the search: they omit old changes
// and events that change nothing, and are deleted with the job.
func (s *Subscription) SkipToJobs(ctx context.Context, ids []job.ID) {
	if len(ids) == 0 || s.feed.ring.entryAt(s.cursor.Index) != nil {
		return
	}

	cursor, size := s.cursor, 0
	args := []any{int64(cursor.Index), int64(math.MaxInt64)}
	err := s.feed.liveStore.QueryRows(ctx, sqlReadFeed, args, func(r database.RowScanner) (bool, error) {
		var index int64
		doc, err := r.ScanDoc(&index)
		if err != nil || mayMentionJobs(doc, ids) {
			return false, err
		}
		cursor = LastEventIDOfEntry(uint64(index))
		size += len(doc)
		return size < maxSkippedBytes, nil
	})

	// After an error or a trim, the cursor stays, so that the next read reports the problem.
	if err == nil && !s.isBehindTrim(s.feed.TrimmedIndex()) {
		s.cursor = cursor
	}
}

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

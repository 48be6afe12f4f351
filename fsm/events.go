package fsm

import (
	"context"
	"math"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// JobEvents returns a job's retained events, oldest first.
func (m *Machine) JobEvents(ctx context.Context, id job.ID) ([]model.Event, error) {
	j, err := m.Job(ctx, id)
	if err != nil {
		return nil, err
	}
	return m.feed.JobEvents(ctx, j)
}

// maxFeedGrowthForTriggers is how many times its configured size the event feed may reach while it
// keeps unprocessed events. Trimming normally keeps the events that workflow triggers or wait steps
// have not processed yet. At this size, it deletes those events too.
const maxFeedGrowthForTriggers = 4

// FeedTrimIndex reports whether the stored event feed needs trimming. If so, the leader should
// delete the events up to the returned log index.
//
// Events are normally kept until workflow triggers, alerts and wait steps have processed them.
// waitCursor is the last log index that the wait steps have processed. If the feed grows to
// maxFeedGrowthForTriggers times its size limit, unprocessed events are trimmed too.
func (m *Machine) FeedTrimIndex(waitCursor uint64) (through uint64, ok bool) {
	trimPoint := func(limit int64) uint64 {
		index, err := m.feed.TrimIndexForSize(limit)
		if err != nil {
			m.log.Error("failed to read the size of the event feed", obs.Err(err))
		}
		return index
	}

	limit := m.Settings().EffectiveSettings().EventFeedBytes
	through = trimPoint(limit)
	if processed := min(m.MinTriggerCursor(), m.minAlertCursor(), waitCursor); processed < through {
		through = max(processed, trimPoint(maxFeedGrowthForTriggers*limit))
	}
	return through, through > m.feed.TrimmedIndex()
}

// MinTriggerCursor returns how far the slowest workflow's triggers have read the event feed, as a
// log index. If no workflow has triggers, it returns math.MaxUint64.
func (m *Machine) MinTriggerCursor() uint64 {
	cursor := uint64(math.MaxUint64)
	m.memory().Workflows.Each(func(_ model.Key, w *model.Workflow) {
		if w.HasTriggers {
			cursor = min(cursor, w.TriggerCursor)
		}
	})
	return cursor
}

// minAlertCursor is like MinTriggerCursor, for the alerts that watch events.
func (m *Machine) minAlertCursor() uint64 {
	cursor := uint64(math.MaxUint64)
	for _, a := range m.Alerts() {
		if a.WatchesEvents() {
			cursor = min(cursor, a.State.Cursor)
		}
	}
	return cursor
}

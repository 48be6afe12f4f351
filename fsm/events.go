package fsm

import (
	"context"
	"math"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/obs"
)

// JobEvents returns a job's retained events, oldest first.
func (m *Machine) JobEvents(ctx context.Context, id job.ID) ([]model.Event, error) {
	j, err := m.Job(ctx, id)
	if err != nil {
		return nil, err
	}
	return m.feed.JobEvents(ctx, j)
}

// maxFeedGrowthForTriggers limits how far the feed may grow beyond its configured size. Trimming
// normally spares events that workflow triggers or wait steps have not processed yet. Once the feed
// is this many times its configured size, those events are trimmed too.
const maxFeedGrowthForTriggers = 4

// FeedTrimIndex reports whether the stored event feed needs trimming. If so, the leader should
// delete the events up to the returned log index.
//
// Workflow triggers and wait steps both read the feed. waitCursor is the last log index that the
// wait steps have processed. Unprocessed events are kept until the feed reaches
// maxFeedGrowthForTriggers times its size limit.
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
	if seen := min(m.MinTriggerCursor(), waitCursor); seen < through {
		through = max(seen, trimPoint(maxFeedGrowthForTriggers*limit))
	}
	return through, through > m.feed.TrimmedIndex()
}

// MinTriggerCursor returns how far the slowest workflow's triggers have read the event feed, as a
// log index. If no workflow has triggers, it returns math.MaxUint64.
func (m *Machine) MinTriggerCursor() uint64 {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()
	seen := uint64(math.MaxUint64)
	m.liveStore.Tables.Workflows.Each(func(_ model.Key, w *model.Workflow) {
		if w.HasTriggers {
			seen = min(seen, w.TriggerCursor)
		}
	})
	return seen
}

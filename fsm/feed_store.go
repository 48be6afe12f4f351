package fsm

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
)

const (
	sqlReadFeed = "SELECT idx, doc FROM feed WHERE idx >= ? AND idx <= ? ORDER BY idx"
	sqlFeedSize = "SELECT idx, length(doc) FROM feed ORDER BY idx LIMIT 10000"
	sqlFeedHas  = "SELECT idx FROM feed WHERE idx <= ? LIMIT 1"
	sqlFeedSum  = "SELECT coalesce(sum(length(doc)), 0) FROM feed WHERE idx <= ?"
)

// storedEvents reads events after the cursor and up to entry last from SQLite:
// whole entries, up to most.
func (m *Machine) storedEvents(ctx context.Context, cursor job.EventID, last uint64, most int) ([]job.Event, error) {
	var events []job.Event
	err := m.batches(ctx, cursor.Index, last, func(x *batch) bool {
		events = append(events, following(x, cursor)...)
		return len(events) < most
	})
	return events, err
}

// storesEventsThrough reports whether SQLite has events of an entry up to index.
func (m *Machine) storesEventsThrough(ctx context.Context, index uint64) (found bool, err error) {
	err = m.list(ctx, sqlFeedHas, []any{int64(index)}, func(row) (bool, error) { //nolint:gosec // a log index
		found = true
		return false, nil
	})
	return found, err
}

// batches reads the stored batches of a range of entries, until f returns false.
func (m *Machine) batches(ctx context.Context, first, last uint64, f func(*batch) bool) error {
	return m.list(ctx, sqlReadFeed, []any{int64(first), int64(min(last, 1<<63-1))}, func(r row) (bool, error) { //nolint:gosec // log indexes
		var index int64
		doc, err := r.scanDoc(&index)
		if err != nil {
			return false, err
		}
		x, err := decodeBatch(uint64(index), doc) //nolint:gosec // a log index
		if err != nil {
			return false, err
		}
		return f(x), nil
	})
}

// JobEvents returns what is kept of a job's events, oldest first.
func (m *Machine) JobEvents(ctx context.Context, id job.ID) ([]job.Event, error) {
	j, err := m.Job(ctx, id)
	if err != nil {
		return nil, err
	}
	var events []job.Event
	pick := func(x *batch) {
		for _, e := range x.events {
			if e.Job == id {
				e.Row = nil
				events = append(events, e)
			}
		}
	}
	trail := slices.Compact(slices.Clone(j.EventIndexes))
	for _, index := range trail {
		if index <= m.trimmed.Load() {
			continue
		}
		if x := m.ring.at(index); x != nil {
			pick(x)
			continue
		}
		err := m.batches(ctx, index, index, func(x *batch) bool { pick(x); return true })
		if err != nil {
			return nil, fmt.Errorf("read events of job %d: %w", id, err)
		}
	}
	return events, nil
}

// triggerBacklogFactor is how many times its configured size the feed may reach while it keeps
// events that triggers or wait steps have not processed.
const triggerBacklogFactor = 4

// FeedToTrim tells the leader that the stored feed is over its bound, and up to
// which entry it should be dropped (TrimFeed). Events that triggers have not processed, and
// those after the log index waitsIndex, are kept within triggerBacklogFactor.
func (m *Machine) FeedToTrim(waitsSeen uint64) (through uint64, ok bool) {
	limit := m.Settings().Settings().FeedSize
	through = m.feedCut(limit)
	if seen := min(m.TriggersSeen(), waitsSeen); seen < through {
		through = max(seen, m.feedCut(triggerBacklogFactor*limit))
	}
	return through, through > m.trimmed.Load()
}

// feedCut returns the entry up to which events must be dropped to fit into limit bytes, or zero.
func (m *Machine) feedCut(limit int64) (through uint64) {
	over := m.feedSize.Load() - limit
	if over <= 0 {
		return 0
	}
	over += limit / 16 // so that it is not needed again at once
	err := m.list(context.Background(), sqlFeedSize, nil, func(r row) (bool, error) {
		var index, n int64
		if err := r.Scan(&index, &n); err != nil {
			return false, err
		}
		through = uint64(index) //nolint:gosec // a log index
		over -= n
		return over > 0, nil
	})
	if err != nil {
		m.log.Error("cannot read the size of the feed", obs.Err(err))
		return 0
	}
	// Restored events already count as trimmed. Only a later cut deletes them.
	return max(through, m.trimmed.Load()+1)
}

// TriggersSeen returns the log index up to which the triggers of all workflows have processed the
// feed, or math.MaxUint64 if no workflow has triggers.
func (m *Machine) TriggersSeen() uint64 {
	m.gate.RLock()
	defer m.gate.RUnlock()
	seen := uint64(math.MaxUint64)
	m.state.workflows.Each(func(_ job.Key, w *job.Workflow) {
		if w.HasTriggers {
			seen = min(seen, w.TriggerIndex)
		}
	})
	return seen
}

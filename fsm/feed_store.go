package fsm

import (
	"context"
	"database/sql/driver"
	"fmt"
	"math"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/obs"
)

const (
	sqlReadFeed = "SELECT idx, doc FROM feed WHERE idx >= ? AND idx <= ? ORDER BY idx"
	sqlFeedSize = "SELECT idx, length(doc) FROM feed ORDER BY idx LIMIT 10000"
	sqlFeedHas  = "SELECT idx FROM feed WHERE idx <= ? LIMIT 1"
	sqlPutFeed  = "INSERT INTO feed (idx, doc) VALUES (?, ?)"
	sqlTrimFeed = "DELETE FROM feed WHERE idx <= ?"
	sqlFeedSum  = "SELECT coalesce(sum(length(doc)), 0) FROM feed WHERE idx <= ?"
)

// storedEvents reads events after the cursor and up to entry last from SQLite:
// whole entries, up to most.
func (m *Machine) storedEvents(ctx context.Context, cursor job.EventID, last uint64, most int) ([]job.Event, error) {
	var events []job.Event
	err := m.eachStoredFeedEntry(ctx, cursor.Index, last, func(x *feedEntry) bool {
		events = append(events, eventsAfterCursor(x, cursor)...)
		return len(events) < most
	})
	return events, err
}

// storesEventsThrough reports whether SQLite has events of an entry up to index.
func (m *Machine) storesEventsThrough(ctx context.Context, index uint64) (found bool, err error) {
	err = m.queryRows(ctx, sqlFeedHas, []any{int64(index)}, func(database.Row) (bool, error) { //nolint:gosec // a log index
		found = true
		return false, nil
	})
	return found, err
}

// eachStoredFeedEntry reads the stored batches of a range of entries, until f returns false.
func (m *Machine) eachStoredFeedEntry(ctx context.Context, first, last uint64, f func(*feedEntry) bool) error {
	return m.queryRows(ctx, sqlReadFeed, []any{int64(first), int64(min(last, 1<<63-1))}, func(r database.Row) (bool, error) { //nolint:gosec // log indexes
		var index int64
		doc, err := r.ScanDoc(&index)
		if err != nil {
			return false, err
		}
		x, err := decodeFeedEntry(uint64(index), doc) //nolint:gosec // a log index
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
	pick := func(x *feedEntry) {
		for _, e := range x.events {
			if e.Job == id {
				e.Row = nil
				events = append(events, e)
			}
		}
	}
	trail := slices.Compact(slices.Clone(j.EventIndexes))
	for _, index := range trail {
		if index <= m.feedTrimmed.Load() {
			continue
		}
		if x := m.ring.entryAt(index); x != nil {
			pick(x)
			continue
		}
		err := m.eachStoredFeedEntry(ctx, index, index, func(x *feedEntry) bool { pick(x); return true })
		if err != nil {
			return nil, fmt.Errorf("read events of job %d: %w", id, err)
		}
	}
	return events, nil
}

// triggerBacklogFactor is how many times its configured size the feed may reach while it keeps
// events that triggers or wait steps have not processed.
const triggerBacklogFactor = 4

// FeedTrimIndex tells the leader that the stored feed is over its bound, and up to
// which entry it should be dropped (TrimFeed). Events that triggers have not processed, and
// those after the log index waitsIndex, are kept within triggerBacklogFactor.
func (m *Machine) FeedTrimIndex(waitsSeen uint64) (through uint64, ok bool) {
	limit := m.Settings().Settings().FeedSize
	through = m.feedTrimPoint(limit)
	if seen := min(m.TriggerCursor(), waitsSeen); seen < through {
		through = max(seen, m.feedTrimPoint(triggerBacklogFactor*limit))
	}
	return through, through > m.feedTrimmed.Load()
}

// feedTrimPoint returns the entry up to which events must be dropped to fit into limit bytes, or zero.
func (m *Machine) feedTrimPoint(limit int64) (through uint64) {
	over := m.feedSize.Load() - limit
	if over <= 0 {
		return 0
	}
	over += limit / 16 // so that it is not needed again at once
	err := m.queryRows(context.Background(), sqlFeedSize, nil, func(r database.Row) (bool, error) {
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
	return max(through, m.feedTrimmed.Load()+1)
}

// TriggerCursor returns the log index up to which the triggers of all workflows have processed the
// feed, or math.MaxUint64 if no workflow has triggers.
func (m *Machine) TriggerCursor() uint64 {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	seen := uint64(math.MaxUint64)
	m.state.tables.Workflows.Each(func(_ job.Key, w *job.Workflow) {
		if w.HasTriggers {
			seen = min(seen, w.TriggerIndex)
		}
	})
	return seen
}

// writeFeed stores entries and deletes the events up to the log index trimmed. It returns the new
// size of the stored feed. restoreIndex is the log index of the last restore or recovery.
func (m *Machine) writeFeed(tx *database.Tx, entries []*feedEntry, trimmed, restoreIndex uint64) (size int64, err error) {
	size = m.feedSize.Load()
	var doc []byte
	for _, x := range entries {
		doc = record.AppendChecksum(appendFeedEntry(doc[:0], x))
		size += int64(len(doc))
		if err := tx.Exec(sqlPutFeed, int64(x.index), doc); err != nil { //nolint:gosec // a log index
			return 0, err
		}
	}
	// A recovery hides the stored events but keeps them until the next trim: see SubscribeStored.
	if trimmed <= max(m.feedDeleted, restoreIndex) {
		return size, nil
	}
	through := int64(trimmed) //nolint:gosec // a log index
	err = tx.Query(sqlFeedSum, []int64{through}, func(row []driver.Value) error {
		n, _ := row[0].(int64)
		size -= n
		return nil
	})
	if err != nil {
		return 0, err
	}
	m.feedDeleted = trimmed
	return size, tx.Exec(sqlTrimFeed, through)
}

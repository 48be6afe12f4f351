package feed

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	// maxCustomIndexes limits a customIndex to 2 MiB.
	maxCustomIndexes = 1 << 18
	// maxCustomGap is the distance between two log entries up to which one query for both is cheaper than two.
	maxCustomGap = 4
)

// customIndex lists the log entries that have custom events, among those that have left the ring. A
// subscription to custom events can then skip the entries of jobs, which are usually far more numerous.
type customIndex struct {
	// coversAfter is the log index after which the list is complete.
	coversAfter uint64
	indexes     []uint64
}

func (c *customIndex) add(e *Entry) {
	if !slices.ContainsFunc(e.events, func(e model.Event) bool { return e.Row == nil && e.Type.IsCustom() }) {
		return
	}
	if len(c.indexes) == maxCustomIndexes {
		c.coversAfter = c.indexes[maxCustomIndexes/2-1]
		c.indexes = slices.Delete(c.indexes, 0, maxCustomIndexes/2)
	}
	c.indexes = append(c.indexes, e.logIndex)
}

// skipToCustomEvents advances a cursor over evicted entries without custom events. It returns the log index up
// to which the caller should then read from SQLite, which is at most evictedThrough.
func (r *eventRing) skipToCustomEvents(cursor *job.EventID, evictedThrough uint64) (last uint64) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	c := &r.evictedCustom
	if cursor.Less(lastEventIDOfEntry(c.coversAfter)) && c.coversAfter > 0 {
		return min(c.coversAfter, evictedThrough)
	}

	i, isInEntry := slices.BinarySearch(c.indexes, cursor.Index)
	if isInEntry && *cursor == lastEventIDOfEntry(cursor.Index) {
		i++
	}
	if i == len(c.indexes) || c.indexes[i] > evictedThrough {
		*cursor = lastEventIDOfEntry(evictedThrough)
		return evictedThrough
	}

	if c.indexes[i] > cursor.Index {
		*cursor = lastEventIDOfEntry(c.indexes[i] - 1)
	}
	end := min(i+maxEventsPerRead, len(c.indexes)-1)
	for i < end && c.indexes[i+1]-c.indexes[i] <= maxCustomGap {
		i++
	}
	return min(c.indexes[i], evictedThrough)
}

// hasOnlyCustom reports whether the set matches no built-in event type.
func (s eventTypeSet) hasOnlyCustom() bool {
	for t := range s {
		if !t.IsCustom() {
			return false
		}
	}
	return len(s) > 0
}

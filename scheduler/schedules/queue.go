package schedules

import (
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/cron"
	"github.com/orrery-io/orrery/scheduler/internal/minheap"
)

// scheduleEntry tracks when a schedule must be processed next. The schedule's definition is in its
// row.
type scheduleEntry struct {
	minheap.Position // the entry is outside the heap while it is being processed

	key model.Key
	// dueAt is a wall-clock time. Zero means immediately, and maxTime means never.
	dueAt job.Time
	// seq orders entries with the same dueAt.
	seq uint64
	// changedWhileDequeued is set if the schedule changed while the entry was out of the heap. The
	// requeue method then makes the entry due immediately.
	changedWhileDequeued bool
	deleted              bool
	// rejectedForDiskFull is set if a command in the schedule's latest batch was rejected for lack
	// of disk space.
	rejectedForDiskFull bool
	// readFailed is set if the schedule added no commands to its latest batch because of a failed read.
	readFailed bool

	// compiledRule is the cron rule compiled from revision ruleRev of the schedule. It is nil if
	// the rule has not been needed yet or is too large to cache.
	compiledRule *cron.Rule
	ruleRev      uint64
}

// maxTime is later than every time.
const maxTime = job.Time(1<<63 - 1)

// scheduleQueue orders the schedules by due time. It uses the wall clock instead of monotonic
// timers, because ticks are planned in wall-clock time.
type scheduleQueue struct {
	mu      sync.Mutex
	byKey   map[model.Key]*scheduleEntry
	heap    []*scheduleEntry
	lastSeq uint64
	wakeup  chan struct{} // capacity 1
}

func newScheduleQueue() scheduleQueue {
	return scheduleQueue{byKey: make(map[model.Key]*scheduleEntry), wakeup: make(chan struct{}, 1)}
}

// add adds a schedule at the start of a term. It reads the due time from the row, which is cheaper than
// compiling the cron rule.
func (q *scheduleQueue) add(row *model.Schedule) {
	e := &scheduleEntry{key: row.Key()}
	q.byKey[e.key] = e
	q.put(e, nextDueTime(row))
}

// put inserts or moves e, behind the entries with the same due time.
func (q *scheduleQueue) put(e *scheduleEntry, dueAt job.Time) {
	q.lastSeq++
	e.dueAt = dueAt
	e.seq = q.lastSeq
	minheap.Put(&q.heap, e, dueBefore)
}

func dueBefore(a, b *scheduleEntry) bool {
	if a.dueAt != b.dueAt {
		return a.dueAt < b.dueAt
	}
	return a.seq < b.seq
}

// nextDueTime returns when a schedule must be processed next, using only the fields of its row.
func nextDueTime(row *model.Schedule) job.Time {
	switch {
	case row.Paused && row.PausedUntil == 0:
		return maxTime
	case row.Paused:
		return row.PausedUntil
	case row.LastResumedAt > row.TickCursor && row.Next != 0 && row.Next <= row.LastResumedAt:
		return 0 // due now, so that the ticks that it skipped while paused are recorded
	case row.Next == 0:
		return maxTime
	default:
		return due.JitteredFireTime(row.Public(), row.Next)
	}
}

// markChanged makes a schedule due immediately, so that tickLoop reads its row again. Call it after
// the schedule is created, changed or deleted.
func (q *scheduleQueue) markChanged(key model.Key) {
	q.mu.Lock()
	defer q.mu.Unlock()

	e := q.byKey[key]
	switch {
	case e == nil:
		e = &scheduleEntry{key: key}
		q.byKey[key] = e
		q.put(e, 0)
	case !e.InHeap():
		e.changedWhileDequeued = true
	default:
		q.put(e, 0)
	}
	chanutil.Notify(q.wakeup)
}

// popDue returns the next due entry. If none is due, it returns nil and how long to wait.
func (q *scheduleQueue) popDue(now job.Time) (e *scheduleEntry, wait time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()

	if len(q.heap) == 0 || q.heap[0].dueAt == maxTime {
		return nil, maxTickLoopSleep
	}
	e = q.heap[0]
	if e.dueAt > now {
		return nil, e.dueAt.Sub(now).Duration()
	}
	minheap.Remove(&q.heap, e, dueBefore)
	return e, 0
}

// requeue returns entries to the queue after they were processed. An entry that is still due goes behind
// the other due entries, so that a schedule with many ticks to catch up on does not starve them.
func (q *scheduleQueue) requeue(entries []*scheduleEntry, now job.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()

	for _, entry := range entries {
		switch {
		case entry.changedWhileDequeued:
			q.put(entry, 0)
		case entry.deleted:
			delete(q.byKey, entry.key)
		case entry.rejectedForDiskFull:
			q.put(entry, now.Add(diskFullRetryDelay))
		case entry.readFailed:
			q.put(entry, now.Add(readRetryDelay))
		default:
			q.put(entry, max(entry.dueAt, now))
		}

		entry.changedWhileDequeued = false
		entry.deleted = false
		entry.rejectedForDiskFull = false
		entry.readFailed = false
	}
}

func (q *scheduleQueue) count() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.byKey)
}

package schedules

import (
	"container/heap"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/chanutil"
	"github.com/orrery-io/orrery/internal/cron"
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/model"
)

// scheduleEntry tracks when a schedule must be processed next. The schedule's definition is in its
// row.
type scheduleEntry struct {
	key model.Key
	// dueAt is a wall-clock time. Zero means immediately, and maxTime means never.
	dueAt job.Time
	// heapIndex is the entry's index in the heap, plus 1. It is zero while the entry is outside the
	// heap, either in a due list or being processed.
	heapIndex int
	// changedWhileDequeued is set if the schedule changed while the entry was out of the heap. The
	// requeue method then makes the entry due immediately.
	changedWhileDequeued bool
	deleted              bool
	// rejectedForDiskFull is set if a command in the schedule's latest batch was rejected for lack
	// of disk space.
	rejectedForDiskFull bool

	// compiledRule is the cron rule compiled from revision ruleRev of the schedule. It is nil if
	// the rule has not been needed yet or is too large to cache.
	compiledRule *cron.Rule
	ruleRev      uint64
}

// maxTime is later than every time, and maxDuration is longer than every duration.
const (
	maxTime     = job.Time(1<<63 - 1)
	maxDuration = time.Duration(1<<63 - 1)
)

// scheduleQueue orders the schedules by due time. It uses the wall clock instead of monotonic
// timers, because ticks are planned in wall-clock time.
type scheduleQueue struct {
	mu     sync.Mutex
	byKey  map[model.Key]*scheduleEntry
	heap   entryHeap
	wakeup chan struct{} // capacity 1

	// dueEntries holds the due entries in round-robin order. If an entry is still due after it is
	// processed, it goes to the end of the list. This way, a schedule with many ticks to catch up
	// on does not starve other schedules.
	dueEntries []*scheduleEntry
	// diskBlockedEntries holds the entries that are waiting for disk space. popDue ignores these
	// entries until diskRetryAt. After that time, it alternates between this list and dueEntries.
	// diskRetryAt moves later whenever a proposal is rejected for lack of disk space.
	diskBlockedEntries    []*scheduleEntry
	diskRetryAt           time.Time
	preferDiskBlockedNext bool
}

func newScheduleQueue() scheduleQueue {
	return scheduleQueue{byKey: make(map[model.Key]*scheduleEntry), wakeup: make(chan struct{}, 1)}
}

// wake signals a tickLoop to check for due schedules.
func (q *scheduleQueue) wake() {
	chanutil.Notify(q.wakeup)
}

// addUnsorted adds a schedule to the queue at the start of a term. The caller must call heapify
// afterward. addUnsorted reads the due time from the row, which is cheaper than compiling the cron
// rule.
func (q *scheduleQueue) addUnsorted(row *model.Schedule) {
	e := &scheduleEntry{key: row.Key(), dueAt: nextDueTime(row)}
	q.byKey[e.key] = e
	q.heap = append(q.heap, e)
	e.heapIndex = len(q.heap)
}

// heapify restores the heap order after calls to addUnsorted.
func (q *scheduleQueue) heapify() { heap.Init(&q.heap) }

// nextDueTime returns when a schedule must be processed next, using only the fields of its row.
func nextDueTime(row *model.Schedule) job.Time {
	switch {
	case row.Paused && row.PausedUntil == 0:
		return maxTime
	case row.Paused:
		return row.PausedUntil
	case row.Agent != "":
		return maxTime
	case row.LastResumedAt > row.TickCursor && row.Next != 0 && row.Next <= row.LastResumedAt:
		return 0
	case row.Next == 0:
		return maxTime
	default:
		return due.JitteredFireTime(row, row.Next)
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
		heap.Push(&q.heap, e)
	case e.heapIndex == 0:
		e.changedWhileDequeued = true
	default:
		e.dueAt = 0
		heap.Fix(&q.heap, e.heapIndex-1)
	}
	q.wake()
}

// popDue returns the next due entry. If none is due, it returns nil and how long to wait.
func (q *scheduleQueue) popDue(now job.Time) (e *scheduleEntry, wait time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.heap) > 0 && q.heap[0].dueAt <= now {
		q.dueEntries = append(q.dueEntries, heap.Pop(&q.heap).(*scheduleEntry))
	}
	wait = maxDuration
	if len(q.diskBlockedEntries) > 0 {
		wait = time.Until(q.diskRetryAt)
	}
	queue := &q.dueEntries
	if q.preferDiskBlockedNext = !q.preferDiskBlockedNext; wait <= 0 && (q.preferDiskBlockedNext || len(q.dueEntries) == 0) {
		queue = &q.diskBlockedEntries
	}
	if len(*queue) > 0 {
		e, (*queue)[0] = (*queue)[0], nil
		*queue = (*queue)[1:]
		return e, 0
	}
	if len(q.heap) > 0 && q.heap[0].dueAt != maxTime {
		wait = min(wait, q.heap[0].dueAt.Sub(now).Duration())
	}
	return nil, wait
}

// requeue returns entries to the queue after they were processed.
func (q *scheduleQueue) requeue(entries []*scheduleEntry) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, e := range entries {
		noSpace := e.rejectedForDiskFull
		e.rejectedForDiskFull = false
		switch {
		case e.changedWhileDequeued:
			e.changedWhileDequeued, e.deleted, e.dueAt = false, false, 0
		case e.deleted:
			delete(q.byKey, e.key)
			continue
		case noSpace:
			q.diskBlockedEntries = append(q.diskBlockedEntries, e)
			if now := time.Now(); !q.diskRetryAt.After(now) {
				q.diskRetryAt = now.Add(diskFullRetryDelay)
			}
			continue
		}
		heap.Push(&q.heap, e)
	}
}

func (q *scheduleQueue) count() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.byKey)
}

// entryHeap implements heap.Interface.
type entryHeap []*scheduleEntry

func (h entryHeap) Len() int           { return len(h) }
func (h entryHeap) Less(i, j int) bool { return h[i].dueAt < h[j].dueAt }

func (h entryHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].heapIndex, h[j].heapIndex = i+1, j+1
}

// Push implements heap.Interface.
func (h *entryHeap) Push(x any) {
	e := x.(*scheduleEntry)
	*h = append(*h, e)
	e.heapIndex = len(*h)
}

// Pop implements heap.Interface.
func (h *entryHeap) Pop() any {
	s := *h
	e := s[len(s)-1]
	s[len(s)-1] = nil
	*h = s[:len(s)-1]
	e.heapIndex = 0
	return e
}

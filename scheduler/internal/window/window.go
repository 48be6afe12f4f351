package window

import (
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// These constants are window sizes, in jobs. A refill loads jobs up to the window's capacity. The
// next refill is needed when the window is half empty. If the window grows beyond twice its
// capacity, it is truncated.
//
// The sizes are large because a job that does not fit in the window costs several times as much to
// dispatch. Such a job is written to the database, read back and written again.
const (
	// MaxCapacity is the largest capacity of one window.
	MaxCapacity = 32 << 10
	// MaxTotalJobs is the approximate limit on the number of jobs in all windows together. When
	// many groups have a backlog, each window gets a smaller capacity, but never less than
	// minCapacity.
	MaxTotalJobs = 256 << 10
	minCapacity  = 16
)

// SharedUsage counts the jobs in all windows that share MaxTotalJobs.
type SharedUsage struct {
	TotalJobs int
}

// Job is the 32-byte summary of a pending job that a window stores.
type Job struct {
	ID      job.ID
	ReadyAt job.Time
	// StartDeadline is the time by which the first attempt must start, or zero if there is no
	// deadline.
	StartDeadline job.Time
	Priority      int8
	// NeedsFreeSlot is set if the job must not be prefetched.
	NeedsFreeSlot bool
	// AtMostOnce is set if the job has only one attempt.
	AtMostOnce bool
	// SizeKiB is the memory size of the job's row in KiB, rounded down.
	SizeKiB uint32
}

// Before reports whether j is dispatched before the given job. Jobs are ordered by descending
// priority, then by ready time, then by ID.
func (j Job) Before(other Job) bool {
	if j.Priority != other.Priority {
		return j.Priority > other.Priority
	}
	if j.ReadyAt != other.ReadyAt {
		return j.ReadyAt < other.ReadyAt
	}
	return j.ID < other.ID
}

func (j Job) compare(other Job) int {
	switch {
	case j.Before(other):
		return -1
	case other.Before(j):
		return 1
	default:
		return 0
	}
}

// SizeKiBAtLeastOne returns j.SizeKiB, or 1 if that is zero.
func (j Job) SizeKiBAtLeastOne() int { return max(1, int(j.SizeKiB)) }

// sortKey packs a job's ready time and priority into one value. It is used to detect stale
// heap entries. When a job's ready time or priority changes, the window adds a new heap entry
// without removing the old entry. Only the new entry matches the sortKey that the window
// stores for the job.
type sortKey int64

func (j Job) sortKey() sortKey {
	return sortKey(j.ReadyAt)<<4 | sortKey(j.Priority)
}

// BeforeFirst is a sentinel that sorts before every job. If a window's CoveredThrough field is
// BeforeFirst, the window's range is empty.
var BeforeFirst = Job{Priority: job.MaxPriority + 1}

// Window is the in-memory front part of a group's pending jobs, in dispatch order. If HoldsAllJobs
// is set, the window has all of the group's pending jobs. Otherwise, it has every job up to and
// including the position CoveredThrough. A Window is not safe for concurrent use.
type Window struct {
	heap []Job
	// sortPositionByJob holds the current position of every job in the window. A heap entry that
	// does not match this map is stale. A stale entry is discarded when it reaches the top of the
	// heap.
	sortPositionByJob map[job.ID]sortKey
	// HoldsAllJobs is set if the window holds all jobs of the group.
	HoldsAllJobs bool
	// CoveredThrough marks the end of the window when HoldsAllJobs is false. The window holds every
	// pending job up to and including this position in dispatch order.
	CoveredThrough Job
	// Usage is shared with other windows. It may be nil.
	Usage *SharedUsage
}

// Len returns the number of jobs in the window.
func (w *Window) Len() int { return len(w.sortPositionByJob) }

// Capacity returns how many jobs the window may hold. All windows share one budget. This window may
// use half of what the other windows leave free, but at least minCapacity and at most MaxCapacity.
//
// The other half leaves room for new windows. As a new window fills, the capacity of the existing
// windows drops. They then shrink as their jobs are dispatched.
func (w *Window) Capacity() int {
	if w.Usage == nil {
		return MaxCapacity
	}
	free := MaxTotalJobs - w.Usage.TotalJobs + len(w.sortPositionByJob)
	return min(MaxCapacity, max(minCapacity, free/2))
}

// SharedUsageOverBudget reports whether all windows together exceed MaxTotalJobs.
func (w *Window) SharedUsageOverBudget() bool {
	return w.Usage != nil && w.Usage.TotalJobs > MaxTotalJobs
}

func (w *Window) addUsage(n int) {
	if w.Usage != nil {
		w.Usage.TotalJobs += n
	}
}

// covers reports whether j belongs in the window. That is true if the window holds all jobs, or if
// j is not after CoveredThrough in dispatch order.
func (w *Window) covers(j Job) bool { return w.HoldsAllJobs || !w.CoveredThrough.Before(j) }

// Add inserts j and returns true. If j sorts after the end of the window, Add does nothing and
// returns false.
func (w *Window) Add(j Job) bool {
	if !w.covers(j) {
		return false
	}
	w.insertOrUpdate(j)

	maxLen := 2 * w.Capacity()
	if w.SharedUsageOverBudget() {
		maxLen = w.Capacity() * 5 / 4
	}
	if len(w.sortPositionByJob) > maxLen {
		w.truncateToCapacity()
	}
	return true
}

func (w *Window) insertOrUpdate(j Job) {
	if w.isLiveEntry(j) {
		return
	}

	if w.sortPositionByJob == nil {
		w.sortPositionByJob = make(map[job.ID]sortKey)
	}
	before := len(w.sortPositionByJob)
	w.sortPositionByJob[j.ID] = j.sortKey()
	w.addUsage(len(w.sortPositionByJob) - before)
	w.heap = append(w.heap, j)
	w.siftUp(len(w.heap) - 1)
}

// Remove deletes the job with the given ID, if it is in the window.
func (w *Window) Remove(id job.ID) {
	before := len(w.sortPositionByJob)
	if before == 0 {
		return
	}
	delete(w.sortPositionByJob, id)
	w.addUsage(len(w.sortPositionByJob) - before)

	// Compact the heap once most of its entries are stale. The constant spares small heaps from frequent rebuilds.
	if len(w.heap) > 2*len(w.sortPositionByJob)+64 {
		w.heap = slices.DeleteFunc(w.heap, func(j Job) bool { return !w.isLiveEntry(j) })
		w.heapify()
	}
}

func (w *Window) isLiveEntry(j Job) bool {
	current, ok := w.sortPositionByJob[j.ID]
	return ok && current == j.sortKey()
}

// Head returns the first job.
func (w *Window) Head() (Job, bool) {
	for len(w.heap) > 0 {
		if w.isLiveEntry(w.heap[0]) {
			return w.heap[0], true
		}
		w.dropHead()
	}
	return Job{}, false
}

// Pop removes and returns the first job.
func (w *Window) Pop() (Job, bool) {
	j, ok := w.Head()
	if ok {
		delete(w.sortPositionByJob, j.ID)
		w.addUsage(-1)
		w.dropHead()
	}
	return j, ok
}

// Filter returns the jobs for which keep returns true, in no particular order.
func (w *Window) Filter(keep func(Job) bool) []Job {
	return slices.DeleteFunc(slices.Clone(w.heap), func(j Job) bool { return !keep(j) || !w.isLiveEntry(j) })
}

// HasJobAhead reports whether a new job with this priority would have to wait for others in its
// group.
func (w *Window) HasJobAhead(priority int) bool {
	if !w.HoldsAllJobs && int(w.CoveredThrough.Priority) >= priority {
		return true
	}
	j, ok := w.Head()
	return ok && int(j.Priority) >= priority
}

// NeedsRefill reports whether more jobs should be read from the database.
func (w *Window) NeedsRefill() bool {
	return !w.HoldsAllJobs && len(w.sortPositionByJob) <= w.Capacity()/2
}

// Fill inserts jobs that were read from the database. It skips jobs that are already in the window,
// because the window's copy is more recent.
//
// If reachedEnd is true, the read reached the end of the group's jobs, and Fill sets HoldsAllJobs.
// Otherwise, Fill sets CoveredThrough to reached, which is the position where the read stopped.
func (w *Window) Fill(rows []Job, reached Job, reachedEnd bool) {
	for _, j := range rows {
		if _, ok := w.sortPositionByJob[j.ID]; !ok {
			w.insertOrUpdate(j)
		}
	}
	w.HoldsAllJobs = reachedEnd
	if !reachedEnd {
		w.CoveredThrough = reached
	}
}

// Clear empties the window, so that all jobs must be read from the database again.
func (w *Window) Clear() {
	w.addUsage(-len(w.sortPositionByJob))
	*w = Window{CoveredThrough: BeforeFirst, Usage: w.Usage}
}

// truncateToCapacity evicts the jobs beyond the window's capacity. They remain in the database.
func (w *Window) truncateToCapacity() {
	w.heap = slices.DeleteFunc(w.heap, func(e Job) bool { return !w.isLiveEntry(e) })
	slices.SortFunc(w.heap, Job.compare)
	// A job that was removed and then added with the same sort key has two entries that both look live.
	w.heap = slices.CompactFunc(w.heap, func(a, b Job) bool { return a.ID == b.ID })

	size := w.Capacity()
	for _, e := range w.heap[size:] {
		delete(w.sortPositionByJob, e.ID)
	}
	w.addUsage(size - len(w.heap))
	w.heap = slices.Clip(w.heap[:size])
	w.CoveredThrough = w.heap[size-1]
	w.HoldsAllJobs = false
}

func (w *Window) dropHead() {
	last := len(w.heap) - 1
	w.heap[0] = w.heap[last]
	w.heap = w.heap[:last]
	if last > 0 {
		w.siftDown(0)
	} else if cap(w.heap) > minCapacity {
		w.heap = nil
		w.sortPositionByJob = nil
	}
}

func (w *Window) heapify() {
	for i := len(w.heap)/2 - 1; i >= 0; i-- {
		w.siftDown(i)
	}
}

func (w *Window) siftUp(i int) {
	j := w.heap[i]
	for i > 0 {
		parent := (i - 1) / 2
		if !j.Before(w.heap[parent]) {
			break
		}
		w.heap[i] = w.heap[parent]
		i = parent
	}
	w.heap[i] = j
}

func (w *Window) siftDown(i int) {
	j := w.heap[i]
	for {
		child := 2*i + 1
		if child >= len(w.heap) {
			break
		}
		if right := child + 1; right < len(w.heap) && w.heap[right].Before(w.heap[child]) {
			child = right
		}
		if !w.heap[child].Before(j) {
			break
		}
		w.heap[i] = w.heap[child]
		i = child
	}
	w.heap[i] = j
}

// IDs returns the IDs of the jobs in the window, in ascending order.
func (w *Window) IDs() []job.ID { return slices.Sorted(maps.Keys(w.sortPositionByJob)) }

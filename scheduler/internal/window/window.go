package window

import (
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// Window sizes, in jobs. A window is filled to its capacity, needs a refill at half of it, and is
// truncated when it grows to twice as much. A job beyond the window costs several times as much as
// one inside it, because it is written, read and written again.
const (
	// MaxCapacity is the largest capacity of one window.
	MaxCapacity = 32 << 10
	// MaxTotalJobs is the approximate limit for all windows together. When many groups have a backlog,
	// each window gets less, but at least minCapacity.
	MaxTotalJobs = 256 << 10
	minCapacity  = 16
)

// Usage counts the jobs in all windows that share MaxTotalJobs.
type Usage struct {
	TotalJobs int
}

// Job is a pending job, reduced to 32 bytes.
type Job struct {
	ID      job.ID
	ReadyAt job.Time
	// StartDeadline is the deadline for the first start, or zero.
	StartDeadline job.Time
	Priority      int8
	// SizeKiB is the memory that the job's row needs, rounded down.
	SizeKiB uint32
}

// Before reports whether j is dispatched before job: higher priority first, then longer waiting.
func (j Job) Before(job Job) bool {
	if j.Priority != job.Priority {
		return j.Priority > job.Priority
	}
	if j.ReadyAt != job.ReadyAt {
		return j.ReadyAt < job.ReadyAt
	}
	return j.ID < job.ID
}

func (j Job) compare(job Job) int {
	switch {
	case j.Before(job):
		return -1
	case job.Before(j):
		return 1
	default:
		return 0
	}
}

// SizeKiBAtLeastOne returns the size of the job, at least 1.
func (j Job) SizeKiBAtLeastOne() int { return max(1, int(j.SizeKiB)) }

// sortPosition distinguishes the entries of one job by its ready time and priority.
type sortPosition int64

func (j Job) position() sortPosition {
	return sortPosition(j.ReadyAt)<<4 | sortPosition(j.Priority)
}

// BeforeFirst sorts before every job. A window whose CoveredThrough is BeforeFirst covers nothing.
var BeforeFirst = Job{Priority: job.MaxPriority + 1}

// Window holds exactly the pending jobs of a group that do not sort after CoveredThrough, or all of
// them if HoldsAllJobs is set. It is not safe for concurrent use.
type Window struct {
	heap []Job
	// sortPositionByJob has the position of every job in the window. A heap entry with another position is
	// stale, and is skipped when it reaches the top.
	sortPositionByJob map[job.ID]sortPosition
	// HoldsAllJobs is set if the window holds all jobs of the group.
	HoldsAllJobs bool
	// CoveredThrough is the last position that an incomplete window covers.
	CoveredThrough Job
	// Usage is shared with other windows. It may be nil.
	Usage *Usage
}

// Len returns the number of jobs in the window.
func (w *Window) Len() int { return len(w.sortPositionByJob) }

// Capacity returns how many jobs the window may hold: half of the space that other windows leave.
// A new window therefore gets a share, which the others give up as their jobs are dispatched.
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

// addUsage adds n jobs to the shared count.
func (w *Window) addUsage(n int) {
	if w.Usage != nil {
		w.Usage.TotalJobs += n
	}
}

// covers reports whether j sorts into the part of the group that the window holds.
func (w *Window) covers(j Job) bool { return w.HoldsAllJobs || !w.CoveredThrough.Before(j) }

// Add inserts j and returns true, unless j sorts after the end of the window.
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
	if at, ok := w.sortPositionByJob[j.ID]; ok && at == j.position() {
		return
	}
	if w.sortPositionByJob == nil {
		w.sortPositionByJob = make(map[job.ID]sortPosition)
	}
	before := len(w.sortPositionByJob)
	w.sortPositionByJob[j.ID] = j.position()
	w.addUsage(len(w.sortPositionByJob) - before)
	w.heap = append(w.heap, j)
	w.siftUp(len(w.heap) - 1)
}

// Remove deletes a job, if the window has it.
func (w *Window) Remove(id job.ID) {
	before := len(w.sortPositionByJob)
	if before == 0 {
		return
	}
	delete(w.sortPositionByJob, id)
	w.addUsage(len(w.sortPositionByJob) - before)
	if len(w.heap) > 2*len(w.sortPositionByJob)+64 {
		w.heap = slices.DeleteFunc(w.heap, func(j Job) bool { return !w.isLiveEntry(j) })
		w.heapify()
	}
}

func (w *Window) isLiveEntry(j Job) bool {
	at, ok := w.sortPositionByJob[j.ID]
	return ok && at == j.position()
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

// Fill inserts jobs that were read from the database, and extends the window to reached, or to the
// whole group if all is set. A job that is already in the window keeps its newer position.
func (w *Window) Fill(rows []Job, reached Job, all bool) {
	for _, j := range rows {
		if _, ok := w.sortPositionByJob[j.ID]; !ok {
			w.insertOrUpdate(j)
		}
	}
	w.HoldsAllJobs = all
	if !all {
		w.CoveredThrough = reached
	}
}

// Clear empties the window and leaves all jobs to the database.
func (w *Window) Clear() {
	w.addUsage(-len(w.sortPositionByJob))
	*w = Window{CoveredThrough: BeforeFirst, Usage: w.Usage}
}

// truncateToCapacity leaves the jobs beyond the capacity to the database.
func (w *Window) truncateToCapacity() {
	w.heap = slices.DeleteFunc(w.heap, func(e Job) bool { return !w.isLiveEntry(e) })
	slices.SortFunc(w.heap, Job.compare)
	w.heap = slices.CompactFunc(w.heap, func(a, b Job) bool { return a.ID == b.ID })
	size := w.Capacity()
	for _, e := range w.heap[size:] {
		delete(w.sortPositionByJob, e.ID)
	}
	w.addUsage(size - len(w.heap))
	w.heap = slices.Clip(w.heap[:size])
	w.CoveredThrough, w.HoldsAllJobs = w.heap[size-1], false
}

func (w *Window) dropHead() {
	last := len(w.heap) - 1
	w.heap[0] = w.heap[last]
	w.heap = w.heap[:last]
	if last > 0 {
		w.siftDown(0)
	} else if cap(w.heap) > minCapacity {
		w.heap, w.sortPositionByJob = nil, nil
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
		if r := child + 1; r < len(w.heap) && w.heap[r].Before(w.heap[child]) {
			child = r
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

package scheduler

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
)

// How many waiting jobs a window holds. It is filled up to its size, asks for more when it
// has fallen to half of that, and is cut back to it when events have made it grow to twice
// as many. A job that waits behind the window costs several times as much as one in it: it
// is written, read and written again.
const (
	maxWindowSize = 32 << 10
	// totalWindowSize is about for all windows together: when many groups have many jobs each gets
	// less, but never less than minWindowSize.
	totalWindowSize = 256 << 10
	minWindowSize   = 16
	// refillPageSize is how many jobs a refill reads, so that the first ones go soon.
	refillPageSize = 4 << 10
	// unservedWindowSize is what a window holds at most while no agent serves the group.
	unservedWindowSize = 256
)

// windowUsage is what the windows of all groups share.
type windowUsage struct {
	used int // jobs in all of them
}

// pendingJob is a waiting job, as light as it can be: 32 bytes.
type pendingJob struct {
	id      job.ID
	readyAt job.Time
	// expires is the deadline for the first start; 0 means none.
	expires  job.Time
	priority int8
	// size is what the job keeps in memory, in KiB.
	size uint32
}

// before is the order of a queue: higher priority first, then longer waiting.
func (e pendingJob) before(o pendingJob) bool {
	if e.priority != o.priority {
		return e.priority > o.priority
	}
	if e.readyAt != o.readyAt {
		return e.readyAt < o.readyAt
	}
	return e.id < o.id
}

func (e pendingJob) compare(o pendingJob) int {
	switch {
	case e.before(o):
		return -1
	case o.before(e):
		return 1
	default:
		return 0
	}
}

// pendingJobOf makes the entry of a waiting job.
func pendingJobOf(r fsm.ReadyJob) pendingJob {
	return pendingJob{id: r.ID, readyAt: r.ReadyAt, expires: r.Expires, priority: int8(r.Priority), size: uint32(r.Bytes >> 10)} //nolint:gosec // 0 to 9; megabytes
}

// kib is the size of the job, at least one KiB.
func (e pendingJob) kib() int { return max(1, int(e.size)) }

// jobPosition tells the places of one job apart: its ready_at and its priority.
type jobPosition int64

func (e pendingJob) position() jobPosition {
	return jobPosition(e.readyAt)<<4 | jobPosition(e.priority)
}

// queueStart is before every entry: a window that knows nothing yet.
var queueStart = pendingJob{priority: job.MaxPriority + 1}

// window is the front of one group's waiting jobs. It holds exactly those that are
// not behind through; or all of them, when it is complete. So a job that becomes
// ready behind through is not taken in: it is in the database, and comes with a
// refill. That bounds the memory whatever the backlog.
//
// A window is used under the term's mutex.
type window struct {
	heap []pendingJob
	// live has the place of every job in the window. An entry of the heap that
	// differs was removed, and is passed over when it comes to the top.
	live     map[job.ID]jobPosition
	complete bool
	through  pendingJob
	usage    *windowUsage // nil for one that is alone
}

// len is the number of jobs in the window.
func (w *window) len() int { return len(w.live) }

// capacity is how many jobs it may hold: half of what the others leave. So one that comes late
// gets its part, and those that were there give it up as their jobs go.
func (w *window) capacity() int {
	if w.usage == nil {
		return maxWindowSize
	}
	free := totalWindowSize - w.usage.used + len(w.live)
	return min(maxWindowSize, max(minWindowSize, free/2))
}

// overBudget reports whether all windows together have more than they are to.
func (w *window) overBudget() bool { return w.usage != nil && w.usage.used > totalWindowSize }

// addUsage notes that the window has n more jobs.
func (w *window) addUsage(n int) {
	if w.usage != nil {
		w.usage.used += n
	}
}

// covers reports whether e's place is in the part of the group that the window
// holds.
func (w *window) covers(e pendingJob) bool { return w.complete || !w.through.before(e) }

// add takes e in, and reports whether its place is in the window.
func (w *window) add(e pendingJob) bool {
	if !w.covers(e) {
		return false
	}
	w.put(e)
	most := 2 * w.capacity()
	if w.overBudget() {
		most = w.capacity() * 5 / 4
	}
	if len(w.live) > most {
		w.truncate()
	}
	return true
}

func (w *window) put(e pendingJob) {
	if at, ok := w.live[e.id]; ok && at == e.position() {
		return
	}
	if w.live == nil {
		w.live = make(map[job.ID]jobPosition)
	}
	before := len(w.live)
	w.live[e.id] = e.position()
	w.addUsage(len(w.live) - before)
	w.heap = append(w.heap, e)
	w.up(len(w.heap) - 1)
}

// remove takes a job out, wherever it is.
func (w *window) remove(id job.ID) {
	before := len(w.live)
	if before == 0 {
		return
	}
	delete(w.live, id)
	w.addUsage(len(w.live) - before)
	if len(w.heap) > 2*len(w.live)+64 {
		w.heap = slices.DeleteFunc(w.heap, func(e pendingJob) bool { return !w.has(e) })
		w.heapify()
	}
}

func (w *window) has(e pendingJob) bool {
	at, ok := w.live[e.id]
	return ok && at == e.position()
}

// head returns the job that comes first.
func (w *window) head() (pendingJob, bool) {
	for len(w.heap) > 0 {
		if w.has(w.heap[0]) {
			return w.heap[0], true
		}
		w.dropHead()
	}
	return pendingJob{}, false
}

// pop takes out the job that comes first.
func (w *window) pop() (pendingJob, bool) {
	e, ok := w.head()
	if ok {
		delete(w.live, e.id)
		w.addUsage(-1)
		w.dropHead()
	}
	return e, ok
}

// hasJobAhead reports whether a job that came now with this priority would have to wait
// for others of its group.
func (w *window) hasJobAhead(priority int) bool {
	if !w.complete && int(w.through.priority) >= priority {
		return true
	}
	e, ok := w.head()
	return ok && int(e.priority) >= priority
}

// needsRefill reports whether the window should be refilled.
func (w *window) needsRefill() bool { return !w.complete && len(w.live) <= w.capacity()/2 }

// fill takes in what the database holds behind through. The window reaches to where
// the read has come then, and is complete when that was all. A job that is in the window
// already has got another place since the read.
func (w *window) fill(rows []pendingJob, reached pendingJob, all bool) {
	for _, e := range rows {
		if _, ok := w.live[e.id]; !ok {
			w.put(e)
		}
	}
	w.complete = all
	if !all {
		w.through = reached
	}
}

// clear leaves everything to the database.
func (w *window) clear() {
	w.addUsage(-len(w.live))
	*w = window{through: queueStart, usage: w.usage}
}

// truncate leaves the last part of the window to the database.
func (w *window) truncate() {
	w.heap = slices.DeleteFunc(w.heap, func(e pendingJob) bool { return !w.has(e) })
	slices.SortFunc(w.heap, pendingJob.compare)
	w.heap = slices.CompactFunc(w.heap, func(a, b pendingJob) bool { return a.id == b.id })
	size := w.capacity()
	for _, e := range w.heap[size:] {
		delete(w.live, e.id)
	}
	w.addUsage(size - len(w.heap))
	w.heap = slices.Clip(w.heap[:size])
	w.through, w.complete = w.heap[size-1], false
}

func (w *window) dropHead() {
	last := len(w.heap) - 1
	w.heap[0] = w.heap[last]
	w.heap = w.heap[:last]
	if last > 0 {
		w.down(0)
	} else if cap(w.heap) > minWindowSize {
		w.heap, w.live = nil, nil
	}
}

func (w *window) heapify() {
	for i := len(w.heap)/2 - 1; i >= 0; i-- {
		w.down(i)
	}
}

func (w *window) up(i int) {
	e := w.heap[i]
	for i > 0 {
		parent := (i - 1) / 2
		if !e.before(w.heap[parent]) {
			break
		}
		w.heap[i] = w.heap[parent]
		i = parent
	}
	w.heap[i] = e
}

func (w *window) down(i int) {
	e := w.heap[i]
	for {
		child := 2*i + 1
		if child >= len(w.heap) {
			break
		}
		if r := child + 1; r < len(w.heap) && w.heap[r].before(w.heap[child]) {
			child = r
		}
		if !w.heap[child].before(e) {
			break
		}
		w.heap[i] = w.heap[child]
		i = child
	}
	w.heap[i] = e
}

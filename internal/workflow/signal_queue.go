package workflow

import (
	"cmp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// maxStaleWaiters limits how many outdated queue entries are removed for one message.
const maxStaleWaiters = 200

func signalQueueStep(name string) string { return "?" + name }

// signalWaiterQueue is a FIFO queue of the steps that are waiting for a signal with a given name. It
// covers the steps inside loop iterations. The queue is stored as a linked list of rows, and row 0
// is the head. An empty queue has no rows at all, so that old queues do not accumulate in a
// long-lived run.
type signalWaiterQueue struct {
	ev   *evaluator
	name string
}

// row returns a copy of row n, or the zero value if the row does not exist.
func (q signalWaiterQueue) row(n int64) model.RunItem {
	return *cmp.Or(q.ev.scanItem(signalQueueStep(q.name), n), new(model.RunItem))
}

func (q signalWaiterQueue) put(n int64, row model.RunItem) {
	row.State = job.StepCompleted
	q.ev.putItem(signalQueueStep(q.name), n, row)
}

func (q signalWaiterQueue) update(n int64, change func(*model.RunItem)) {
	row := q.row(n)
	change(&row)
	q.put(n, row)
}

// after returns the entry that follows row n, or nil.
func (q signalWaiterQueue) after(n int64) *model.RunItem {
	if next := q.row(n).QueueNext; next != 0 {
		return new(q.row(next))
	}
	return nil
}

// push appends an entry. In an empty queue, QueueTail is zero, so the head row itself gets the link.
func (q signalWaiterQueue) push(entry model.RunItem) {
	n := int64(q.ev.nextSequence())
	q.put(n, entry)
	q.update(q.row(0).QueueTail, func(tail *model.RunItem) { tail.QueueNext = n })
	q.update(0, func(head *model.RunItem) { head.QueueTail = n })
}

// removeAfter removes the entry that follows row n.
func (q signalWaiterQueue) removeAfter(n int64) {
	entry := q.after(n)
	q.put(entry.Item, model.RunItem{Removed: true})
	q.update(n, func(previous *model.RunItem) { previous.QueueNext = entry.QueueNext })
	q.update(0, func(head *model.RunItem) {
		if head.QueueTail == entry.Item {
			head.QueueTail = n
		}
		if head.QueueCursor == entry.Item {
			head.QueueCursor = n
		}
		head.Removed = head.QueueNext == 0
	})
}

// pruneSignalQueue removes stale entries from a signal's queue. An entry is stale if its step is no
// longer waiting. The function is called each time an entry becomes stale, which keeps the queue's
// length proportional to the number of waiting steps.
//
// Each call scans only part of the queue. It resumes where the previous call stopped and wraps
// around at the end. It stops after it has passed two live entries or removed maxStaleWaiters stale
// entries.
func (ev *evaluator) pruneSignalQueue(name string) {
	queue := signalWaiterQueue{ev, name}
	cursor := queue.row(0).QueueCursor
	for passed, removed := 0, 0; passed < 2 && removed < maxStaleWaiters; {
		entry := queue.after(cursor)
		switch {
		case entry == nil && cursor == 0:
			return
		case entry == nil:
			cursor = 0
		case ev.waitingSince(entry) > 0:
			cursor = entry.Item
			passed++
		default:
			queue.removeAfter(cursor)
			removed++
		}
	}

	if queue.after(0) != nil {
		queue.update(0, func(head *model.RunItem) { head.QueueCursor = cursor })
	}
}

// waitingSince returns when the step of a queue entry started to wait. It returns zero if the step
// is no longer waiting, if a stop request is on its way to it, or if its iteration was deleted.
func (v *runView) waitingSince(entry *model.RunItem) job.Time {
	r, _ := v.env.Run(entry.Child)
	if r == nil {
		return 0
	}

	v.transitionBudget.Spend(scanItemCost + len(r.Steps))
	for i := range r.Steps {
		st := &r.Steps[i]
		if st.State != job.StepWaiting || st.AttemptID != entry.AttemptID {
			continue
		}
		if !v.def.stepsByID[st.ID].inFinally && v.isStopping(r) {
			return 0
		}
		return st.StartedAt
	}
	return 0
}

// isStopping reports whether one of the loops around an iteration of v has asked its iterations to
// stop.
func (v *runView) isStopping(iteration *model.Run) bool {
	for iteration.Parent.Run != v.run.ID {
		parent, _ := v.env.Run(iteration.Parent.Run)
		if parent == nil {
			return true
		}
		if loop := parent.Step(iteration.LoopStep); loop != nil && loop.StopSent > 0 {
			return true
		}
		iteration = parent
	}
	loop := v.stepState(v.def.stepsByID[iteration.LoopStep])
	return loop != nil && loop.StopSent > 0
}

// busyIterationsStep names the rows that mark iterations as busy. The item number of a row is the
// iteration's ID. The name cannot be that of a queue, because a signal name is never empty.
const busyIterationsStep = "?"

func (v *runView) isBusy(iteration job.ID) bool {
	return v.scanItem(busyIterationsStep, int64(iteration)) != nil
}

func (ev *evaluator) setBusy(iteration job.ID, busy bool) {
	if ev.isBusy(iteration) != busy {
		ev.putItem(busyIterationsStep, int64(iteration), model.RunItem{State: job.StepCompleted, Removed: !busy})
	}
}

// hasSeveralSignalWaits reports whether more than one step of r is waiting for a signal.
func hasSeveralSignalWaits(r *model.Run) bool {
	n := 0
	for i := range r.Steps {
		if r.Steps[i].State == job.StepWaiting && r.Steps[i].Signal != "" {
			n++
		}
	}
	return n > 1
}

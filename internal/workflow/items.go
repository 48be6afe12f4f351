package workflow

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// Data that does not fit into a run's row is stored in model.RunItem rows. Their keys are:
//
//	Step       Item  Content
//	ID         0     the list of a foreach step, or the targets of a rollout
//	ID         1…    a loop item, or one execution of a repeated or retried step
//	~ID        1…    the compensation of that item or execution
//	ID.batch   1…    the item numbers of one batch of a rollout
//	ID.output  0     a large output
//	ID.output  1     the small fields of that output
//	.output    0     the large output of a run whose "finally" steps are in progress
//	?NAME      0…    the queue of iterations that wait for the signal NAME
//	?          ID    the mark of an iteration that is busy with a signal

const runOutputRowStep = ".output"

// pendingItems indexes the rows that the current transition has written, so that the transition can
// read them back before they are committed.
type pendingItems struct {
	transition *model.RunTransition
	indexByKey map[itemKey]int
}

type itemKey struct {
	step   string
	number int64
}

// get returns a row that the transition has written, or nil. p may be nil.
func (p *pendingItems) get(step string, number int64) *model.RunItem {
	if p == nil {
		return nil
	}
	if i, ok := p.indexByKey[itemKey{step, number}]; ok {
		return &p.transition.ChangedItems[i]
	}
	return nil
}

// putItem adds a row to the transition.
func (ev *evaluator) putItem(step string, number int64, it model.RunItem) {
	it.StepRef = job.StepRef{Run: ev.run.ID, Step: step, Item: number}
	it.Error = TruncateError(it.Error)
	ev.startBytesLeft -= model.RunErrorSize(it.Error)
	if number == 0 { // charge the output only for item 0; the inbox size already bounds the outputs of other items
		ev.startBytesLeft -= len(it.Output)
	}
	p := ev.pending
	if old := p.get(step, number); old != nil {
		*old = it
		return
	}
	if p.indexByKey == nil {
		p.indexByKey = make(map[itemKey]int)
	}
	p.indexByKey[itemKey{step, number}] = len(p.transition.ChangedItems)
	p.transition.ChangedItems = append(p.transition.ChangedItems, it)
}

// item returns the run's item row for a step and item number, including any pending change. It
// returns nil if there is no such row.
func (v *runView) item(step string, number int64) *model.RunItem {
	switch it := v.pending.get(step, number); {
	case it == nil:
		return v.env.Item(step, number)
	case it.Removed:
		return nil
	default:
		return it
	}
}

// scanItemCost is the work of reading one row during a search.
const scanItemCost = 400

// scanItem reads a loop item's row and charges the read to the transition's budget. Because of the
// charge, a long scan is split across several transitions.
func (v *runView) scanItem(step string, number int64) *model.RunItem {
	it := v.item(step, number)
	v.transitionBudget.Spend(scanItemCost)
	if it != nil {
		v.transitionBudget.Spend(len(it.Output) / scannedBytesPerCostUnit)
	}
	return it
}

// maxSingleItemReads is the largest number of rows that eachItem reads individually. For more rows,
// it uses one query. A query is slower for a few rows, because it must first flush the node's
// recent changes to the database.
const maxSingleItemReads = 64

// eachItem calls f for a step's items, numbered 1 through last. It stops early if f returns false.
// For an item that has no row, f receives nil.
func (v *runView) eachItem(step string, last int64, f func(*model.RunItem) bool) {
	next, more := int64(1), true
	// visitThrough visits the items up to n. Only item n has a stored row.
	visitThrough := func(n int64, stored *model.RunItem) bool {
		for ; more && next <= min(n, last); next++ {
			row := v.pending.get(step, next)
			if row == nil && next == n {
				row = stored
			}
			more = f(row)
		}
		return more && next <= last
	}
	if last > maxSingleItemReads {
		v.env.EachItem(step, 0, func(it *model.RunItem) bool { return visitThrough(it.Item, it) })
		visitThrough(last, nil)
	}
	for more && next <= last {
		visitThrough(next, v.item(step, next))
	}
}

// eachIteration calls f for each running iteration of s, a step with a loop body. If f returns
// false, eachIteration stops and returns false.
func (v *runView) eachIteration(s *step, f func(*runView) bool) bool {
	more := true
	visit := func(id job.ID) bool {
		r, w := v.env.Run(id)
		more = r == nil || f(newRunView(s.loopBody(), r, w))
		return more
	}
	switch st := v.stepState(s); {
	case !v.isWorking(s):
	case st.Run != 0:
		visit(st.Run)
	case st.Loop != nil && st.Loop.Running > 0:
		v.env.EachItem(s.id, job.StepRunning, func(it *model.RunItem) bool { return it.Child == 0 || visit(it.Child) })
	}
	return more
}

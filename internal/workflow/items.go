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
func (ev *evaluator) putItem(step string, number int64, row model.RunItem) {
	row.StepRef = job.StepRef{Run: ev.run.ID, Step: step, Item: number}
	row.Error = TruncateError(row.Error)
	ev.startBytesLeft -= model.RunErrorSize(row.Error)
	if number == 0 { // charge the output only for item 0; the inbox size already bounds the outputs of other items
		ev.startBytesLeft -= len(row.Output)
	}

	pending := ev.pending
	if old := pending.get(step, number); old != nil {
		*old = row
		return
	}
	if pending.indexByKey == nil {
		pending.indexByKey = make(map[itemKey]int)
	}
	pending.indexByKey[itemKey{step, number}] = len(pending.transition.ChangedItems)
	pending.transition.ChangedItems = append(pending.transition.ChangedItems, row)
}

// item returns the run's item row for a step and item number, including any pending change. It
// returns nil if there is no such row.
func (v *runView) item(step string, number int64) *model.RunItem {
	row := v.pending.get(step, number)
	if row == nil {
		return v.env.Item(step, number)
	}
	if row.Removed {
		return nil
	}
	return row
}

// scanItemCost is the work of reading one row during a search.
const scanItemCost = 400

// scanItem reads a loop item's row and charges the read to the transition's budget. Because of the
// charge, a long scan is split across several transitions.
func (v *runView) scanItem(step string, number int64) *model.RunItem {
	row := v.item(step, number)
	v.transitionBudget.Spend(scanItemCost)
	if row != nil {
		v.transitionBudget.Spend(len(row.Output) / scannedBytesPerCostUnit)
	}
	return row
}

// maxSingleItemReads is the largest number of rows that eachItem reads individually. For more rows,
// it uses one query. A query is slower for a few rows, because it must first flush the node's
// recent changes to the database.
const maxSingleItemReads = 64

// eachItem calls visit for a step's items, numbered 1 through last. It stops early if visit returns false.
// For an item that has no row, visit receives nil.
func (v *runView) eachItem(step string, last int64, visit func(*model.RunItem) bool) {
	next, more := int64(1), true

	// visitThrough visits the items from next through n, and reports whether to go on. stored is the stored row of
	// item n; the items before it have none. A row that this transition has written takes precedence.
	visitThrough := func(n int64, stored *model.RunItem) bool {
		for ; more && next <= min(n, last); next++ {
			row := v.pending.get(step, next)
			if row == nil && next == n {
				row = stored
			}
			more = visit(row)
		}
		return more && next <= last
	}

	if last > maxSingleItemReads {
		// The query returns only the rows that exist, so a second call visits the items after the last row.
		v.env.EachItem(step, 0, func(stored *model.RunItem) bool { return visitThrough(stored.Item, stored) })
		visitThrough(last, nil)
	}
	for more && next <= last {
		visitThrough(next, v.item(step, next))
	}
}

// eachIteration visits each running iteration of s, a step with a loop body. If visitIteration returns
// false, eachIteration stops and returns false.
func (v *runView) eachIteration(s *step, visitIteration func(*runView) bool) bool {
	more := true
	visit := func(id job.ID) bool {
		r, env := v.env.Run(id)
		more = r == nil || visitIteration(newRunView(s.loopBody(), r, env))
		return more
	}

	st := v.stepState(s)
	switch {
	case !v.isWorking(s):
	case st.Run != 0:
		visit(st.Run)
	case st.Loop != nil && st.Loop.Running > 0:
		v.env.EachItem(s.id, job.StepRunning, func(item *model.RunItem) bool { return item.Child == 0 || visit(item.Child) })
	}
	return more
}

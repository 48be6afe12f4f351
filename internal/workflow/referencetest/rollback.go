package referencetest

import "slices"

// ownCompensation reports whether a rollback runs the "compensate" field of step s for the
// execution x.
func (x *execution) ownCompensation(s *Step) bool {
	if s.Compensate == nil {
		return false
	}
	didComplete := x.state == completed || x.invalidOutput != nil
	return didComplete || (s.Compensate.Always && x.started)
}

// needsCompensation reports whether a rollback has work to do for x, which is an execution of s.
func (x *execution) needsCompensation(s *Step) bool {
	return x.ownCompensation(s) || x.nestedFrame().compensable()
}

// nestedFrame returns the frame that holds the steps inside x, or nil. These are the steps of its child
// run or of its body. If x has no compensation of its own, a rollback compensates these steps
// instead.
func (x *execution) nestedFrame() *frame {
	if x.child != nil && !x.child.rolledBack {
		return x.child.frame
	}
	return x.body
}

// rollbackSortKey returns the sort key that orders this step in a rollback. Among the step's executions
// that need compensation, it returns the highest order field. It returns zero if there is nothing
// to compensate.
func (r *stepRecord) rollbackSortKey() (last int) {
	if r.inFinally {
		return 0
	}
	for _, x := range r.executions {
		if x.needsCompensation(r.step) {
			last = max(last, x.order)
		}
	}
	return last
}

func (f *frame) compensable() bool {
	return f != nil && slices.ContainsFunc(f.records, func(r *stepRecord) bool { return r.rollbackSortKey() > 0 })
}

// rollBack compensates the frame's steps in reverse order of completion, and reports whether all
// compensations succeeded. It does not repeat a compensation that succeeded in an earlier call.
func (f *frame) rollBack() bool {
	latestFirst := func(a, b *stepRecord) int { return b.rollbackSortKey() - a.rollbackSortKey() }
	ok := true
	for _, r := range slices.SortedFunc(slices.Values(f.records), latestFirst) {
		if r.rollbackSortKey() > 0 && !r.rollBack() {
			ok = false
		}
	}
	return ok
}

// rollBack compensates the executions of one step in reverse order, starting with the last loop
// item or repetition.
func (r *stepRecord) rollBack() bool {
	switch {
	case r.step.isRollout():
		return r.rollBackBatches()
	case r.step.Foreach != nil:
		return r.rollBackExecutions(r.executions, r.step.Foreach.Limit)
	}
	return r.rollBackExecutions(r.executions, 1)
}

// rollBackExecutions compensates the executions in reverse order, at most limit at a time, and reports whether
// all compensations succeeded. A failed compensation does not stop the others.
func (r *stepRecord) rollBackExecutions(executions []*execution, limit int) bool {
	running := 0
	var ec execContext
	ok := true
	for _, x := range slices.Backward(executions) {
		if x.compensated || !x.needsCompensation(r.step) {
			continue
		}

		ec = x.ec
		ec.await(func() bool { return running < limit && !ec.paused })
		running++
		ec.spawn(func() {
			x.compensated = x.rollBack(r.step)
			ok = ok && x.compensated
			running--
		})
	}

	if running > 0 {
		ec.await(func() bool { return running == 0 })
	}
	return ok
}

// rollBack compensates x, an execution of s, and reports whether that succeeded. It runs the step's own
// compensation if there is one. Otherwise, it rolls back the steps nested in x.
func (x *execution) rollBack(s *Step) bool {
	if !x.ownCompensation(s) {
		x.incomplete = false // from now on, the result of this rollback counts
		frames := []*frame{x.nestedFrame()}
		if x.child != nil {
			frames = append(frames, x.child.finallyFrame)
		}
		recoverChildren(beforeParentRollback, frames...)
		return x.nestedFrame().rollBack() && !hasIncompleteChild(frames...)
	}

	ec := x.ec
	ec.output = x.output
	if x.invalidOutput != nil {
		ec.output = x.invalidOutput
	}
	return ec.runJobOrCall(s, s.Compensate.With, never).state == completed
}

// stepsWithIncompleteChild returns the steps that have an incomplete rollback, latest first.
func stepsWithIncompleteChild(frames ...*frame) (records []*stepRecord) {
	for _, f := range frames {
		for _, r := range f.records {
			if slices.ContainsFunc(r.executions, func(x *execution) bool { return x.incomplete }) {
				records = append(records, r)
			}
		}
	}
	slices.SortFunc(records, func(a, b *stepRecord) int { return b.incompleteOrder - a.incompleteOrder })
	return records
}

func hasIncompleteChild(frames ...*frame) bool { return stepsWithIncompleteChild(frames...) != nil }

// Whether the caller of recoverChildren goes on to roll the frames back.
const (
	beforeParentRollback  = true
	withoutParentRollback = false
)

// recoverChildren repeats the incomplete rollbacks of the child runs and loop bodies in the frames, one at a
// time. If the caller rolls the frames back next, that rollback reaches some of these executions
// itself, so recoverChildren skips them.
func recoverChildren(beforeRollback bool, frames ...*frame) {
	for _, r := range stepsWithIncompleteChild(frames...) {
		for _, x := range slices.Backward(r.executions) {
			reachedByRollback := beforeRollback && !r.inFinally && !x.ownCompensation(r.step)
			if !x.incomplete || (reachedByRollback && x.nestedFrame().compensable()) {
				continue
			}

			x.ec.awaitResume()
			if x.child != nil {
				x.child.repeatFailedCompensations()
				x.incomplete = isFailedRollback(x.child.result.err)
			} else {
				recoverChildren(withoutParentRollback, x.body)
				x.incomplete = hasIncompleteChild(x.body)
			}
		}
	}
}

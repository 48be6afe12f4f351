package workflow

import (
	"cmp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

// LoopCache holds a run's parsed item lists between transitions, so that Advance does not parse
// them again. The zero value is ready for use.
type LoopCache struct {
	itemListsByStep map[string]cachedList
}

// cachedList is the parsed item list for one attempt of a loop step.
type cachedList struct {
	*jsonArray
	attemptID int
}

// Size returns the approximate size of the cache in bytes. Callers use the size to decide whether
// to keep the cache. A small cache is cheap to rebuild, so it is not worth keeping.
func (lc *LoopCache) Size() (n int) {
	for _, list := range lc.itemListsByStep {
		n += cap(list.data) + 4*len(list.ends) // each offset takes four bytes
	}
	return n
}

// startLoop computes and records the list of items for a step with a "foreach" field.
func (ev *evaluator) startLoop(s *step, st *model.RunStep) *evalError {
	progress := &model.LoopProgress{NextItem: 1}
	if source, view := ev.sourceLoop(s); source != nil {
		progress.Total = view.loopOf(source).Total
		st.Loop = progress
		return nil
	}

	if _, fixed := s.loop.items.constantValue(); !fixed {
		raw, evalErr := s.loop.items.renderLarge(ev.scopeFor(s))
		if evalErr != nil {
			return evalErr
		}
		if jsonscan.Kind(raw) != '[' {
			return evalErrorf("foreach requires a list, but got %s", jsonTypeName(raw))
		}
		ev.putItem(s.id, model.ItemListRunItemNumber, model.RunItem{Output: raw})
	}
	st.Loop = progress
	progress.Total = ev.loopItems(s).length()
	return nil
}

// sourceLoop returns the loop step whose outputs s iterates over, and the view of that step's run.
// For example, it returns step "a" if s has this field:
//
//	foreach: ${{ steps.a.outputs }}
//
// It returns nil if the field is any other expression, or if the source loop has not started.
//
// If s has a source loop, s reads its items from that loop's rows instead of copying the list. The
// list therefore has no size limit. The rows cannot change while s uses them, because a retry that
// runs the source loop again also discards the steps that follow it.
func (ev *evaluator) sourceLoop(s *step) (*step, *runView) {
	if s.loop == nil || s.loop.items == nil || len(s.loop.items.parts) != 1 {
		return nil, nil
	}

	e := s.loop.items.parts[0].expr
	isVariable := e != nil && e.pathRoot != nil && len(e.pathSegments) == 0
	if !isVariable || e.pathRoot.stepField != "outputs" {
		return nil, nil
	}

	sc := evalScope{runView: ev.runView, expressionBudget: ev.transitionBudget}
	source, view := e.pathRoot.step, sc.viewFor(e.pathRoot)
	if view == nil || view.loopOf(source) == nil {
		return nil, nil
	}
	return source, view
}

// loopItems returns the list that a loop step iterates over, as it was when the step started. The
// result is empty in two cases:
//   - The step reads its items from another loop; see sourceLoop.
//   - The stored list cannot be read. In that case, the transition is later discarded.
func (ev *evaluator) loopItems(s *step) *jsonArray {
	if source, _ := ev.sourceLoop(s); source != nil {
		return new(jsonArray)
	}

	st := ev.stepState(s)
	cache := cmp.Or(ev.env.LoopCache(), new(LoopCache))
	if cached := cache.itemListsByStep[s.id]; cached.jsonArray != nil && cached.attemptID == st.AttemptID {
		return cached.jsonArray
	}

	raw, _ := s.loop.items.constantValue()
	if raw == nil {
		if row := ev.item(s.id, model.ItemListRunItemNumber); row != nil {
			raw = row.Output
			ev.transitionBudget.Spend(len(raw) / scannedBytesPerCostUnit)
		}
	}
	list := indexJSONArray(raw)

	// Cache the list only if the stored run already has this attempt of the step. Otherwise, the
	// attempt belongs to an uncommitted transition, which may be discarded. The next transition
	// could then use the same attempt ID for a different list.
	if stored := ev.run.Step(s.id); raw != nil && stored != nil && stored.AttemptID == st.AttemptID {
		if cache.itemListsByStep == nil {
			cache.itemListsByStep = make(map[string]cachedList)
		}
		cache.itemListsByStep[s.id] = cachedList{list, st.AttemptID}
	}
	return list
}

// itemScope returns the scope for item n of a loop step.
func (ev *evaluator) itemScope(s *step, items *jsonArray, n int64) *evalScope {
	sc := &evalScope{runView: ev.runView, step: s, now: ev.now, inOwnLoop: true, itemNumber: n, loopIndex: n - 1}
	source, view := ev.sourceLoop(s)
	if source == nil {
		sc.loopItem = items.elementAt(n - 1)
		return sc
	}

	if n < view.loopOf(source).NextItem {
		sc.loopItem, sc.loopItemErr = itemOutput(source, view.scanItem(source.id, n))
	}
	sc.loopItem = orNull(sc.loopItem)
	return sc
}

// loopHasFailed reports whether more items have failed than the step tolerates. An item's failed
// rollback is never tolerated.
func (s *step) loopHasFailed(st *model.RunStep) bool {
	return st.Loop.Failed > s.loop.toleratedFailures.floorOf(st.Loop.Total) || isFailedRollback(st.Error)
}

// wantsMoreItems reports whether a loop should start more items. It returns false in these cases:
//   - No items are left.
//   - An item ran a "succeed" step.
//   - Too many items have failed, and the loop is not in a "finally" list.
func (s *step) wantsMoreItems(st *model.RunStep) bool {
	endedEarly := st.Flags.Has(model.SucceededEarly) || !s.inFinally && s.loopHasFailed(st)
	return st.Loop.UnstartedCount() > 0 && !endedEarly
}

// advanceLoop starts items up to the step's concurrency limit. It ends the step once no items are
// running and no more can start.
func (ev *evaluator) advanceLoop(s *step, stop stopRequest) {
	if stop.level == 0 && ev.mayStartItem(s) {
		ev.startItems(s)
	}

	st := ev.stepState(s)
	progress := st.Loop
	lastItemOrder := st.EndOrder
	failed := s.loopHasFailed(st)
	exited := st.Flags.Has(model.SucceededEarly)
	interrupted := stop.level == model.StopCancel && s.wantsMoreItems(st) // affects EndOrder, as in endGroup
	switch {
	case progress.Running > 0:
		if exited {
			stop = stop.atLeast(model.StopCancel, "a succeed step ended the run")
		} else if failed && s.failureDrains(st.Error) {
			stop = stop.atLeast(model.StopDrain, "step "+s.id+" failed")
		}
		ev.stopWork(s, stop)
		return
	case stop.level == 0 && s.wantsMoreItems(st): // a later transition starts the rest
		return
	case failed:
		ev.failStep(s, job.StepFailed, st.Error)
	case !exited && progress.UnstartedCount()+progress.Cancelled > 0:
		ev.failStep(s, job.StepCancelled, stoppedError(s, stop.reason))
	default:
		ev.endStep(s, job.StepCompleted, nil)
	}

	// Ending the step gave it a new EndOrder. Restore that of its last item, because a race compares when the work
	// ended, not when the run noticed.
	st = ev.stepState(s)
	if st.State.Ended() && lastItemOrder > 0 && !interrupted {
		st.EndOrder = lastItemOrder
	}
}

func (ev *evaluator) mayStartItem(s *step) bool {
	return s.wantsMoreItems(ev.stepState(s)) && ev.loopOf(s).Running < ev.loopLimit(s) && ev.mayStart()
}

// startItems starts as many items as the limits of the step and of the transition allow.
func (ev *evaluator) startItems(s *step) {
	progress, items := ev.mutableStep(s).Loop, ev.loopItems(s)
	for ev.mayStartItem(s) {
		if hasItemsToRetry(progress) {
			ev.retryNextItem(s, items)
			continue
		}
		progress.NextItem++
		ev.startItem(s, ev.itemScope(s, items, progress.NextItem-1))
	}
}

// hasItemsToRetry reports whether an item before NextItem must start again. That is so if more items are
// unstarted than remain from NextItem onward, and the retry's scan has not yet caught up with NextItem.
func hasItemsToRetry(l *model.LoopProgress) bool {
	return l.UnstartedCount() > l.Total-l.NextItem+1 && l.RetryFromItem < l.NextItem
}

// retryNextItem handles one item of a loop that is being retried: the item at RetryFromItem. If
// that item was unsuccessful, retryNextItem restarts or resumes it.
func (ev *evaluator) retryNextItem(s *step, items *jsonArray) {
	progress := ev.mutableStep(s).Loop
	n := progress.RetryFromItem
	progress.RetryFromItem++
	if row := ev.scanItem(s.id, n); row != nil && row.State.Unsuccessful() {
		ev.startOrResumeItem(s, items, n, row)
	}
}

// startOrResumeItem starts item n, or resumes its child run. earlier is the item's row, or nil if it has none.
func (ev *evaluator) startOrResumeItem(s *step, items *jsonArray, n int64, earlier *model.RunItem) {
	if earlier != nil && earlier.Flags.Has(model.Resumable) && !ev.isOfDeletedWorkflow(earlier.Child) {
		ev.mutableStep(s).Loop.Running++
		ev.reopenChild(s, n, earlier.Child, model.RunRetry)
		return
	}
	ev.startItem(s, ev.itemScope(s, items, n))
}

// startItem starts one item. If the item cannot start, it is recorded as failed.
func (ev *evaluator) startItem(s *step, sc *evalScope) {
	st := ev.mutableStep(s)
	if evalErr := ev.startHandler(s, sc, st); evalErr != nil {
		cause := evalErr.runError(s, "")
		cause.Item = sc.itemNumber
		ev.endItem(s, sc.itemNumber, model.RunItem{State: job.StepFailed, Error: cause})
		ev.startsLeft-- // a failed start also writes a row, so it counts toward the transition's limit
		return
	}
	st.Loop.Running++
}

// handleItemEnded handles the result of an item's job or child run.
func (ev *evaluator) handleItemEnded(s *step, m *model.RunMessage) {
	row := ev.item(s.id, m.Item)
	isRunning := ev.loopOf(s) != nil && row != nil && row.State == job.StepRunning
	if !isRunning || row.Job != m.Job || row.Child != m.Run {
		return // duplicate or stale message
	}

	st := ev.mutableStep(s)
	result := ev.resultOf(s, m)
	st.Loop.Running--
	st.Flags |= result.Flags & workFlags
	if result.State == job.StepTimedOut {
		result.State = job.StepFailed
	}

	ev.countForCompensation(s, result.Flags)
	ev.countIncompleteRollback(s, result.Flags)
	if result.Flags.Has(model.SucceededEarly) && !st.Flags.Has(model.SucceededEarly) {
		st.Flags |= model.SucceededEarly
		ev.setOutput(s, result.Output, result.OutputOmitted)
	}
	if s.loopBody() != nil {
		st.EventCursor = laterCursor(st.EventCursor, m.EventCursor)
	}
	ev.endItem(s, m.Item, result)
}

// endItem handles the result of item n.
func (ev *evaluator) endItem(s *step, n int64, result model.RunItem) {
	if s.runsPerAgent() {
		ev.endTarget(s, n, result)
	} else {
		ev.countItem(s, n, result)
	}
}

// countItem stores the result of item n and updates the step's counters.
func (ev *evaluator) countItem(s *step, n int64, result model.RunItem) {
	st := ev.mutableStep(s)
	result.FinishedAt = ev.now
	st.EndOrder = ev.nextSequence()
	ev.putItem(s.id, n, result)

	switch {
	case result.State == job.StepCompleted:
		st.Loop.Completed++
	case wasStopped(result.State, result.Error):
		st.Loop.Cancelled++
	default:
		st.Loop.Failed++
		// The step reports its first failure, unless a later one is a failed rollback.
		if st.Error == nil || isFailedRollback(result.Error) && !isFailedRollback(st.Error) {
			st.Error = TruncateError(result.Error)
		}
	}
}

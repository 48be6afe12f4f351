package cost

import "github.com/orrery-io/orrery/api/job"

// addChangedRunCost adds the cost of a command that changes a run. Every such command copies the
// run's row, and may read the run's ancestors and the root of its chain.
func (e *Estimator) addChangedRunCost(c *EntryCost, id job.ID) {
	e.liveStore.SwapMu.RLock()
	defer e.liveStore.SwapMu.RUnlock()
	if n, cached := e.liveStore.Tables.Runs.CachedRowBytes(id); cached {
		c.DirectBytes += n
		e.countAncestors(c, id)
	} else {
		e.countRun(c, id)
	}
}

// addRelatedRunCost adds the cost of reading a run, its ancestors and the root of its chain. The
// cost applies even if the command is rejected, because the checks read the same rows. An ID of zero
// is ignored.
func (e *Estimator) addRelatedRunCost(c *EntryCost, id job.ID) {
	e.liveStore.SwapMu.RLock()
	defer e.liveStore.SwapMu.RUnlock()
	e.countRun(c, id)
}

// addOwningRunCost adds the cost of loading the run that receives a job's outcome. A run in memory
// costs nothing, so that the results of a large run's jobs can share a log entry.
func (e *Estimator) addOwningRunCost(c *EntryCost, id job.ID) {
	e.liveStore.SwapMu.RLock()
	defer e.liveStore.SwapMu.RUnlock()
	if !e.hasLargeRuns() {
		return
	}
	if j, _ := e.liveStore.Tables.Jobs.Peek(id); j != nil && j.RunStep != nil {
		if _, cached := e.liveStore.Tables.Runs.CachedRowBytes(j.RunStep.Run); !cached {
			e.countRun(c, j.RunStep.Run)
		}
	}
}

// addEnclosingRunsCost adds the cost of reading a job's run and that run's ancestors, which must
// be checked before a step's job is dispatched.
func (e *Estimator) addEnclosingRunsCost(c *EntryCost, id job.ID) {
	e.liveStore.SwapMu.RLock()
	defer e.liveStore.SwapMu.RUnlock()
	if !e.hasLargeRuns() {
		return
	}
	if j, _ := e.liveStore.Tables.Jobs.Peek(id); j != nil && j.RunStep != nil {
		e.countRun(c, j.RunStep.Run)
	}
}

// hasLargeRuns reports whether the sizes of related runs matter. The caller must hold SwapMu.
func (e *Estimator) hasLargeRuns() bool {
	return e.liveStore.Tables.Runs.Stats.LargestRowBytes() > largeRowBytes
}

// countRun adds a run and its ancestors to c.RelatedBytes, unless they are already counted. The
// caller must hold SwapMu.
func (e *Estimator) countRun(c *EntryCost, id job.ID) {
	if id == 0 || !e.hasLargeRuns() || !c.markCountedIfNew(id) {
		return
	}
	n, cached := e.liveStore.Tables.Runs.CachedRowBytes(id)
	if !cached {
		n = e.liveStore.Tables.StoredRunBytes(id)
	}
	c.RelatedBytes += n
	e.countAncestors(c, id)
}

// countAncestors calls countRun for a run's parent and for the root of its chain. It does nothing
// if the run is not in memory, because finding them would require loading the run.
func (e *Estimator) countAncestors(c *EntryCost, id job.ID) {
	r, _ := e.liveStore.Tables.Runs.Peek(id)
	if r != nil && r.Parent != nil {
		e.countRun(c, r.Parent.Run)
	}
	if r != nil && r.Chain != nil {
		e.countRun(c, r.Chain.Root)
	}
}

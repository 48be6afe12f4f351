package runs

import (
	"cmp"
	"context"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// runLineage describes where a run comes from. It holds only facts that never change.
type runLineage struct {
	id       job.ID
	parent   job.ID // zero if the run has no parent
	workflow string
	// chainRoot is the root of the run's chain, which may be the run itself.
	chainRoot         job.ID
	isIteration       bool
	afterTriggerError bool // see model.RunChain.AfterTriggerError
}

// maxCachedLineages limits a lineageCache to about 4 MiB. A full cache is emptied.
const maxCachedLineages = 1 << 15

// lineageCache avoids loading a run for each of its events and descendants. A run's row can hold
// megabytes, and may not fit into the state machine's row cache. The zero value is ready for use.
type lineageCache struct {
	mu   sync.Mutex
	byID map[job.ID]*runLineage
}

func (c *lineageCache) get(id job.ID) *runLineage {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byID[id]
}

func (c *lineageCache) add(r *model.Run) *runLineage {
	l := &runLineage{id: r.ID, workflow: r.Workflow, chainRoot: r.ID, isIteration: r.LoopStep != ""}
	if r.Parent != nil {
		l.parent = r.Parent.Run
	}
	if r.Chain != nil {
		l.chainRoot, l.afterTriggerError = cmp.Or(r.Chain.Root, r.ID), r.Chain.AfterTriggerError
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byID == nil || len(c.byID) >= maxCachedLineages {
		c.byID = make(map[job.ID]*runLineage)
	}
	c.byID[r.ID] = l
	return l
}

// lineageOf returns the lineage of a run, or nil if the ID is zero or the run cannot be read.
func (t *leaderTerm) lineageOf(ctx context.Context, id job.ID) *runLineage {
	if l := t.lineages.get(id); l != nil || id == 0 {
		return l
	}
	r, err := t.Machine.WorkflowRun(ctx, id)
	if err != nil {
		return nil
	}
	return t.lineages.add(r)
}

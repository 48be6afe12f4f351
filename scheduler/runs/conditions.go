package runs

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

// cachedBytesPerCostUnit converts the growth of the condition cache into work. A matcher is charged
// one budget step for every cachedBytesPerCostUnit bytes that it adds to the cache.
const cachedBytesPerCostUnit = 64

// conditionCache caches the data that is needed to evaluate the conditions of event waits:
// definitions, rows and decoded values. It is guarded by eventWaitRegistry.matchSemaphore.
type conditionCache struct {
	conditions workflow.EventConditionCache
	byWait     map[*eventWait]*workflow.EventCondition
	// readErrorCollector receives the read errors of all cached conditions. Each condition has its
	// own runEnv, which forwards its errors here.
	readErrorCollector runEnv
}

func newConditionCache() *conditionCache {
	return &conditionCache{byWait: make(map[*eventWait]*workflow.EventCondition)}
}

// evaluateCondition evaluates the condition of the wait w against the event e. If err is not nil,
// the workflow run could not be read, and the caller must repeat the evaluation.
func (t *leaderTerm) evaluateCondition(ctx context.Context, m *eventMatcher, w *eventWait, e *model.Event, text job.JSON) (matches bool, failed *job.RunError, err error) {
	c := t.eventWaits.conditionCache
	defer func() {
		if c.conditions.RetainedBytes() > t.ConditionCacheBytes || c.readErrorCollector.firstErr != nil {
			t.eventWaits.conditionCache = newConditionCache()
		}
	}()
	size, decoded := c.conditions.RetainedBytes(), c.conditions.DecodeCost()
	condition := c.byWait[w]
	if condition == nil {
		if condition, err = t.loadCondition(ctx, c, w); condition == nil {
			return false, nil, ignoreNotFound(err)
		}
		c.byWait[w] = condition
	}
	b := m.workBudget.newBudget(m.workflow, e)
	matches, failed = condition.Matches(text, b)
	// Do not charge the workflow's budget for decoding values. Decoding happens only on a cache
	// miss, and another workflow may have caused the miss by filling the shared cache. The
	// matcher's time slice is still charged for the work, on the next line.
	m.workBudget.refundedCost += c.conditions.DecodeCost() - decoded
	m.sliceCostUsed += eventCompareCost + b.Used() + min((c.conditions.RetainedBytes()-size)/cachedBytesPerCostUnit, matchCostPerSlice)
	switch {
	case c.readErrorCollector.firstErr != nil:
		return false, nil, ignoreNotFound(c.readErrorCollector.firstErr)
	case b.Err() != nil:
		return false, &job.RunError{Kind: "expression", Message: waitWorkLimitMessage}, nil //nolint:nilerr // only the step fails
	}
	return matches, failed, nil
}

func (t *leaderTerm) loadCondition(ctx context.Context, c *conditionCache, w *eventWait) (*workflow.EventCondition, error) {
	d, err := t.Definitions.Get(ctx, w.matcher.workflow, w.run.Version)
	if err != nil {
		return nil, err
	}
	return c.conditions.ConditionForStep(d, w.stepID, func() (*model.Run, workflow.Env, error) {
		r, err := t.Machine.WorkflowRun(ctx, w.run.ID)
		return r, &runEnv{term: t, ctx: ctx, run: r, now: t.wallNow(), forwardErrorsTo: &c.readErrorCollector}, err
	})
}

// ignoreNotFound returns nil for a NotFound error, and err otherwise. NotFound means that the run
// or its workflow was deleted. The run's steps then need no further processing.
func ignoreNotFound(err error) error {
	if err != nil && job.KindOf(err) == job.NotFound {
		return nil
	}
	return err
}

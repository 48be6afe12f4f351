package runs

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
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
	byWait     map[*eventWait]*workflow.EventFilter
	// readErrorCollector receives the read errors of all cached conditions. Each condition has its
	// own runEnv, which forwards its errors here.
	readErrorCollector runEnv
}

func newConditionCache() *conditionCache {
	return &conditionCache{byWait: make(map[*eventWait]*workflow.EventFilter)}
}

// evaluateCondition evaluates the condition of the wait w against an event. If err is not nil,
// the workflow run could not be read, and the caller must repeat the evaluation.
func (t *leaderTerm) evaluateCondition(ctx context.Context, m *eventMatcher, w *eventWait, event job.JSON) (matches bool, failed *job.RunError, err error) {
	c := t.eventWaits.conditionCache
	size := c.conditions.RetainedBytes()
	if c.byWait[w] == nil {
		c.byWait[w], err = t.loadCondition(ctx, c, w)
		if err != nil {
			return false, nil, ignoreNotFound(err)
		}
	}
	b := budget.Unlimited()
	matches, failed = c.byWait[w].Matches(event, b)
	m.sliceCostUsed += eventCompareCost + b.Used() + (c.conditions.RetainedBytes()-size)/cachedBytesPerCostUnit
	err = c.readErrorCollector.firstErr
	if err != nil || c.conditions.RetainedBytes() > t.ConditionCacheBytes {
		t.eventWaits.conditionCache = newConditionCache()
	}
	return matches && err == nil, failed, ignoreNotFound(err)
}

func (t *leaderTerm) loadCondition(ctx context.Context, c *conditionCache, w *eventWait) (*workflow.EventFilter, error) {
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

package workflow

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// These constants are used to estimate heap use, in bytes. The heap tests in the runs package
// compare the estimates with measurements.
const (
	decodedBytesPerCostUnit = 64
	parsedBytesPerCostUnit  = 10
	definitionOverheadBytes = 16 << 10
	viewOverheadBytes       = 512
	conditionOverheadBytes  = 128
	inputFieldOverheadBytes = 128
)

// EstimatedHeapBytes returns an estimate of the heap memory, in bytes, that the definition of a
// whole workflow uses.
func (d *Definition) EstimatedHeapBytes() int { return d.estimatedHeapBytes }

// EventConditionCache caches the run data that waiting steps need in order to evaluate their
// conditions against events. It also tracks the size of that data. The iterations of a loop share
// one copy of their parent run's row and decoded values.
//
// Nothing is evicted. To free the memory, drop the cache and every EventFilter that it returned.
// The zero value is ready for use. The cache is not safe for concurrent use.
type EventConditionCache struct {
	countedDefinitions map[*Definition]struct{}
	views              map[runViewKey]*runView
	retainedBytes      int
}

type runViewKey struct {
	def             *Definition
	run             job.ID
	transitionCount uint64
}

// RetainedBytes estimates the heap bytes that c and its conditions retain.
func (c *EventConditionCache) RetainedBytes() int { return c.retainedBytes }

// ConditionForStep returns the event condition of a step that waits for an
// event. d must be the definition of the whole workflow, not of a loop body. ConditionForStep calls
// load only if the condition refers to the run's data. If load fails, ConditionForStep returns that
// error.
func (c *EventConditionCache) ConditionForStep(
	d *Definition, stepID string, load func() (*model.Run, Env, error),
) (*EventFilter, error) {
	s := d.stepsByID[stepID]
	if s == nil || !s.waitsForEvent() {
		return nil, job.Errorf(job.NotFound, "step_not_found", "step %s does not wait for an event", stepID)
	}

	if c.views == nil {
		c.countedDefinitions = make(map[*Definition]struct{})
		c.views = make(map[runViewKey]*runView)
	}
	if _, ok := c.countedDefinitions[d]; !ok {
		c.countedDefinitions[d] = struct{}{}
		c.retainedBytes += d.estimatedHeapBytes
	}

	filter := new(*s.handler.(*waitStep).event) // checked by waitsForEvent
	filter.waitingStep = s
	c.retainedBytes += conditionOverheadBytes
	if filter.condition == nil || filter.condition.readsOnly(triggerPayloadRoot) {
		filter.waitingRun = c.sharedView(s.definition, new(model.Run), nil)
		return filter, nil
	}

	r, env, err := load()
	if err != nil {
		return nil, err
	}
	filter.waitingRun = c.sharedView(s.definition, r, env)
	return filter, nil
}

// sharedView returns the cached runView for the current state of r. It creates the view on first
// use.
func (c *EventConditionCache) sharedView(d *Definition, r *model.Run, env Env) *runView {
	key := runViewKey{d, r.ID, r.TransitionCount}
	v := c.views[key]
	if v == nil {
		v = newRunView(d, r, env)
		v.conditionCache = c
		c.views[key] = v
		c.retainedBytes += viewOverheadBytes + r.Msgsize() + 8*len(v.stepStates)
	}
	return v
}

// addCachedBytes records that a runView has cached more data. It does nothing if c is nil, which is
// the case for a runView that lasts only one transition.
func (c *EventConditionCache) addCachedBytes(bytes, decodeSteps int) {
	if c != nil {
		c.retainedBytes += bytes + decodeSteps*decodedBytesPerCostUnit
	}
}

package workflow

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/budget"
)

// Estimates of heap use, in bytes. The heap tests in package runs compare them with measurements.
const (
	decodedBytesPerStep = 64
	parsedBytesPerStep  = 10
	definitionBytes     = 16 << 10
	viewBytes           = 512
	conditionBytes      = 128
	inputFieldBytes     = 128
)

// Size estimates the heap bytes of a whole workflow's definition.
func (d *Definition) Size() int { return d.size }

// HeapBytesIfEventTriggered returns EstimatedHeapBytes if the workflow has an event trigger, and
// zero otherwise.
func (d *Definition) TriggerBytes() int {
	for i := range d.Triggers {
		if d.Triggers[i].Event != nil {
			return d.size
		}
	}
	return 0
}

// Conditions holds the data that the conditions of waiting steps read, and tracks its size. The
// iterations of a loop share their parent's row and decoded values. Nothing is evicted: to free the
// memory, drop the cache and all of its EventCondition values. The zero value is ready for use. It is
// not safe for concurrent use.
type Conditions struct {
	definitions map[*Definition]struct{}
	views       map[viewKey]*runView
	size        int
	decodeSteps int
}

type viewKey struct {
	def        *Definition
	run        job.ID
	transition uint64
}

// Condition is the event filter of one waiting step.
type Condition struct {
	event Event
}

// Size estimates the heap bytes that c and its conditions retain.
func (c *Conditions) Size() int { return c.size }

// DecodeCost returns the total work of decoding the values that c has cached.
func (c *Conditions) DecodeSteps() int { return c.decodeSteps }

// Add returns the condition of a step of the whole workflow d, or nil if the step does not wait for an
// event. It calls load only if the condition reads the run, and returns the error of load.
func (c *Conditions) Add(d *Definition, stepID string, load func() (*job.Run, Env, error)) (*Condition, error) {
	s := d.byID[stepID]
	if s == nil || !s.waitsForEvent() {
		return nil, nil //nolint:nilnil // documented above
	}
	if c.views == nil {
		c.definitions, c.views = make(map[*Definition]struct{}), make(map[viewKey]*runView)
	}
	if _, ok := c.definitions[d]; !ok {
		c.definitions[d], c.size = struct{}{}, c.size+d.size
	}
	x := &Condition{event: *s.handler.(*waitStep).event} //nolint:forcetypeassert // checked by waitsForEvent
	c.size += conditionBytes
	if x.event.cond == nil || !x.event.cond.readsRun() {
		x.event.waitingRun = c.sharedView(s.definition, new(job.Run), nil)
		return x, nil
	}
	r, w, err := load()
	if err != nil {
		return nil, err
	}
	x.event.waitingRun = c.sharedView(s.definition, r, w)
	return x, nil
}

// sharedView returns the shared view of a run.
func (c *Conditions) sharedView(d *Definition, r *job.Run, w Env) *runView {
	key := viewKey{d, r.ID, r.TransitionCount}
	v := c.views[key]
	if v == nil {
		v = newRunView(d, r, w)
		v.conditions, c.views[key] = c, v
		c.size += viewBytes + r.Msgsize() + 8*len(v.stepStates)
	}
	return v
}

// Matches is like Event.Matches.
func (c *Condition) Matches(event job.JSON, b *budget.Budget) (bool, *job.RunError) {
	return c.event.Matches(event, b)
}

// addCachedBytes records that a view has cached more data. c is nil for the view of a transition.
func (c *Conditions) addCachedBytes(bytes, decodeSteps int) {
	if c != nil {
		c.size += bytes + decodeSteps*decodedBytesPerStep
		c.decodeSteps += decodeSteps
	}
}

// readsRun reports whether an expression names anything but the event.
func (e *expression) readsRun() bool {
	if e.variable != nil {
		return e.variable.root != triggerPayloadRoot
	}
	return slices.ContainsFunc(e.program.vars, func(n namedVariable) bool { return n.variable.root != triggerPayloadRoot })
}

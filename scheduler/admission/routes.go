package admission

import "github.com/orrery-io/orrery/internal/model"

// Route is the way in which a job enters the cluster. It determines which of its task's options the job can have.
type Route uint8

// The routes. An Admitter admits a Request unless it was returned by For.
const (
	// Request is a job that a client submits, or that a handler starts without waiting for it.
	Request Route = iota
	Tick
	// Backfill is one of several ticks that are created together.
	Backfill
	Step
	Callback
	FailureHandler
	// AwaitedStep is a step of a run that a job waits for.
	AwaitedStep
	AwaitedChild
	Compensation
	// payloadOnly validates the payload of a call or an edit.
	payloadOnly
)

// RouteCount is the number of routes that create jobs.
const RouteCount = payloadOnly

// routeRules describes the exceptions of a route.
type routeRules struct {
	// ignored holds the options that a job never takes from its task.
	ignored model.OptionSet
	// optional holds the options that a job does without if they would make it invalid. These are the routes
	// of stored work, which no client can correct, and which must not stop when a task gets an option.
	optional model.OptionSet
	// silent suppresses the job's warning about ignored options.
	silent bool
	// raisesAttempts gives a job with an ordering key job.DefaultOrderedAttempts.
	raisesAttempts bool
}

const (
	everyOption = ^model.OptionSet(0)
	merging     = model.OptionDebounce | model.OptionCollect
	timing      = model.OptionOrdering | model.OptionDelay
	keys        = model.OptionSet(model.FieldConcurrency|model.FieldRate|model.FieldFairness) | model.OptionUnique
)

var rulesByRoute = [...]routeRules{
	Request:        {raisesAttempts: true},
	Tick:           {ignored: merging, optional: timing | keys},
	Backfill:       {ignored: model.DeduplicationOptions, optional: timing | keys},
	Step:           {ignored: model.DeduplicationOptions, optional: timing},
	Callback:       {ignored: model.DeduplicationOptions, optional: timing, raisesAttempts: true},
	FailureHandler: {ignored: model.DeduplicationOptions, optional: timing},
	AwaitedStep:    {ignored: model.DeduplicationOptions | model.OptionOrdering, optional: timing},
	AwaitedChild:   {ignored: model.DeduplicationOptions}, // see Ancestors for the ordering key
	Compensation:   {ignored: model.DeduplicationOptions | model.OptionDelay | model.OptionExpiry, silent: true},
	payloadOnly:    {ignored: everyOption, silent: true},
}

// For returns an Admitter for the jobs of a route. It shares its caches and its budget with the receiver.
func (a *Admitter) For(route Route) *Admitter {
	c := *a
	c.route = route
	return &c
}

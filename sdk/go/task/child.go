package task

import "github.com/orrery-io/orrery/api"

// Child describes a job or workflow run whose result is an Out. Create it with [Definition.With],
// [Definition.Each] or agent.Workflow. A handler starts it with agent.Invoke, Map, MapSettled, Race
// or Detach.
type Child[Out any] struct {
	// Name is the job type or the workflow.
	Name string
	// Input is the job's payload or the run's input.
	Input any
	// Options holds a job's other fields, and may be shared with other children. It is nil for a workflow.
	Options *api.Submission
	// WorkflowVersion is the version of a workflow to run, or zero for the latest. It must be zero for a job.
	WorkflowVersion int
}

// With returns a child job with the given payload.
func (d Definition[In, Out]) With(payload In, options ...Option) Child[Out] {
	s := d.Submission(payload, options...)
	return Child[Out]{Name: s.Type, Input: s.Payload, Options: &s}
}

// Each returns one child job for each payload.
func (d Definition[In, Out]) Each(payloads []In, options ...Option) []Child[Out] {
	d.warnAboutPayload()
	children := make([]Child[Out], len(payloads))
	for i, payload := range payloads {
		if len(options) > 0 || len(d.Without) > 0 {
			children[i] = d.With(payload, options...)
			continue
		}
		// Share the options, because a map can have 100,000 children.
		children[i] = Child[Out]{Name: d.Type, Input: payload, Options: (*api.Submission)(&d)}
	}
	return children
}

package workflow

import "github.com/orrery-io/orrery/api/job"

// Definition is a workflow that is ready for use, by several goroutines. It never changes.
type Definition struct {
	Name        string
	Description string
	// Timeout is how long a run may take without its pauses, Retention how long it is kept after its end;
	// zero means no limit, and the cluster's default.
	Timeout   job.Duration
	Retention job.Duration
	// Concurrency bounds the runs with the same key that go on at once; nil means no bound.
	Concurrency *Concurrency
	Triggers    []Trigger

	input     *inputSchema
	output    *template
	key       *template
	onFailure failurePolicy
	// main and last are the steps, and those that are done last.
	main, finally branch
	// steps are all of its runs, with those that undo others behind; order is how a turn looks at them.
	steps []*step
	order []stepVisit
	// byID has all steps, also those of what is done again and again.
	byID map[string]*step
	// owner is the step that does this again and again; nil for the whole workflow.
	owner *step
	// hasCompensation means that a run of it has something to undo, as far as that is known.
	hasCompensation bool
	// hasActions means that the engine does something for it, or waits for an event.
	hasActions bool
	// actionTemplates is the number of templates with expressions in call and notify steps.
	actionTemplates int
	// size estimates the heap bytes of the whole workflow. It is zero for the body of a step.
	size int
}

// Concurrency bounds runs. Their key comes from Definition.Key.
type Concurrency struct {
	Limit int
	// WhenFull is job.QueueWhenFull, job.DropWhenFull or job.CancelOldest.
	WhenFull job.WhenFull
}

// Approval is what a step asks people for.
type Approval struct {
	// By are the names of those who may answer, Roles the roles; without both it is everybody who may
	// write to the run.
	By    []string `json:"by,omitempty"`
	Roles []string `json:"roles,omitempty"`
	// Count is how many have to approve.
	Count int `json:"count"`
	// Form is a JSON Schema of what is to be filled in; nil is nothing.
	Form job.JSON `json:"form,omitempty"`
}

// Node is one step in the graph of a definition.
type Node struct {
	ID string `json:"id"`
	// Kind is the word that makes the step what it is, such as "job" or "parallel".
	Kind string `json:"kind"`
	// Name says what it does: the type of the job, the workflow, the signal.
	Name string `json:"name,omitempty"`
	// Needs are the steps for which it waits.
	Needs []string `json:"needs,omitempty"`
	// Within is the step that it is a part of, Branch which part; "" is none.
	Within string `json:"within,omitempty"`
	Branch string `json:"branch,omitempty"`
	// Each means that it is done for many items, Undo that it can be undone.
	Each bool `json:"each,omitempty"`
	Undo bool `json:"undo,omitempty"`
	// Finally means that it is done last, whatever became of the run.
	Finally bool `json:"finally,omitempty"`
	// Signal is the one for which the step waits; "" for none.
	Signal string `json:"signal,omitempty"`
	// Approval is what the step asks people for; nil for others.
	Approval *Approval `json:"approval,omitempty"`
}

// Options are what Parse knows from others.
type Options struct {
	// ParseSubmission reads the fields that a job step has of a submission, as one JSON object with "type"
	// and "payload". It has no clock and keeps nothing of what it is given. Nil is the function Submission.
	ParseSubmission func(raw []byte) (*job.Template, []job.FieldError)
	// Stored means that the cluster has already accepted the definition, so the limit on the number
	// of triggers does not apply.
	Stored bool
}

// Problem is something that is wrong with a definition.
type Problem struct {
	// Line and Column count from 1, in characters.
	Line   int `json:"line"`
	Column int `json:"column"`
	// Path is the place in the definition: steps[2].with.
	Path string `json:"path,omitempty"`
	// Message is a sentence.
	Message string `json:"message"`
}

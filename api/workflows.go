package api

import "github.com/orrery-io/orrery/api/job"

// Workflow is a workflow with one version of its definition.
type Workflow struct {
	job.Workflow
	Source string         `json:"source,omitempty" doc:"The definition as it was given; lists leave it out."`
	Input  JSONObject     `json:"input,omitempty" doc:"The JSON Schema of the input; absent when none is declared."`
	Steps  []WorkflowStep `json:"steps,omitempty" doc:"The graph of its steps; lists leave it out."`
}

// WorkflowList is a page of workflows, ordered by name.
type WorkflowList struct {
	Workflows  []*Workflow `json:"workflows"`
	NextCursor string      `json:"next_cursor,omitempty" doc:"Where the next page begins; absent on the last one."`
}

// WorkflowVersions lists the versions of a workflow.
type WorkflowVersions struct {
	Versions []*job.WorkflowVersion `json:"versions" doc:"Newest first."`
}

// WorkflowDiff is the difference between two versions of a workflow.
type WorkflowDiff struct {
	From int    `json:"from" doc:"The older version."`
	To   int    `json:"to" doc:"The newer version."`
	Diff string `json:"diff" doc:"The lines that differ, as diff -u writes them; empty when none do."`
}

// WorkflowCheck is the result of validating a workflow definition.
type WorkflowCheck struct {
	Valid    bool              `json:"valid" doc:"Whether it can be set."`
	Problems []WorkflowProblem `json:"problems" doc:"What is wrong with it, and where."`
	Steps    []WorkflowStep    `json:"steps,omitempty" doc:"The graph of its steps, if it is valid."`
	Plan     []PlannedStep     `json:"plan,omitempty" doc:"Which steps a run would do, if it is valid and the parameter input was given."`
	Input    JSONObject        `json:"input,omitempty" doc:"The JSON Schema of the input; absent when none is declared."`
}

// WorkflowProblem is a validation error in a workflow definition.
type WorkflowProblem struct {
	// Line and Column count from 1, in characters.
	Line   int `json:"line"`
	Column int `json:"column"`
	// Path is the place in the definition: steps[2].with.
	Path string `json:"path,omitempty"`
	// Message is a sentence.
	Message string `json:"message"`
}

// WorkflowStep is one node in the step graph of a workflow.
type WorkflowStep struct {
	ID string `json:"id"`
	// Kind is the word that makes the step what it is, such as "job" or "parallel".
	Kind string `json:"kind"`
	// Name says what it does: the type of the job, the workflow, the signal.
	Name string `json:"name,omitempty"`
	// Needs are the steps for which it waits.
	Needs []string `json:"needs,omitempty"`
	// ParentStep is the step that contains this one, and Branch is the branch of it. Both are "" for a
	// top-level step.
	ParentStep string `json:"within,omitempty"`
	Branch     string `json:"branch,omitempty"`
	// IsLoop is set if the step runs for many items, and HasCompensation if it can be rolled back.
	IsLoop          bool `json:"each,omitempty"`
	HasCompensation bool `json:"undo,omitempty"`
	// Finally means that it is done last, whatever became of the run.
	Finally bool `json:"finally,omitempty"`
	// Signal is the one for which the step waits; "" for none.
	Signal string `json:"signal,omitempty"`
	// Approval is what the step asks people for; nil for others.
	Approval *Approval `json:"approval,omitempty"`
}

// Approval specifies who can approve a step and the form that they fill in.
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

// WorkflowPlan predicts the steps that a run would execute.
type WorkflowPlan struct {
	Version int           `json:"version" doc:"That of the definition."`
	Input   JSONObject    `json:"input,omitempty" doc:"The input with its defaults; absent when there is none."`
	Steps   []PlannedStep `json:"steps" doc:"All steps, in the order of the definition."`
}

// PlannedStep is the prediction for one step in a WorkflowPlan.
type PlannedStep struct {
	ID string `json:"id"`
	// Prediction is "run", "skip", "fail", or "maybe" when that depends on what other steps give.
	Prediction string `json:"will"`
	// Reason says why, for all but those that run.
	Reason string `json:"reason,omitempty"`
	// Items is for how many items it is done; zero is unknown, or one that has none.
	Items int64 `json:"items,omitempty"`
}

// JSONObject is an encoded JSON object.
type JSONObject []byte

// MarshalJSON returns the object unchanged, or null if it is empty.
func (o JSONObject) MarshalJSON() ([]byte, error) { return job.JSON(o).MarshalJSON() }

// UnmarshalJSON stores a copy of data.
func (o *JSONObject) UnmarshalJSON(data []byte) error { return (*job.JSON)(o).UnmarshalJSON(data) }

package api

import "github.com/orrery-io/orrery/api/job"

// Workflow is a workflow with one version of its definition.
type Workflow struct {
	job.Workflow
	Source string         `json:"source,omitempty" doc:"The definition's original source. Omitted in workflow lists."`
	Input  JSONObject     `json:"input,omitempty" doc:"The JSON Schema for the input. Absent if the workflow declares no input."`
	Steps  []WorkflowStep `json:"steps,omitempty" doc:"The step graph. Omitted in workflow lists."`
}

// WorkflowList is a page of workflows, ordered by name.
type WorkflowList struct {
	Workflows  []*Workflow `json:"workflows"`
	NextCursor string      `json:"next_cursor,omitempty" doc:"Pass this value as the cursor parameter to get the next page. Absent on the last page."`
}

// WorkflowVersions lists the versions of a workflow.
type WorkflowVersions struct {
	Versions []*job.WorkflowVersion `json:"versions" doc:"The versions, newest first."`
}

// WorkflowDiff is the difference between two versions of a workflow.
type WorkflowDiff struct {
	From int    `json:"from" doc:"The older version."`
	To   int    `json:"to" doc:"The newer version."`
	Diff string `json:"diff" doc:"The changes in unified diff format. Empty if the versions are identical."`
}

// WorkflowValidation is the result of validating a workflow definition.
type WorkflowValidation struct {
	Valid    bool              `json:"valid" doc:"True if the definition is valid and can be saved."`
	Problems []WorkflowProblem `json:"problems" doc:"The validation errors and their locations."`
	Steps    []WorkflowStep    `json:"steps,omitempty" doc:"The step graph. Present if the definition is valid."`
	Plan     []PlannedStep     `json:"plan,omitempty" doc:"The steps that a run would execute. Present if the definition is valid and the input parameter was given."`
	Input    JSONObject        `json:"input,omitempty" doc:"The JSON Schema for the input. Absent if the workflow declares no input."`
}

// WorkflowProblem is a validation error in a workflow definition.
type WorkflowProblem struct {
	// Line and Column locate the error in the source. Both start at 1, and Column counts
	// characters.
	Line   int `json:"line"`
	Column int `json:"column"`
	// Path locates the error in the definition's structure, as in "steps[2].with".
	Path string `json:"path,omitempty"`
	// Message describes the error.
	Message string `json:"message"`
}

// WorkflowStep is one node in the step graph of a workflow.
type WorkflowStep struct {
	ID string `json:"id"`
	// Kind is the keyword that determines the step's type, such as "job" or "parallel".
	Kind string `json:"kind"`
	// Name is the job type, workflow or signal that the step refers to.
	Name string `json:"name,omitempty"`
	// Needs lists the IDs of the steps that this step waits for.
	Needs []string `json:"needs,omitempty"`
	// ParentStep is the ID of the step that contains this step. Branch names the parent's branch
	// that this step belongs to. Both are "" for a top-level step.
	ParentStep string `json:"parent,omitempty"`
	Branch     string `json:"branch,omitempty"`
	// IsLoop is set if the step runs once per item. HasCompensation is set if the step can be
	// rolled back.
	IsLoop          bool `json:"loop,omitempty"`
	HasCompensation bool `json:"has_compensation,omitempty"`
	// IsRollout is set if the step runs a job, a workflow or nested steps once per agent. Such a step
	// is also a loop.
	IsRollout bool `json:"rollout,omitempty"`
	// Finally is set if the step is in the finally list of the workflow or of an enclosing step, at
	// any depth. A run cannot be retried from such a step.
	Finally bool `json:"finally,omitempty"`
	// Signal is the name of the signal that the step waits for, or "".
	Signal string `json:"signal,omitempty"`
	// Approval describes the required approval. It is nil unless this is an approval step.
	Approval *Approval `json:"approval,omitempty"`
}

// Approval specifies who can approve a step and the form that they fill in.
type Approval struct {
	// By lists the identities that may vote. Roles lists roles and single sign-on groups, of which a
	// voter needs one. A voter must satisfy both lists, and always needs the approve permission.
	By    []string `json:"by,omitempty"`
	Roles []string `json:"roles,omitempty"`
	// AllowSelf lets the identity that started the run approve the step.
	AllowSelf bool `json:"allow_self,omitempty"`
	// Count is the number of approvals required.
	Count int `json:"count"`
	// Form is the JSON Schema of the form that approvers fill in, or nil if there is no form.
	Form job.JSON `json:"form,omitempty"`
}

// WorkflowPlan predicts the steps that a run would execute.
type WorkflowPlan struct {
	Version int           `json:"version" doc:"The version of the workflow definition."`
	Input   JSONObject    `json:"input,omitempty" doc:"The input with defaults applied. Absent if there is no input."`
	Steps   []PlannedStep `json:"steps" doc:"All steps, in definition order."`
}

// PlannedStep is the prediction for one step in a WorkflowPlan.
type PlannedStep struct {
	ID string `json:"id"`
	// Action is "run", "skip", "fail" or "maybe". The value "maybe" means that the outcome depends
	// on the results of other steps.
	Action string `json:"action"`
	// Reason explains the action. It is empty if Action is "run".
	Reason string `json:"reason,omitempty"`
	// Items is the number of items of a loop step. It is zero if the number is unknown or the step
	// is not a loop.
	Items int64 `json:"items,omitempty"`
	// Targets is set for a step with an "agents" field.
	Targets []RolloutTarget `json:"targets,omitempty" doc:"For an agents step, the targets and batches that it would have if it started now. Absent if they depend on other steps."`
}

// JSONObject is an encoded JSON object.
type JSONObject []byte

// MarshalJSON returns the object unchanged, or null if it is empty.
func (o JSONObject) MarshalJSON() ([]byte, error) { return job.JSON(o).MarshalJSON() }

// UnmarshalJSON stores a copy of data.
func (o *JSONObject) UnmarshalJSON(data []byte) error { return (*job.JSON)(o).UnmarshalJSON(data) }

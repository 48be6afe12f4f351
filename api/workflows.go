package api

import "github.com/orrery-io/orrery/api/job"

// Workflow is a workflow with one version of its definition.
type Workflow struct {
	job.Workflow
	// Source is the definition's original source. Omitted in workflow lists.
	Source string `json:"source,omitempty"`
	// Input is the JSON Schema for the input. Absent if the workflow declares no input.
	Input JSONObject `json:"input,omitempty"`
	// Steps holds the step graph. Omitted in workflow lists.
	Steps []WorkflowStep `json:"steps,omitempty"`
	// RunAs is the identity whose permissions this version uses. Omitted in workflow lists, and if the version
	// has every permission.
	RunAs string `json:"run_as,omitempty"`
}

// WorkflowList is a page of workflows, ordered by name.
type WorkflowList struct {
	Workflows []*Workflow `json:"workflows"`
	// Pass this value as the cursor parameter to get the next page. Absent on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
}

// WorkflowVersions is a page of the versions of a workflow.
type WorkflowVersions struct {
	// Versions holds the versions, newest first.
	Versions []*job.WorkflowVersion `json:"versions"`
	// Pass this value as the cursor parameter to get the next page. Absent on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
}

// WorkflowDiff is the difference between two versions of a workflow.
type WorkflowDiff struct {
	// From is the older version.
	From int `json:"from"`
	// To is the newer version.
	To int `json:"to"`
	// Diff is the changes in unified diff format. Empty if the versions are identical.
	Diff string `json:"diff"`
}

// WorkflowValidation is the result of validating a workflow definition.
type WorkflowValidation struct {
	// Valid is true if the definition is valid and can be saved.
	Valid bool `json:"valid"`
	// Problems holds the validation errors and their locations.
	Problems []WorkflowProblem `json:"problems"`
	// Steps holds the step graph. Present if the definition is valid.
	Steps []WorkflowStep `json:"steps,omitempty"`
	// Plan holds the steps that a run would execute. Present if the definition is valid and the input
	// parameter was given.
	Plan []PlannedStep `json:"plan,omitempty"`
	// Input is the JSON Schema for the input. Absent if the workflow declares no input.
	Input JSONObject `json:"input,omitempty"`
}

// WorkflowProblem is a validation error in a workflow definition.
type WorkflowProblem struct {
	// Line is the line number of the problem, starting at 1.
	Line int `json:"line"`
	// Column is the column number in characters, starting at 1.
	Column int `json:"column"`
	// Path is the path of the affected field in the definition.
	//
	// Path locates the error in the definition's structure, as in "steps[2].with".
	Path string `json:"path,omitempty"`
	// Message is a description of the problem.
	Message string `json:"message"`
}

// WorkflowStep is one node in the step graph of a workflow.
type WorkflowStep struct {
	// ID is the step's ID.
	ID string `json:"id"`
	// Kind is the kind of step.
	//
	// Kind is the keyword that determines the step's type, such as "job" or "parallel".
	Kind string `json:"kind"`
	// Name is the step's target, such as a job type, a workflow name or a signal name.
	Name string `json:"name,omitempty"`
	// Needs holds the IDs of the steps that must finish before this step starts.
	Needs []string `json:"needs,omitempty"`
	// ParentStep is the ID of the step that contains this step.
	ParentStep string `json:"parent,omitempty"`
	// Branch is the branch of the parent step that contains this step.
	Branch string `json:"branch,omitempty"`
	// IsLoop reports whether the step runs once for each item in a list.
	IsLoop bool `json:"loop,omitempty"`
	// HasCompensation reports whether the step has a compensation that rolls it back.
	HasCompensation bool `json:"has_compensation,omitempty"`
	// IsRollout reports whether the step runs a job, a workflow or nested steps once per agent. `GET
	// /v1/runs/{id}/targets` lists the agents of such a step.
	IsRollout bool `json:"rollout,omitempty"`
	// Finally reports whether the step is in a `finally` list, either directly or nested inside another step.
	// The list can belong to the workflow or to a step. You cannot retry a run from a step in a `finally`
	// list.
	Finally bool `json:"finally,omitempty"`
	// Signal is the name of the signal that the step waits for.
	Signal string `json:"signal,omitempty"`
	// Approval is the approval that the step requires.
	Approval *Approval `json:"approval,omitempty"`
}

// Approval specifies who can approve a step and the form that they fill in.
type Approval struct {
	// By holds the identities that may vote.
	By []string `json:"by,omitempty"`
	// Roles and single sign-on groups, of which a voter needs one. If both `by` and `roles` are empty, anyone
	// with the approve permission may vote.
	Roles []string `json:"roles,omitempty"`
	// AllowSelf reports whether the identity that started the run may approve the step.
	AllowSelf bool `json:"allow_self,omitempty"`
	// Count is the number of approvals required.
	Count int `json:"count"`
	// Form is the JSON Schema of the form that voters fill in.
	Form job.JSON `json:"form,omitempty"`
}

// WorkflowPlan predicts the steps that a run would execute.
type WorkflowPlan struct {
	// Version is the version of the workflow definition.
	Version int `json:"version"`
	// Input is the input with defaults applied. Absent if there is no input.
	Input job.JSON `json:"input,omitempty"`
	// All steps, in definition order.
	Steps []PlannedStep `json:"steps"`
}

// PlannedStep is the prediction for one step in a WorkflowPlan.
type PlannedStep struct {
	// ID is the step's ID.
	ID string `json:"id"`
	// Action is the predicted action: run, skip, fail, or maybe if it depends on the output of other steps.
	Action string `json:"action"`
	// Reason is the reason for the predicted action, if the action is skip, fail or maybe.
	Reason string `json:"reason,omitempty"`
	// Items is the number of items in a loop step. Omitted if it is not known in advance.
	Items int64 `json:"items,omitempty"`
	// For an agents step, the targets and batches that it would have if it started now. Absent if they depend
	// on other steps.
	Targets []RolloutTarget `json:"targets,omitempty"`
}

// JSONObject is an encoded JSON object.
type JSONObject []byte

// MarshalJSON returns the object unchanged, or null if it is empty.
func (o JSONObject) MarshalJSON() ([]byte, error) { return job.JSON(o).MarshalJSON() }

// UnmarshalJSON stores a copy of data.
func (o *JSONObject) UnmarshalJSON(data []byte) error { return (*job.JSON)(o).UnmarshalJSON(data) }

// WorkflowRequest holds the writable fields of a Workflow. PUT /v1/workflows/{name} accepts it in place of
// a bare definition.
type WorkflowRequest struct {
	// Source is the definition in YAML or JSON.
	Source string `json:"source"`
	// RunAs is the identity whose permissions the version uses. Defaults to the definition's run_as, or else to you.
	RunAs string `json:"run_as,omitempty"`
}

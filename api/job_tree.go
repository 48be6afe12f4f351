package api

import "github.com/orrery-io/orrery/api/job"

// JobSteps is a page of a job's finished durable steps, in the order in which they finished.
type JobSteps struct {
	Steps []job.Step `json:"steps"`
	// Pass this value as the cursor parameter to get the next page. Absent on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
}

// JobChildren is a page of the children of one durable step, in input order.
type JobChildren struct {
	Children []job.Child `json:"children"`
	// Pass this value as the cursor parameter to get the next page. Absent on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
}

// The kinds of a TreeNode that is not a step.
const (
	TreeJob = "job"
	TreeRun = "run"
)

// TreeNode is a job, one of its durable steps, or a workflow run that a step started.
type TreeNode struct {
	// Kind is job, run, or the kind of a step: step, sleep, wait, invoke, map, race or detach.
	Kind string `json:"kind"`
	// Name is the job's type, the run's workflow or the step's name.
	Name string `json:"name"`
	// ID is the ID of the job or run. Omitted for a step.
	ID job.ID `json:"id,omitempty"`
	// Deleted is true if only the parent's record of the job or run remains.
	Deleted bool `json:"deleted,omitempty"`
	// Number is a finished step's position in GET /v1/jobs/{id}/steps, starting at 1.
	Number int `json:"number,omitempty"`
	// State is the state of the job or run, or suspended. A step is waiting, completed,
	// failed or cancelled.
	State string `json:"state"`
	// Detail is a short text for people: an error, the reason for a wait, or the start of a result.
	Detail string `json:"detail,omitempty"`
	// FailedStep is the name of the step that caused a job's error, if any.
	FailedStep string `json:"failed_step,omitempty"`
	// StartedAt is when the job or run was created, or when the step began.
	StartedAt job.Time `json:"started_at"`
	// FinishedAt is when the job, run or step finished. Omitted if it has not.
	FinishedAt job.Time `json:"finished_at,omitempty,omitzero"`
	// RunTimeMS is the duration of a job's stored attempts or of a step's function, in milliseconds.
	RunTimeMS int64 `json:"run_time_ms"`
	// Periods holds the last 20 attempts of a job, or the call of a step's function.
	Periods []TimelinePeriod `json:"periods,omitempty"`
	// Nodes holds the steps of a job in the order in which they started, or the children of a step, failures first.
	Nodes []*TreeNode `json:"nodes,omitempty"`
	// Omitted is the number of steps or children that are not in `nodes`.
	Omitted int `json:"omitted,omitempty"`
}

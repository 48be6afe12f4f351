package job

// Limits on child jobs. Workflow runs that a step starts count as children.
const (
	// MaxChildren is the maximum number of children of one job, over all its steps.
	MaxChildren = 100_000
	// MaxDescendants is the maximum number of descendants of a job that has no parent.
	MaxDescendants = 1_000_000
	// MaxChildDepth is the maximum number of ancestors of a job.
	MaxChildDepth = 16
)

// Parent identifies the durable step that created a job or run and waits for it.
type Parent struct {
	// Job is the ID of the parent job.
	Job ID `json:"job" msg:"j"`
	// Step is the name of the parent's step.
	Step string `json:"step" msg:"s"`
	// Index is the child's position in the step, starting at 0.
	Index int `json:"index" msg:"i,omitempty"`
	// Root is the ID of the job at the top of the tree.
	Root ID `json:"root" msg:"r"`
	// Depth is the number of jobs above the child.
	Depth int `json:"depth" msg:"d"`
	// Pinned reports whether the child inherited a pinned version, which applies from its first attempt.
	Pinned bool `json:"pinned,omitempty" msg:"p,omitempty"`
}

// Children summarizes the children of a step. The counts stop changing when the step ends.
type Children struct {
	// Count is the number of children that the handler asked for.
	Count int `json:"count" msg:"n,omitempty"`
	// Created is the number of children that have been created.
	Created int `json:"created" msg:"cr,omitempty"`
	// Completed is the number of children that succeeded.
	Completed int `json:"completed" msg:"co,omitempty"`
	// Failed is the number of children that finished in any other state.
	Failed int `json:"failed" msg:"f,omitempty"`
	// Child is the ID of the job or run that produced the step's result, or else of the first that failed.
	Child ID `json:"child,omitempty" msg:"c,omitempty"`
	// Index is the position of that child in the step. The signals and timers of a race follow its children.
	Index int `json:"index,omitempty" msg:"i,omitempty"`
	// Stored is the number of children on record. After a retry of the job, it can exceed `created`.
	Stored int `json:"stored" msg:"so,omitempty"`
}

// ChildStepState is the state of a ChildStep.
type ChildStepState string

// The states of a ChildStep. Retrying the finished job makes its child steps wait again.
const (
	// ChildStepWaiting means that the step creates its children or waits for them.
	ChildStepWaiting ChildStepState = "waiting"
	// ChildStepCancelled means that the job finished before the step did.
	ChildStepCancelled ChildStepState = "cancelled"
)

// ChildReuse is how a retried step treats the children that it already has.
type ChildReuse string

// The values of ChildReuse.
const (
	// ReuseRecorded resumes the children with their recorded input, whatever the handler passes.
	ReuseRecorded ChildReuse = "recorded"
	// ReuseResumable replaces the children that cannot be resumed. An operator retried this step by name.
	ReuseResumable ChildReuse = "resumable"
)

// ChildStep is an invoke, map or race step that has no final outcome yet.
type ChildStep struct {
	// Name is the name of the step.
	Name string `json:"name" msg:"n"`
	// Kind is invoke, map or race.
	Kind StepKind `json:"kind" msg:"k"`
	// State is waiting or cancelled.
	State ChildStepState `json:"state" msg:"st"`
	// Children counts the step's children.
	Children Children `json:"children" msg:"c"`
	// StartedAt is when the step began.
	StartedAt Time `json:"started_at" msg:"sa"`
	// Until is when the step times out. Omitted if it has no timeout.
	Until Time `json:"until,omitempty,omitzero" msg:"u,omitempty"`
	// At is when the step was cancelled.
	At Time `json:"at,omitempty,omitzero" msg:"a,omitempty"`
	// Error is the error of the first child that failed.
	Error *Failure `json:"error,omitempty" msg:"e,omitempty"`
	// Blocked is why the remaining children cannot be created yet, such as a quota.
	Blocked string `json:"blocked,omitempty" msg:"b,omitempty"`
	// Awaited reports whether the step is new since the last suspension, or that suspension waited for it.
	Awaited bool `json:"awaited,omitempty" msg:"aw,omitempty"`
	// Waits holds the signals and timers of a race.
	Waits []StepWait `json:"waits,omitempty" msg:"ws,omitempty"`
	// After is as in a finished step.
	After int `json:"after,omitempty" msg:"af,omitempty"`
	// Digest is as in a finished step.
	Digest string `json:"digest,omitempty" msg:"dg,omitempty"`
	// Reopened is true from a retry of the job until its handler reaches the step again.
	Reopened bool `json:"reopened,omitempty" msg:"ro,omitempty"`
	// Reuse is how a retry of the job treats the children on record. Omitted for a plain retry, which keeps
	// the completed children and resumes the others.
	Reuse ChildReuse `json:"reuse,omitempty" msg:"ru,omitempty"`
}

// AsStep returns the record of s without a result.
func (s *ChildStep) AsStep() Step {
	return Step{
		Name:      s.Name,
		Kind:      s.Kind,
		After:     s.After,
		Digest:    s.Digest,
		Children:  new(s.Children),
		Error:     s.Error,
		StartedAt: s.StartedAt,
		At:        s.At,
	}
}

// Child is a parent's record of one child. It is kept as long as the parent, even if the child is deleted.
type Child struct {
	// Index is the child's position in its step, starting at 0.
	Index int `json:"index" msg:"i,omitempty"`
	// ID is the ID of the job or run.
	ID ID `json:"id" msg:"id"`
	// Type is the job's type. Omitted for a run.
	Type string `json:"type,omitempty" msg:"t,omitempty"`
	// Workflow is the run's workflow. Omitted for a job.
	Workflow string `json:"workflow,omitempty" msg:"w,omitempty"`
	// State is the state in which the child finished. It is pending until then.
	State State `json:"state" msg:"st"`
	// CreatedAt is when the child was created.
	CreatedAt Time `json:"created_at" msg:"ca"`
	// FinishedAt is when the child finished.
	FinishedAt Time `json:"finished_at,omitempty,omitzero" msg:"fa,omitempty"`
	// Result is the child's result. Omitted if it has become the result of the step.
	Result JSON `json:"result,omitempty" msg:"r,omitempty"`
	// Binary reports whether the child returned bytes, in which case result is a base64 string.
	Binary bool `json:"binary,omitempty" msg:"b,omitempty"`
	// Error is why the child did not succeed, or why its result was not stored. A long message is truncated.
	Error *Failure `json:"error,omitempty" msg:"e,omitempty"`
	// HasProgress reports whether an unsuccessful child may have completed work that a new child would repeat.
	HasProgress bool `json:"has_progress,omitempty" msg:"p,omitempty"`
}

package api

import "github.com/orrery-io/orrery/api/job"

// JobRetryRequest is the body of POST /v1/jobs/{id}/retry. Set at most one field.
type JobRetryRequest struct {
	// From is a durable step to run again, together with the steps that began after it ended. They get new
	// idempotency keys, and the job's buffered signals are dropped.
	From string `json:"from,omitempty"`
	// Only is a failed durable step to run again. Its completed children and all later steps are kept.
	Only string `json:"only,omitempty"`
	// UseRecorded resumes a job that has diverged. Its recorded steps keep their input and their outcomes.
	UseRecorded bool `json:"use_recorded,omitempty"`
}

// RetryAdvice is a retry that can recover a job.
type RetryAdvice struct {
	// Job is the job to retry, which can be an ancestor or a descendant of the explained job.
	Job job.ID `json:"job"`
	JobRetryRequest
}

// RetryPlan describes what a retry would do.
type RetryPlan struct {
	// Revision is the job's revision. Send it in the retry's If-Match header.
	Revision uint64 `json:"revision"`
	// Jobs holds the jobs whose steps the retry changes. For a step that starts its children again, it includes
	// the child that failed.
	Jobs []RetriedJob `json:"jobs"`
	// FormerParent is a job that no longer waits for the retried child. The child runs alone, and that parent keeps
	// the recorded failure. Omitted if there is none.
	FormerParent job.ID `json:"former_parent,omitempty"`
}

// RetriedJob is the part of a RetryPlan that affects one job.
type RetriedJob struct {
	ID   job.ID `json:"id"`
	Type string `json:"type"`
	// Steps holds the steps that run again if the handler reaches them.
	Steps []RetriedStep `json:"steps"`
	// Reactions names the steps that ran after the retried step had failed. If they reversed earlier work, as
	// a refund does, this retry does not restore it.
	Reactions []string `json:"reactions,omitempty"`
	// DroppedSignals holds the names of the buffered signals that are dropped.
	DroppedSignals []string `json:"dropped_signals,omitempty"`
}

// RetriedStep is a durable step whose outcome a retry discards.
type RetriedStep struct {
	Name string `json:"name"`
	// Kind is step, sleep, wait, invoke, map, race or detach.
	Kind job.StepKind `json:"kind"`
	// State is completed, failed or cancelled.
	State string `json:"state"`
	// KeepsChildren reports whether the step keeps its completed children and resumes the others.
	KeepsChildren bool `json:"keeps_children,omitempty"`
	// RepeatedChildren is the number of completed children that run again.
	RepeatedChildren int `json:"repeated_children,omitempty"`
	// RestartedChildren is the number of other children that start again, and repeat their completed steps.
	RestartedChildren int `json:"restarted_children,omitempty"`
}

package model

import "github.com/orrery-io/orrery/api/job"

// ValidateStepSpec is like ValidateSpec, but for the job of a workflow step. It also rejects
// absolute times, idempotency keys, batches, dependencies and deduplication.
//
// Deduplication is rejected because a step must get its own job. The job must not be merged into an
// existing job, or be replaced by a later submission.
func ValidateStepSpec(s *Spec) []job.FieldError {
	var errs fieldErrors
	errs.forbid("/run_at", s.RunAt != 0, "is not allowed in a step; use delay, or add a wait step before this step")
	errs.forbid("/expires_at", s.ExpiresAt != 0, "is not allowed in a step; use expires_in")
	errs.forbid("/idempotency_key", s.IdempotencyKey != "", "is not allowed in a step, because a step's job is already created only once")
	errs.forbid("/batch", s.Batch != 0, "is not allowed in a step, because the job belongs to the run")
	errs.forbid("/unique", s.Unique != nil, "is not allowed in a step; set a key on the run instead")
	errs.forbid("/debounce", s.Debounce != nil, "is not allowed in a step")
	errs.forbid("/collect", s.Collect != nil, "is not allowed in a step")
	errs.forbid("/depends_on", s.DependsOn != nil, "is not allowed in a step; use the needs field to list the step's dependencies")
	errs.forbid("/on_failure", s.OnFailure != "", "is not allowed in a step; set it for the whole workflow to choose what a failed step does, or in the job type's defaults to name a failure handler")

	if len(errs) > 0 {
		return errs[:1]
	}
	return ValidateSpec(s)
}

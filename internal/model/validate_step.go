package model

import "github.com/orrery-io/orrery/api/job"

// ValidateStepSpec is like ValidateSpec, but for the job of a workflow step. It also rejects
// absolute times, idempotency keys, batches, dependencies and deduplication.
//
// Deduplication is rejected because a step must get its own job. The job must not be merged into an
// existing job, or be replaced by a later submission.
func ValidateStepSpec(s *Spec) []job.FieldError {
	for _, x := range []struct {
		set             bool
		pointer, detail string
	}{
		{s.RunAt != 0, "/run_at", "is not allowed in a step; use delay, or add a wait step before this step"},
		{s.ExpiresAt != 0, "/expires_at", "is not allowed in a step; use expires_in"},
		{s.IdempotencyKey != "", "/idempotency_key", "is not allowed in a step, because a step's job is already created only once"},
		{s.Batch != 0, "/batch", "is not allowed in a step, because the job belongs to the run"},
		{s.Unique != nil, "/unique", "is not allowed in a step; set a key on the run instead"},
		{s.Debounce != nil, "/debounce", "is not allowed in a step"},
		{s.Collect != nil, "/collect", "is not allowed in a step"},
		{s.DependsOn != nil, "/depends_on", "is not allowed in a step; use the needs field to list the step's dependencies"},
	} {
		if x.set {
			return []job.FieldError{{Pointer: x.pointer, Detail: x.detail}}
		}
	}
	return ValidateSpec(s)
}

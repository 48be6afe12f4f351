package model

import (
	"bytes"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
	"github.com/orrery-io/orrery/internal/shared/validate"
)

// ValidateBatchSpec returns the validation errors of a batch definition, including its callbacks.
func ValidateBatchSpec(s *BatchSpec) []job.FieldError {
	var errs fieldErrors
	errs.checkDescription("/description", s.Description)
	errs = append(errs, ValidateTags(s.Tags)...)
	errs = append(errs, validate.Labels("/metadata", s.Metadata)...)

	errs.addAll("/on_success", validateCallback(s.OnSuccess))
	errs.addAll("/on_failure", validateCallback(s.OnFailure))
	errs.addAll("/on_complete", validateCallback(s.OnComplete))

	if n := s.Msgsize() - s.AddedFieldBytes(); n > job.MaxBatchSpecBytes {
		errs.add("", "has %d bytes, not counting its jobs; the limit is %d, so keep callback payloads small",
			n, job.MaxBatchSpecBytes)
	}
	return errs
}

// validateCallback returns the validation errors of a batch callback, which may be nil.
func validateCallback(t *Template) []job.FieldError {
	if t == nil {
		return nil
	}

	errs := fieldErrors(ValidateSpec(&t.Spec))
	errs.forbid("/run_at", t.RunAt != 0, "is not allowed in a callback, which is submitted when the batch finishes; use delay to run it later")
	errs.forbid("/expires_at", t.ExpiresAt != 0, "is not allowed in a callback, because the batch's finish time is unknown; use expires_in")
	errs.forbid("/idempotency_key", t.IdempotencyKey != "", "is not allowed in a callback, which is already submitted at most once")
	errs.forbid("/batch", t.Batch != 0, "is not allowed in a callback, because a callback job automatically joins the parent batch, if there is one")
	errs.forbid("/unique", t.Unique != nil, "is not allowed in a callback, which is submitted even if a duplicate exists")
	errs.forbid("/debounce", t.Debounce != nil, "is not allowed in a callback, which is submitted only once")
	errs.forbid("/collect", t.Collect != nil, "is not allowed in a callback, which is submitted only once")
	errs.forbid("/depends_on", t.DependsOn != nil, "is not allowed in a callback; add the dependencies to the batch instead")
	return errs
}

// ValidateTypeSpec returns the validation errors of a job type. For the payload schema, it checks
// only the size and nesting depth.
func ValidateTypeSpec(spec *job.TypeSpec) []job.FieldError {
	var errs fieldErrors
	errs.checkDescription("/description", spec.Description)
	if size := len(spec.Schema); size > job.MaxSchemaBytes {
		errs.add("/schema", "is %d bytes; the limit is %d", size, job.MaxSchemaBytes)
	} else if depth := spec.Schema.Depth(); depth > job.MaxJSONDepth {
		errs.add("/schema", "is nested %d levels deep; the limit is %d", depth, job.MaxJSONDepth)
	}

	// The defaults are valid if a job that inherits all of them is.
	probe := Spec{Type: "x"}
	NormalizeSpec(&probe)
	const allFields = ^FieldSet(0)
	ApplyDefaults(spec.Defaults, &probe, allFields)
	errs.addAll("/defaults", ValidateSpec(&probe))

	errs.checkEntries("/error_rules", len(spec.ErrorRules), job.MaxErrorPolicies)
	for i, rule := range spec.ErrorRules {
		errs.addAll(fmt.Sprintf("/error_rules/%d", i), validateErrorRule(rule))
	}
	return append(errs, ValidateRetention(spec.Retention, "/retention")...)
}

func validateErrorRule(rule job.ErrorPolicy) (errs fieldErrors) {
	if isText(rule.Match, job.MaxErrorMatchBytes) {
		errs.report("/match", job.ValidateErrorPattern(rule.Match))
	} else {
		errs.add("/match", "must be an error kind such as \"timeout\" or a pattern with *, and must be 1 to %d bytes of printable text",
			job.MaxErrorMatchBytes)
	}

	if rule.Action < job.ErrorRetry || rule.Action > job.ErrorSnooze {
		errs.add("/action", "must be retry, fail or snooze")
	}
	errs.checkDuration("/delay", rule.Delay)
	if rule.Action == job.ErrorFail && rule.Delay != 0 {
		errs.add("/delay", "is allowed only with the actions retry and snooze")
	}
	return errs
}

// TypeSpecsEqual reports whether two job type definitions are equal.
func TypeSpecsEqual(a *job.TypeSpec, b *job.TypeSpec) bool {
	encodedA, errA := (*jobcodec.TypeSpec)(a).MarshalMsg(nil)
	encodedB, errB := (*jobcodec.TypeSpec)(b).MarshalMsg(nil)
	return errA == nil && errB == nil && bytes.Equal(encodedA, encodedB)
}

// ValidateRetention returns the validation errors of the retention policy r, which may be nil. The
// last argument is the policy's JSON pointer, which is the prefix for each error's location.
func ValidateRetention(r *job.Retention, pointer string) []job.FieldError {
	var errs fieldErrors
	for _, s := range job.States {
		errs.checkDuration(pointer+"/"+s.String(), r.ForState(s))
	}
	return errs
}

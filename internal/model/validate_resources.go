package model

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// ValidateBatchSpec returns the validation errors of a batch definition, including its callbacks.
func ValidateBatchSpec(s *BatchSpec) []job.FieldError {
	var errs []job.FieldError
	if n := len(s.Description); n > job.MaxDescriptionBytes {
		errs = append(errs, job.FieldError{Pointer: "/description", Detail: fmt.Sprintf("is %d bytes long; the limit is %d", n, job.MaxDescriptionBytes)})
	}
	if !isPrintable(strings.ReplaceAll(s.Description, "\n", "")) {
		errs = append(errs, job.FieldError{Pointer: "/description", Detail: "must not contain control characters other than newlines"})
	}
	errs = append(errs, ValidateTags(s.Tags)...)
	errs = append(errs, ValidateLabels("/metadata", s.Metadata)...)
	errs = append(errs, validateCallback(s.OnSuccess, "/on_success")...)
	errs = append(errs, validateCallback(s.OnFailure, "/on_failure")...)
	errs = append(errs, validateCallback(s.OnComplete, "/on_complete")...)
	if n := s.Msgsize(); n > job.MaxBatchSpecBytes {
		errs = append(errs, job.FieldError{Detail: fmt.Sprintf("has %d bytes, not counting its jobs; the limit is %d, so keep callback payloads small", n, job.MaxBatchSpecBytes)})
	}
	return errs
}

// validateCallback returns the validation errors of a batch callback, which may be nil.
func validateCallback(t *Template, pointer string) []job.FieldError {
	if t == nil {
		return nil
	}
	errs := ValidateSpec(&t.Spec)
	for _, x := range []struct {
		set             bool
		pointer, detail string
	}{
		{t.RunAt != 0, "/run_at", "is not allowed in a callback, which is submitted when the batch finishes; use delay to run it later"},
		{t.ExpiresAt != 0, "/expires_at", "is not allowed in a callback, because the batch's finish time is unknown; use expires_in"},
		{t.IdempotencyKey != "", "/idempotency_key", "is not allowed in a callback, which is already submitted at most once"},
		{t.Batch != 0, "/batch", "is not allowed in a callback, because a callback job automatically joins the parent batch, if there is one"},
		{t.Unique != nil, "/unique", "is not allowed in a callback, which is submitted even if a duplicate exists"},
		{t.Debounce != nil, "/debounce", "is not allowed in a callback, which is submitted only once"},
		{t.Collect != nil, "/collect", "is not allowed in a callback, which is submitted only once"},
		{t.DependsOn != nil, "/depends_on", "is not allowed in a callback; add the dependencies to the batch instead"},
	} {
		if x.set {
			errs = append(errs, job.FieldError{Pointer: x.pointer, Detail: x.detail})
		}
	}
	for i := range errs {
		errs[i].Pointer = pointer + errs[i].Pointer
	}
	return errs
}

// ValidateTypeSpec returns the validation errors of a job type. For the payload schema, it checks
// only the size and nesting depth.
func ValidateTypeSpec(s *job.TypeSpec) []job.FieldError {
	var errs []job.FieldError
	bad := func(pointer, format string, args ...any) {
		errs = append(errs, job.FieldError{Pointer: pointer, Detail: fmt.Sprintf(format, args...)})
	}
	if n := len(s.Description); n > job.MaxDescriptionBytes {
		bad("/description", "is %d bytes long; the limit is %d", n, job.MaxDescriptionBytes)
	}
	if !isPrintable(strings.ReplaceAll(s.Description, "\n", "")) {
		bad("/description", "must not contain control characters other than newlines")
	}
	if n := len(s.Schema); n > job.MaxSchemaBytes {
		bad("/schema", "is %d bytes; the limit is %d", n, job.MaxSchemaBytes)
	} else if d := s.Schema.Depth(); d > job.MaxJSONDepth {
		bad("/schema", "is nested %d levels deep; the limit is %d", d, job.MaxJSONDepth)
	}
	probe := Spec{Type: "x"}
	NormalizeSpec(&probe)
	ApplyDefaults(s.Defaults, &probe, ^FieldSet(0))
	for _, e := range ValidateSpec(&probe) {
		errs = append(errs, job.FieldError{Pointer: "/defaults" + e.Pointer, Detail: e.Detail})
	}
	if n := len(s.ErrorRules); n > job.MaxErrorPolicies {
		bad("/error_rules", "has %d entries; the limit is %d", n, job.MaxErrorPolicies)
	}
	for i, p := range s.ErrorRules {
		at := fmt.Sprintf("/error_rules/%d", i)
		if p.Match == "" || len(p.Match) > job.MaxErrorMatchBytes || !isPrintable(p.Match) {
			bad(at+"/match", "must be an error kind such as \"timeout\" or a pattern with *, and must be 1 to %d bytes of printable text", job.MaxErrorMatchBytes)
		} else if problem := job.ValidateErrorPattern(p.Match); problem != "" {
			bad(at+"/match", "%s", problem)
		}
		if p.Action < job.ErrorRetry || p.Action > job.ErrorSnooze {
			bad(at+"/action", "must be retry, fail or snooze")
		}
		if p.Delay < 0 || p.Delay > job.MaxDuration {
			bad(at+"/delay", "must be between 0 and 100 years")
		}
		if p.Action == job.ErrorFail && p.Delay != 0 {
			bad(at+"/delay", "is allowed only with the actions retry and snooze")
		}
	}
	return append(errs, ValidateRetention(s.Retention, "/retention")...)
}

// TypeSpecsEqual reports whether two job type definitions are equal.
func TypeSpecsEqual(s *job.TypeSpec, o *job.TypeSpec) bool {
	x, err1 := s.MarshalMsg(nil)
	y, err2 := o.MarshalMsg(nil)
	return err1 == nil && err2 == nil && bytes.Equal(x, y)
}

// ValidateRetention returns the validation errors of the retention policy r, which may be nil. The
// last argument is the policy's JSON pointer, which is the prefix for each error's location.
func ValidateRetention(r *job.Retention, pointer string) (errs []job.FieldError) {
	for _, s := range job.States {
		if d := r.ForState(s); d < 0 || d > job.MaxDuration {
			errs = append(errs, job.FieldError{Pointer: pointer + "/" + s.String(), Detail: "must be between 0 and 100 years"})
		}
	}
	return errs
}

// ValidateTwinState returns a description of why state is not a valid twin state or patch, or "" if
// it is valid.
func ValidateTwinState(state job.JSON) string {
	switch {
	case len(state) > job.MaxTwinStateBytes:
		return fmt.Sprintf("has %d bytes; the limit is %d", len(state), job.MaxTwinStateBytes)
	case !state.Valid() || bytes.TrimSpace(state)[0] != '{':
		return "is not a JSON object"
	case state.Depth() > job.MaxJSONDepth:
		return fmt.Sprintf("is nested more than %d levels deep", job.MaxJSONDepth)
	}
	return ""
}

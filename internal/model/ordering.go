package model

import "github.com/orrery-io/orrery/api/job"

// IsOrdered reports whether the spec has an ordering key, or an expression for one.
func (s *Spec) IsOrdered() bool { return s.OrderingKey != "" || s.OrderingKeyFrom != "" }

// DefaultsAreOrdered is like Spec.IsOrdered for a job type's defaults, which may be nil.
func DefaultsAreOrdered(d *job.Defaults) bool {
	return d != nil && (d.OrderingKey != "" || d.OrderingKeyFrom != "")
}

// inheritsOrdering reports whether a job takes its ordering key from its type. An empty key does not override
// the type's. Neither does a template from cluster version 1, which lacks FieldOrdering.
func inheritsOrdering(s *Spec, omitted FieldSet) bool {
	return omitted&FieldOrdering != 0 || !s.IsOrdered()
}

// SaveOrderingKey stores an ordering key in t, next to the expression that computed it.
func (t *Template) SaveOrderingKey(key, expression string) {
	if key != "" && inheritsOrdering(&t.Spec, t.OmittedFields) {
		t.OmittedFields |= FieldOrdering // the saved key must not pass for the template's own
	}
	t.OrderingKey = key
	t.OrderingKeyFrom = expression
}

// ValidateOrdering returns the errors of a spec's ordering key, including the options that it conflicts with.
func ValidateOrdering(s *Spec) []job.FieldError { return validateOrdering(s) }

// validateOrdering rejects the options that could reorder a key's jobs or make them wait for each other.
func validateOrdering(s *Spec) (errs fieldErrors) {
	if !s.IsOrdered() {
		return nil
	}

	if s.OrderingKey != "" {
		errs.report("/ordering_key", ValidateLimitKey(s.OrderingKey))
	}
	const problem = "cannot be combined with an ordering key, which the job or its type sets"
	errs.forbid("/depends_on", s.DependsOn != nil, problem)
	errs.forbid("/debounce", s.Debounce != nil, problem)
	errs.forbid("/collect", s.Collect != nil, problem)
	errs.forbid("/unique/on_conflict", s.Unique != nil && s.Unique.OnConflict == job.ConflictReplace, problem)
	return errs
}

package model

import (
	"cmp"

	"github.com/orrery-io/orrery/api/job"
)

// DefaultsOf builds a job type's defaults from the values in s. The FieldSet argument lists the
// fields that the user specified explicitly. If the user specified no fields, DefaultsOf returns
// nil.
func DefaultsOf(s *Spec, named FieldSet) *job.Defaults {
	if named == 0 {
		return nil
	}
	d := &job.Defaults{
		Queue:       s.Queue,
		MaxAttempts: s.MaxAttempts,
		Timeout:     s.Timeout,
		Lease:       s.Lease,
		Tags:        s.Tags,
		Concurrency: s.Concurrency,
		Rate:        s.Rate,
		FairnessKey: s.FairnessKey,
		Requires:    s.Requires,
		Placement:   s.Placement,
		OnFailure:   s.OnFailure,
	}
	if named&FieldQueue == 0 {
		d.Queue = ""
	}
	if named&FieldMaxAttempts == 0 {
		d.MaxAttempts = 0
	}
	if named&FieldPriority != 0 {
		d.Priority = new(s.Priority)
	}
	if named&FieldRetry != 0 {
		d.Retry = new(s.Retry)
	}
	return d
}

// ApplyDefaults sets each omitted field of s to its default from d. If d is nil, s is left
// unchanged. ApplyDefaults does not evaluate key expressions.
func ApplyDefaults(d *job.Defaults, s *Spec, omitted FieldSet) {
	if d == nil || omitted == 0 {
		return
	}
	if omitted&FieldQueue != 0 && d.Queue != "" {
		s.Queue = d.Queue
	}
	if omitted&FieldPriority != 0 && d.Priority != nil {
		s.Priority = *d.Priority
	}
	inheritsRetry := omitted&FieldRetry != 0 && d.Retry != nil
	if inheritsRetry {
		s.Retry = *d.Retry
	}
	if omitted&FieldMaxAttempts != 0 && (d.MaxAttempts != 0 || inheritsRetry) {
		s.MaxAttempts = cmp.Or(d.MaxAttempts, DefaultAttempts(s.Type, inheritsRetry))
	}
	if omitted&FieldTimeout != 0 && d.Timeout != 0 {
		s.Timeout = d.Timeout
	}
	if omitted&FieldLease != 0 && d.Lease != 0 {
		s.Lease = d.Lease
	}
	if omitted&FieldTags != 0 && len(d.Tags) > 0 {
		s.Tags = d.Tags
	}
	if omitted&FieldConcurrency != 0 && len(d.Concurrency) > 0 {
		s.Concurrency = d.Concurrency
	}
	if omitted&FieldRate != 0 && len(d.Rate) > 0 {
		s.Rate = d.Rate
	}
	if omitted&FieldRequires != 0 && d.Requires != "" {
		s.Requires = d.Requires
	}
	if omitted&FieldPlacement != 0 && d.Placement != "" {
		s.Placement = d.Placement
	}
	if omitted&FieldOnFailure != 0 && d.OnFailure != "" {
		s.OnFailure = d.OnFailure
	}
	if omitted&FieldFairness != 0 && d.FairnessKey != "" {
		s.FairnessKey = d.FairnessKey
	}
}

// ErrorPolicyFor returns the first error rule that matches a failure, or nil.
func ErrorPolicyFor(s *job.TypeSpec, f *job.Failure) *job.ErrorPolicy {
	for i := range s.ErrorRules {
		if p := &s.ErrorRules[i]; f.Matches(p.Match) {
			return p
		}
	}
	return nil
}

package model

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
)

// NormalizeScheduleSpec fills in the defaults of a schedule. It does not validate.
func NormalizeScheduleSpec(s *ScheduleSpec) {
	s.Timezone = cmp.Or(s.Timezone, "UTC")
	s.CatchUp.Window = cmp.Or(s.CatchUp.Window, job.DefaultCatchUpWindow)
	s.CatchUp.Max = cmp.Or(s.CatchUp.Max, job.DefaultCatchUpMax)
	if s.Workflow == "" {
		NormalizeSpec(&s.Template.Spec)
	}
}

// ValidateScheduleSpec returns the validation errors of a normalized schedule. It does not check
// the syntax of the expressions, time zone and exclusions. Package cron does that.
func ValidateScheduleSpec(s *ScheduleSpec) []job.FieldError {
	var errs fieldErrors
	errs.checkDescription("/description", s.Description)

	if n := len(s.Expressions); n == 0 || n > job.MaxExpressions {
		errs.add("/expressions", "has %d entries; it must have 1 to %d", n, job.MaxExpressions)
	}
	errs.checkEntries("/exclude", len(s.Exclude), job.MaxExclusions)
	for i, expression := range s.Expressions {
		errs.checkLength(fmt.Sprintf("/expressions/%d", i), expression, job.MaxExpressionBytes)
	}
	for i, exclusion := range s.Exclude {
		errs.checkLength(fmt.Sprintf("/exclude/%d", i), exclusion, job.MaxExpressionBytes)
	}

	if s.Start != 0 && s.End != 0 && s.End <= s.Start {
		errs.add("/end", "must be later than start")
	}
	if s.Jitter < 0 || s.Jitter > job.Day {
		errs.add("/jitter", "is %s; it must be at most 24h", s.Jitter)
	}
	if window := s.CatchUp.Window; window < job.Second || window > job.MaxDuration {
		errs.add("/catch_up/window", "is %s; it must be 1s to 100 years", window)
	}
	errs.checkRange("/catch_up/max", s.CatchUp.Max, 1, job.MaxCatchUpTicks)

	if s.Workflow == "" {
		return append(errs, validateScheduleTemplate(&s.Template)...)
	}
	errs.report("/workflow", job.ValidateName(s.Workflow))
	if s.Template.Type != "" {
		errs.add("/template", "cannot be combined with workflow, because a tick either submits a job or starts a run")
	}
	return errs
}

// validateScheduleTemplate returns the validation errors of a schedule's template. Every tick uses
// the same template, so absolute times are rejected. Fields that would merge or link the jobs of
// different ticks are also rejected.
func validateScheduleTemplate(t *Template) []job.FieldError {
	var errs fieldErrors
	errs.addAll("/template", ValidateSpec(&t.Spec))
	errs.forbid("/template/run_at", t.RunAt != 0, "is not allowed in a schedule; use delay to run the job later than its tick")
	errs.forbid("/template/expires_at", t.ExpiresAt != 0, "is not allowed in a schedule, because every job would expire at the same time; use expires_in")
	errs.forbid("/template/debounce", t.Debounce != nil, "is not allowed in a schedule, because each tick would postpone the job again")
	errs.forbid("/template/collect", t.Collect != nil, "is not allowed in a schedule, because it would merge several ticks into one job; fire less often instead")
	errs.forbid("/template/depends_on", t.DependsOn != nil, "is not allowed in a schedule, because every tick would depend on the same jobs")
	errs.forbid("/template/idempotency_key", t.IdempotencyKey != "", "is not allowed in a schedule, because all ticks would share one job; each tick is already recorded only once")
	errs.forbid("/template/batch", t.Batch != 0, "is not allowed in a schedule, because every tick would join the same batch, which finishes only once")
	return errs
}

// ScheduleSpecsEqual reports whether two schedule definitions are equal. The options that they take from their
// task are not part of the definitions.
func ScheduleSpecsEqual(a *ScheduleSpec, b *ScheduleSpec) bool {
	b = new(*b)
	b.Template.Task = a.Template.Task
	encodedA, errA := a.MarshalMsg(nil)
	encodedB, errB := b.MarshalMsg(nil)
	// Comparing the encodings is safe. Definitions contain no maps, whose order could vary, so
	// equal definitions have equal encodings.
	return errA == nil && errB == nil && bytes.Equal(encodedA, encodedB)
}

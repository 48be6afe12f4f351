package model

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// NormalizeScheduleSpec fills in the defaults of a schedule. It does not validate.
func NormalizeScheduleSpec(s *ScheduleSpec) {
	if s.Timezone == "" {
		s.Timezone = "UTC"
	}
	if s.CatchUp.Window == 0 {
		s.CatchUp.Window = job.DefaultCatchUpWindow
	}
	if s.CatchUp.Max == 0 {
		s.CatchUp.Max = job.DefaultCatchUpMax
	}
	if s.Workflow == "" {
		NormalizeSpec(&s.Template.Spec)
	}
}

// ValidateScheduleSpec returns the validation errors of a normalized schedule. It does not check
// the syntax of the expressions, time zone and exclusions. Package cron does that.
func ValidateScheduleSpec(s *ScheduleSpec) []job.FieldError {
	var errs []job.FieldError
	bad := func(pointer, format string, args ...any) {
		errs = append(errs, job.FieldError{Pointer: pointer, Detail: fmt.Sprintf(format, args...)})
	}
	if n := len(s.Description); n > job.MaxDescriptionBytes {
		bad("/description", "is %d bytes long; the limit is %d", n, job.MaxDescriptionBytes)
	}
	// Allow newlines. A description can have several lines, and a YAML block scalar ends with a
	// newline.
	if !isPrintable(strings.ReplaceAll(s.Description, "\n", "")) {
		bad("/description", "must not contain control characters other than newlines")
	}
	if n := len(s.Expressions); n == 0 || n > job.MaxExpressions {
		bad("/expressions", "has %d entries; it must have 1 to %d", n, job.MaxExpressions)
	}
	if n := len(s.Exclude); n > job.MaxExclusions {
		bad("/exclude", "has %d entries; the limit is %d", n, job.MaxExclusions)
	}
	lists := map[string][]string{"/expressions": s.Expressions, "/exclude": s.Exclude}
	for _, pointer := range []string{"/expressions", "/exclude"} {
		for i, x := range lists[pointer] {
			if len(x) > job.MaxExpressionBytes {
				bad(fmt.Sprintf("%s/%d", pointer, i), "is %d bytes long; the limit is %d", len(x), job.MaxExpressionBytes)
			}
		}
	}
	if s.Start != 0 && s.End != 0 && s.End <= s.Start {
		bad("/end", "must be later than start")
	}
	if s.Jitter < 0 || s.Jitter > job.Day {
		bad("/jitter", "is %s; it must be at most 24h", s.Jitter)
	}
	if w := s.CatchUp.Window; w < job.Second || w > job.MaxDuration {
		bad("/catch_up/window", "is %s; it must be 1s to 100 years", w)
	}
	if m := s.CatchUp.Max; m < 1 || m > job.MaxCatchUpTicks {
		bad("/catch_up/max", "is %d; it must be 1 to %d", m, job.MaxCatchUpTicks)
	}
	if s.Agent != "" {
		errs = append(errs, validateLocalSchedule(s)...)
	}
	if s.Workflow == "" {
		return append(errs, validateScheduleTemplate(&s.Template)...)
	}
	if detail := job.ValidateName(s.Workflow); detail != "" {
		bad("/workflow", "%s", detail)
	}
	if s.Template.Type != "" {
		bad("/template", "cannot be combined with workflow, because a tick either submits a job or starts a run")
	}
	return errs
}

// validateLocalSchedule returns the validation errors of a local schedule. An agent executes a
// local schedule by itself, so features that need the cluster are rejected.
func validateLocalSchedule(s *ScheduleSpec) []job.FieldError {
	var errs []job.FieldError
	if detail := job.ValidateName(s.Agent); detail != "" {
		errs = append(errs, job.FieldError{Pointer: "/agent", Detail: detail})
	}
	own := *s
	own.Template.Spec = TemplateSpecWithDefaults(&s.Template, nil) // the checks below must ignore limits inherited from the job type
	if text, _ := json.Marshal(&own); len(text) > job.MaxLocalScheduleBytes {
		errs = append(errs, job.FieldError{Pointer: "/template", Detail: fmt.Sprintf("makes the definition %d bytes long; the limit for a local schedule is %d", len(text), job.MaxLocalScheduleBytes)})
	}
	t := &own.Template
	for _, x := range []struct {
		set     bool
		pointer string
	}{
		{s.Workflow != "", "/workflow"},
		{t.Requires != "", "/template/requires"},
		{t.Placement != "", "/template/placement"},
		{len(t.Concurrency) > 0, "/template/concurrency"},
		{len(t.Rate) > 0, "/template/rate"},
		{t.Unique != nil, "/template/unique"},
		{len(t.Secrets) > 0, "/template/secrets"},
		{t.Delay != 0, "/template/delay"},
		{t.ExpiresIn != 0, "/template/expires_in"},
	} {
		if x.set {
			errs = append(errs, job.FieldError{Pointer: x.pointer, Detail: "cannot be combined with agent, because a local schedule runs without the cluster"})
		}
	}
	return errs
}

// validateScheduleTemplate returns the validation errors of a schedule's template. Every tick uses
// the same template, so absolute times are rejected. Fields that would merge or link the jobs of
// different ticks are also rejected.
func validateScheduleTemplate(t *Template) []job.FieldError {
	errs := ValidateSpec(&t.Spec)
	for i := range errs {
		errs[i].Pointer = "/template" + errs[i].Pointer
	}
	for _, x := range []struct {
		set     bool
		pointer string
		detail  string
	}{
		{t.RunAt != 0, "/template/run_at", "is not allowed in a schedule; use delay to run the job later than its tick"},
		{t.ExpiresAt != 0, "/template/expires_at", "is not allowed in a schedule, because every job would expire at the same time; use expires_in"},
		{t.Debounce != nil, "/template/debounce", "is not allowed in a schedule, because each tick would postpone the job again"},
		{t.Collect != nil, "/template/collect", "is not allowed in a schedule, because it would merge several ticks into one job; fire less often instead"},
		{t.DependsOn != nil, "/template/depends_on", "is not allowed in a schedule, because every tick would depend on the same jobs"},
		{t.IdempotencyKey != "", "/template/idempotency_key", "is not allowed in a schedule, because all ticks would share one job; each tick is already recorded only once"},
		{t.Batch != 0, "/template/batch", "is not allowed in a schedule, because every tick would join the same batch, which finishes only once"},
	} {
		if x.set {
			errs = append(errs, job.FieldError{Pointer: x.pointer, Detail: x.detail})
		}
	}
	return errs
}

// SameTickTimes reports whether two schedules have the same expressions, time zone, exclusions and
// bounds.
func SameTickTimes(s *ScheduleSpec, o *ScheduleSpec) bool {
	return slices.Equal(s.Expressions, o.Expressions) && slices.Equal(s.Exclude, o.Exclude) &&
		s.Timezone == o.Timezone && s.Start == o.Start && s.End == o.End
}

// ScheduleSpecsEqual reports whether two schedule definitions are equal.
func ScheduleSpecsEqual(s *ScheduleSpec, o *ScheduleSpec) bool {
	x, err1 := s.MarshalMsg(nil)
	y, err2 := o.MarshalMsg(nil)
	// Comparing the encodings is safe. Definitions contain no maps, whose order could vary, so
	// equal definitions have equal encodings.
	return err1 == nil && err2 == nil && bytes.Equal(x, y)
}

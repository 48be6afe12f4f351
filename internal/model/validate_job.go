package model

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/textutil"
)

// maxQuotedBytes is the maximum length of user input quoted in an error message.
const maxQuotedBytes = 64

// NormalizeSpec fills in the defaults of a spec. It does not validate.
func NormalizeSpec(s *Spec) {
	if s.Queue == "" {
		s.Queue = job.DefaultQueue
	}
	if s.MaxAttempts == 0 {
		s.MaxAttempts = job.DefaultMaxAttempts
	}
	if s.Placement == string(LeastLoaded) {
		s.Placement = ""
	}
	s.Secrets = nilIfEmpty(s.Secrets)
	if len(s.Retry.On) == 0 {
		s.Retry.On = nil
	}
	if len(s.Retry.Except) == 0 {
		s.Retry.Except = nil
	}
}

// ValidateSpec returns the validation errors of a normalized spec. If there are no errors, the
// state machine accepts the spec.
func ValidateSpec(s *Spec) []job.FieldError {
	var errs []job.FieldError
	bad := func(pointer, format string, args ...any) {
		errs = append(errs, job.FieldError{Pointer: pointer, Detail: fmt.Sprintf(format, args...)})
	}
	if detail := job.ValidateName(s.Type); detail != "" {
		bad("/type", "%s", detail)
	}
	if detail := job.ValidateName(s.Queue); detail != "" {
		bad("/queue", "%s", detail)
	}
	if len(s.Payload) > 0 && len(s.PayloadBytes) > 0 {
		bad("/payload_bytes", "cannot be combined with payload; set only one of them")
	}
	if n := len(s.Payload) + len(s.PayloadBytes); n > job.MaxPayloadBytes {
		bad("/payload", "is %d bytes; the limit is %d", n, job.MaxPayloadBytes)
	}
	if d := s.Payload.Depth(); d > job.MaxJSONDepth {
		bad("/payload", "is nested %d levels deep; the limit is %d", d, job.MaxJSONDepth)
	}
	if s.Priority < 0 || s.Priority > job.MaxPriority {
		bad("/priority", "is %d; it must be 0 to %d", s.Priority, job.MaxPriority)
	}
	if s.MaxAttempts < 1 || s.MaxAttempts > job.MaxAttempts {
		bad("/max_attempts", "is %d; it must be 1 to %d", s.MaxAttempts, job.MaxAttempts)
	}
	duration := func(pointer string, d, minimum job.Duration) {
		switch {
		case d == 0:
		case d < minimum:
			bad(pointer, "is %s; it must be at least %s", d, minimum)
		case d > job.MaxDuration:
			bad(pointer, "must be between 0 and 100 years")
		}
	}
	duration("/timeout", s.Timeout, job.Millisecond)
	duration("/lease", s.Lease, job.MinLease)
	duration("/retention", s.Retention, job.Millisecond)
	duration("/retry/initial", s.Retry.Initial, job.Millisecond)
	duration("/retry/max", s.Retry.Max, job.Millisecond)
	if s.Retry.Max != 0 && s.Retry.Initial > s.Retry.Max {
		bad("/retry/initial", "is %s; it must not exceed max, which is %s", s.Retry.Initial, s.Retry.Max)
	}
	if m := s.Retry.Multiplier; m != 0 && (m < 1 || m > 100 || math.IsNaN(m)) {
		bad("/retry/multiplier", "is %v; it must be 1 to 100", m)
	}
	if len(s.Retry.Delays) > job.MaxAttempts {
		bad("/retry/delays", "has %d entries; the limit is %d", len(s.Retry.Delays), job.MaxAttempts)
	}
	for i, d := range s.Retry.Delays {
		duration(fmt.Sprintf("/retry/delays/%d", i), d, 0)
	}
	if (s.Retry.Backoff == job.BackoffList) != (len(s.Retry.Delays) > 0) {
		bad("/retry/delays", "is required when backoff is \"list\", and must be omitted otherwise")
	}
	errs = append(errs, validateErrorPatterns("/retry/on", s.Retry.On)...)
	errs = append(errs, validateErrorPatterns("/retry/except", s.Retry.Except)...)
	if i := slices.Index(s.Retry.Except, "lost"); i >= 0 {
		bad(fmt.Sprintf("/retry/except/%d", i), "is \"lost\", but retry filters do not apply to lost attempts; set max_attempts to 1 to run the job at most once")
	}
	if s.ExpiresAt != 0 && s.RunAt != 0 && s.ExpiresAt <= s.RunAt {
		bad("/expires_in", "would make the job expire before it can run")
	}
	if _, problem := ParsePlacement(s.Placement); problem != "" {
		bad("/placement", "%s", problem)
	}
	errs = append(errs, ValidateTags(s.Tags)...)
	errs = append(errs, validateSecrets(s)...)
	errs = append(errs, ValidateLabels("/metadata", s.Metadata)...)
	if len(s.IdempotencyKey) > job.MaxKeyBytes || !isPrintable(s.IdempotencyKey) {
		bad("/idempotency_key", "must be at most %d bytes of printable text", job.MaxKeyBytes)
	}
	if len(s.CorrelationID) > job.MaxKeyBytes || !isPrintable(s.CorrelationID) {
		bad("/correlation_id", "must be at most %d bytes of printable text", job.MaxKeyBytes)
	}
	if len(s.Traceparent) > 64 || !isPrintable(s.Traceparent) {
		bad("/traceparent", "must be a W3C traceparent")
	}
	errs = append(errs, validateLimitKeys(s)...)
	errs = append(errs, validateDeduplication(s)...)
	return append(errs, validateDependencies(s)...)
}

// ValidateTags returns the validation errors of a list of tags.
func ValidateTags(tags []string) []job.FieldError {
	if len(tags) > job.MaxTags {
		return []job.FieldError{{Pointer: "/tags", Detail: fmt.Sprintf("has %d entries; the limit is %d", len(tags), job.MaxTags)}}
	}
	for i, t := range tags {
		if t == "" || len(t) > job.MaxTagBytes || !isPrintable(t) || strings.ContainsAny(t, ",|") || strings.TrimSpace(t) != t { // a filter could not match a tag that contains "," or "|", or that starts or ends with a space
			return []job.FieldError{{Pointer: fmt.Sprintf("/tags/%d", i), Detail: fmt.Sprintf("must be 1 to %d bytes of printable text, without \",\" or \"|\" and without leading or trailing spaces", job.MaxTagBytes)}}
		}
	}
	return nil
}

// ValidateLabels returns the validation errors of the labels at a JSON pointer.
func ValidateLabels(pointer string, labels job.Labels) []job.FieldError {
	if len(labels) > job.MaxLabels {
		return []job.FieldError{{Pointer: pointer, Detail: fmt.Sprintf("has %d entries; the limit is %d", len(labels), job.MaxLabels)}}
	}
	for _, l := range labels {
		if l.Key == "" || len(l.Key) > job.MaxLabelKeyBytes || !isPrintable(l.Key) {
			return []job.FieldError{{Pointer: pointer, Detail: fmt.Sprintf("key %q must be 1 to %d bytes of printable text", textutil.Truncate(l.Key, maxQuotedBytes), job.MaxLabelKeyBytes)}}
		}
		if len(l.Value) > job.MaxLabelValueBytes || !utf8.ValidString(l.Value) {
			return []job.FieldError{{Pointer: pointer + "/" + l.Key, Detail: fmt.Sprintf("must be at most %d bytes of UTF-8", job.MaxLabelValueBytes)}}
		}
	}
	return nil
}

// ValidateNamespace returns a description of why s is not a valid namespace name, or "" if it is
// valid. Like a DNS label, a name consists of lowercase letters, digits and hyphens.
func ValidateNamespace(s string) string {
	switch {
	case s == "":
		return "is required"
	case len(s) > job.MaxNamespaceBytes:
		return fmt.Sprintf("is %d bytes long; the limit is %d", len(s), job.MaxNamespaceBytes)
	case s[0] == '-' || s[len(s)-1] == '-':
		return "must not start or end with a hyphen"
	}
	for _, c := range s {
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' {
			return fmt.Sprintf("contains the invalid character %q; use only a to z, 0 to 9 and -", c)
		}
	}
	return ""
}

// ValidateStepName returns a description of why name is not a valid step name, or "" if it is
// valid.
func ValidateStepName(name string) string {
	if name == "" || len(name) > job.MaxNameBytes || !utf8.ValidString(name) {
		return "must be 1 to 200 bytes of valid UTF-8"
	}
	return ""
}

func isPrintable(s string) bool {
	if !utf8.ValidString(s) {
		return false
	}
	for _, c := range s {
		if c < ' ' || c == 0x7f {
			return false
		}
	}
	return true
}

// validateDependencies returns the validation errors of s.DependsOn.
func validateDependencies(s *Spec) (errs []job.FieldError) {
	d := s.DependsOn
	if d == nil {
		return nil
	}
	bad := func(pointer, format string, args ...any) {
		errs = append(errs, job.FieldError{Pointer: pointer, Detail: fmt.Sprintf(format, args...)})
	}
	switch n := len(d.Jobs) + len(d.Items); {
	case n == 0:
		bad("/depends_on/jobs", "is required; list the IDs of the jobs to wait for")
	case n > job.MaxDependencies:
		bad("/depends_on/jobs", "has %d entries; the limit is %d, so use a batch to wait for more jobs", n, job.MaxDependencies)
	}
	for i, id := range d.Jobs {
		if id < 1 || slices.Contains(d.Jobs[:i], id) {
			bad(fmt.Sprintf("/depends_on/jobs/%d", i), "is %d, which is not a valid job ID or is listed twice", id)
			break
		}
	}
	if d.OnFailure > job.DependencyFailureWait {
		bad("/depends_on/on_failure", "must be fail, continue or wait")
	}
	return errs
}

// validateDeduplication returns the validation errors of s.Unique, s.Debounce and s.Collect.
func validateDeduplication(s *Spec) (errs []job.FieldError) {
	if !s.Deduplicates() {
		return nil
	}
	bad := func(pointer, format string, args ...any) {
		errs = append(errs, job.FieldError{Pointer: pointer, Detail: fmt.Sprintf(format, args...)})
	}
	if s.Unique != nil {
		validateUnique(s.Unique, bad)
		switch {
		case s.DependsOn != nil && s.Unique.OnConflict == job.ConflictReplace:
			bad("/unique/on_conflict", "cannot be set to replace when depends_on is set, because a replaced job keeps its dependencies")
		case s.Debounce != nil:
			bad("/debounce", "cannot be combined with unique; set only one of them")
		case s.Collect != nil:
			bad("/collect", "cannot be combined with unique; set only one of them")
		}
		return errs
	}
	name, key, wait := "/debounce", "", job.Duration(0)
	if d := s.Debounce; d != nil {
		key, wait = d.Key, d.Wait
		if d.MaxWait != 0 && d.MaxWait < d.Wait {
			bad("/debounce/max_wait", "is %s; it must not be shorter than wait, which is %s", d.MaxWait, d.Wait)
		}
	}
	if c := s.Collect; c != nil {
		if s.Debounce != nil {
			bad("/collect", "cannot be combined with debounce; set only one of them")
			return errs
		}
		name, key, wait = "/collect", c.Key, c.Wait
		if c.Max < 2 || c.Max > job.MaxCollectedPayloads {
			bad("/collect/max", "is %d; it must be 2 to %d", c.Max, job.MaxCollectedPayloads)
		}
		switch {
		case len(s.PayloadBytes) > 0:
			bad("/payload_bytes", "cannot be combined with collect, which needs JSON payloads")
		case len(s.Payload) > job.MaxPayloadBytes-2 || s.Payload.Depth() >= job.MaxJSONDepth:
			bad("/payload", "cannot be collected, because collect wraps it in a JSON array, which would exceed the payload size or depth limit")
		}
	}
	if len(key) > job.MaxKeyBytes || !isPrintable(key) {
		bad(name+"/key", "must be at most %d bytes of printable text", job.MaxKeyBytes)
	}
	if wait < job.Millisecond || wait > job.MaxDuration {
		bad(name+"/wait", "is required; set it to how long to wait for more submissions, such as 10s")
	}
	switch {
	case s.RunAt != 0:
		bad(name, "cannot be combined with delay or run_at, because it determines when the job runs")
	case s.DependsOn != nil:
		bad(name, "cannot be combined with depends_on")
	case s.IdempotencyKey != "":
		// Reject an idempotency key together with debounce or collect. Those options merge several
		// submissions into one job, so the key would not identify a single submission.
		bad("/idempotency_key", "cannot be combined with %s; use the Orrery-Request-Id header to retry the submission safely", name[1:])
	}
	return errs
}

func validateUnique(u *Unique, bad func(pointer, format string, args ...any)) {
	if len(u.By) > job.MaxUniqueByFields {
		bad("/unique/by", "has %d entries; the limit is %d", len(u.By), job.MaxUniqueByFields)
	}
	for i, part := range u.By {
		if !slices.Contains(UniqueByKeywords(), part) && (part == "" || part[0] != '/' || len(part) > job.MaxJSONPointerBytes || !isPrintable(part)) {
			bad(fmt.Sprintf("/unique/by/%d", i), "is %q; it must be %s, or a JSON pointer into the payload such as /customer/id", textutil.Truncate(part, maxQuotedBytes), strings.Join(UniqueByKeywords(), ", "))
			break
		}
	}
	const waiting, active = job.StateSet(1<<job.Scheduled | 1<<job.Pending), job.StateSet(1<<job.Dispatched | 1<<job.Running)
	switch held := u.States; {
	case held == 0:
	case u.Period != 0:
		bad("/unique/period", "cannot be combined with states; set only one of them")
	case held&waiting != waiting:
		bad("/unique/states", "must include scheduled and pending, because a job stays unique at least until it starts")
	case held&active != 0 && held&active != active:
		bad("/unique/states", "must include both dispatched and running, or neither, because the job can be executing in either state")
	}
	if u.Period < 0 || u.Period > job.MaxDuration {
		bad("/unique/period", "must be between 0 and 100 years")
	}
	if u.OnConflict > job.ConflictReplace {
		bad("/unique/on_conflict", "must be return, reject or replace")
	}
}

// UniqueByKeywords returns the values that Unique.By accepts in addition to JSON pointers.
func UniqueByKeywords() []string { return []string{"payload", "queue", "tags", "type"} }

// ValidateJobEdit returns the validation errors of an edit to a job.
func ValidateJobEdit(c *job.JobChange) []job.FieldError {
	// An edit accepts the same values as a submission. To reuse ValidateSpec, put the values in a
	// spec with a dummy job type.
	s := Spec{Type: "x", Queue: c.Queue, Payload: c.Payload, PayloadBytes: c.PayloadBytes, RunAt: c.RunAt}
	if c.Priority != nil {
		s.Priority = *c.Priority
	}
	NormalizeSpec(&s)
	errs := ValidateSpec(&s)
	if c.RunAt != 0 && c.Delay != 0 {
		errs = append(errs, job.FieldError{Pointer: "/delay", Detail: "cannot be combined with run_at; set only one of them"})
	}
	if c.Delay < 0 || c.Delay > job.MaxDuration {
		errs = append(errs, job.FieldError{Pointer: "/delay", Detail: "must be between 0 and 100 years"})
	}
	return errs
}

// validateErrorPatterns validates the list of error patterns at the given JSON pointer.
func validateErrorPatterns(pointer string, patterns []string) (errs []job.FieldError) {
	if len(patterns) > job.MaxErrorPatterns {
		return []job.FieldError{{Pointer: pointer, Detail: fmt.Sprintf("has %d entries; the limit is %d", len(patterns), job.MaxErrorPatterns)}}
	}
	for i, pattern := range patterns {
		problem := job.ValidateErrorPattern(pattern)
		if problem == "" && !isPrintable(pattern) {
			problem = "must be printable text"
		}
		if problem != "" {
			errs = append(errs, job.FieldError{Pointer: fmt.Sprintf("%s/%d", pointer, i), Detail: fmt.Sprintf("is %.40q; it %s", pattern, problem)})
		}
	}
	return errs
}

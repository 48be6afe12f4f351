package model

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// JobFilter selects jobs for lists and bulk operations. A job must match every field that is set. For
// Tags and Metadata, the job must match all of the listed values. For the other list fields, one
// matching value is enough. The zero Filter matches every job in the default namespace.
type JobFilter struct {
	// Namespace is the namespace of the jobs and of all names in the filter. It is "" for the
	// default namespace.
	Namespace     string
	States        []job.State
	Queues        []string
	Types         []string
	Tags          []string // a job must have all of these tags
	Agents        []string
	Metadata      job.Labels // a job must have all of these metadata entries
	CorrelationID string
	OrderingKey   string
	PinnedVersion string
	// The time bounds are half-open: after <= t < before. Zero means no bound.
	CreatedAfter, CreatedBefore   job.Time
	FinishedAfter, FinishedBefore job.Time
	ErrorKinds                    []string
	// Error is a case-insensitive substring to find in the job's last error.
	Error string
	// ErrorGroup selects a group of dead letters. See Job.ErrorGroup.
	ErrorGroup string
	// Retrying and Owned select the jobs for which Job.Retrying and Job.Owned are true.
	Retrying, Owned bool
	// Schedules selects jobs by the name of the schedule that submitted them. Batches selects jobs
	// by the batch that they belong to.
	Schedules []string
	Batches   []job.ID
	// Text is a case-insensitive substring to find in the type, queue, tags, metadata, correlation
	// ID, error or payload.
	Text string
}

// MetadataParamPrefix is the prefix of the query parameters that filter by metadata.
const MetadataParamPrefix = "meta."

// filterField pairs a query parameter with a pointer to the JobFilter field that it sets. The pointer
// is a *[]job.State, *[]job.ID, *[]string, *string, *bool or *job.Time.
type filterField struct {
	name         string
	fieldPointer any
}

// queryFields returns the filter's query parameters, with two exceptions. Namespace is omitted
// because it is passed separately. Metadata is omitted because its parameter names are
// user-defined.
func (f *JobFilter) queryFields() []filterField {
	return []filterField{
		{"state", &f.States},
		{"retrying", &f.Retrying},
		{"owned", &f.Owned},
		{"queue", &f.Queues},
		{"type", &f.Types},
		{"tag", &f.Tags},
		{"agent", &f.Agents},
		{"schedule", &f.Schedules},
		{"batch", &f.Batches},
		{"error", &f.Error},
		{"error_kind", &f.ErrorKinds},
		{"error_group", &f.ErrorGroup},
		{"correlation_id", &f.CorrelationID},
		{"ordering_key", &f.OrderingKey},
		{"pinned_version", &f.PinnedVersion},
		{"created_after", &f.CreatedAfter},
		{"created_before", &f.CreatedBefore},
		{"finished_after", &f.FinishedAfter},
		{"finished_before", &f.FinishedBefore},
		{"text", &f.Text},
	}
}

// FilterParameterNames returns the names of the filter's query parameters, except those for
// metadata.
func FilterParameterNames() []string {
	var names []string
	for _, f := range new(JobFilter).queryFields() {
		names = append(names, f.name)
	}
	return names
}

// readableQueryReplacer removes escapes that a query string does not need, to make it easier to
// read.
var readableQueryReplacer = strings.NewReplacer("%2C", ",", "%3A", ":", "%2F", "/", "%40", "@")

// String encodes the filter as a query string, such as "state=failed&type=a,b", that ParseJobFilter
// can parse. It returns "" for a filter that matches every job.
func (f *JobFilter) String() string {
	var query strings.Builder
	put := func(name, value string) {
		if query.Len() > 0 {
			query.WriteByte('&')
		}
		query.WriteString(readableQueryReplacer.Replace(url.QueryEscape(name) + "=" + url.QueryEscape(value)))
	}

	for _, field := range f.queryFields() {
		if value := field.format(); value != "" {
			put(field.name, value)
		}
	}
	for _, l := range f.Metadata {
		put(MetadataParamPrefix+l.Key, l.Value)
	}
	return query.String()
}

// format returns the field's value as a query parameter, or "" if it is not set.
func (f *filterField) format() string {
	switch target := f.fieldPointer.(type) {
	case *[]job.State:
		return joinStrings(*target)
	case *[]job.ID:
		return joinStrings(*target)
	case *[]string:
		return strings.Join(*target, ",")
	case *string:
		return *target
	case *bool:
		if *target {
			return "true"
		}
	case *job.Time:
		return target.String()
	}
	return ""
}

func joinStrings[T fmt.Stringer](list []T) string {
	return strings.Join(convertSlice(list, func(x *T) string { return (*x).String() }), ",")
}

// ParseJobFilter is the inverse of String. It rejects unknown parameters. Ignoring a parameter would
// make the filter select more jobs than intended.
func ParseJobFilter(text string) (JobFilter, error) {
	var filter JobFilter
	params, err := url.ParseQuery(text)
	if err != nil {
		return filter, fmt.Errorf("filter: %w", err)
	}

	fields := filter.queryFields()
	meta := map[string]string{}
	for name, values := range params {
		if len(values) != 1 {
			return filter, fmt.Errorf("filter: parameter %q occurs %d times", name, len(values))
		}
		if key, ok := strings.CutPrefix(name, MetadataParamPrefix); ok {
			meta[key] = values[0]
			continue
		}

		i := slices.IndexFunc(fields, func(field filterField) bool { return field.name == name })
		if i < 0 {
			return filter, fmt.Errorf("filter: parameter %q is not supported by this version",
				textutil.Truncate(name, maxQuotedBytes))
		}
		if err := fields[i].set(values[0]); err != nil {
			return filter, fmt.Errorf("filter: %s: %w", name, err)
		}
	}

	filter.Metadata = job.LabelsOf(meta)
	return filter, nil
}

func (f *filterField) set(value string) (err error) {
	switch target := f.fieldPointer.(type) {
	case *[]job.State:
		for name := range strings.SplitSeq(value, ",") {
			state, err := job.ParseState(name)
			if err != nil {
				return err
			}
			*target = append(*target, state)
		}
	case *[]job.ID:
		for text := range strings.SplitSeq(value, ",") {
			id, err := strconv.ParseInt(text, 10, 64)
			if err != nil {
				return err
			}
			*target = append(*target, job.ID(id))
		}
	case *[]string:
		*target = strings.Split(value, ",")
	case *string:
		*target = value
	case *bool:
		*target, err = strconv.ParseBool(value)
	case *job.Time:
		return target.UnmarshalText([]byte(value))
	}
	return err
}

// Matches reports whether the filter selects j.
func (f *JobFilter) Matches(j *Job) bool {
	errorKind := ""
	if j.Error != nil {
		errorKind = j.Error.Kind
	}

	switch {
	case j.Namespace != f.Namespace,
		excludes(f.States, j.State),
		excludes(f.Queues, j.Queue),
		excludes(f.Types, j.Type),
		excludes(f.Agents, j.Agent),
		excludes(f.Schedules, j.OwningSchedule()),
		excludes(f.Batches, j.Batch),
		excludes(f.ErrorKinds, errorKind),
		len(f.ErrorKinds) > 0 && errorKind == "",
		f.Error != "" && !errorContainsText(j.Error, strings.ToLower(f.Error)),
		f.ErrorGroup != "" && f.ErrorGroup != j.ErrorGroup,
		f.PinnedVersion != "" && f.PinnedVersion != j.PinnedVersion,
		f.Retrying && !j.Retrying(),
		f.Owned && !j.Owned(),
		!InTimeRange(j.CreatedAt, f.CreatedAfter, f.CreatedBefore),
		!InTimeRange(j.FinishedAt, f.FinishedAfter, f.FinishedBefore),
		f.CorrelationID != "" && f.CorrelationID != j.CorrelationID,
		f.OrderingKey != "" && f.OrderingKey != j.OrderingKey,
		!containsAll(j.Tags, f.Tags),
		!containsAll(j.Metadata, f.Metadata):
		return false
	}
	return f.Text == "" || jobContainsText(j, strings.ToLower(f.Text))
}

// Retrying reports whether j waits for another attempt because its last one failed, timed out or was
// lost. A paused job is not retrying, and a retried dead letter starts afresh.
func (j *Job) Retrying() bool {
	if !j.State.Waiting() || j.Paused != nil {
		return false
	}

	// A job that is suspended in a durable step is retrying only if it waits to repeat a step that failed.
	if j.Steps.IsSuspended() {
		return slices.ContainsFunc(j.Steps.Waits, func(w job.StepWait) bool {
			return w.Retry != nil && w.Retry.Failures > 0
		})
	}

	if j.Failures+j.Lost == 0 {
		return false
	}
	// A later attempt may have snoozed or suspended the job, so the latest one that was not revoked decides.
	for i := range slices.Backward(j.Attempts) {
		if outcome := j.Attempts[i].Outcome; outcome != job.OutcomeRevoked {
			return !outcome.Postpones()
		}
	}
	return true
}

// Owned reports whether j finished unsuccessfully and can be retried only through its run or root job.
func (j *Job) Owned() bool {
	hasOwner := j.RunStep != nil || j.Parent != nil
	return hasOwner && j.State.Terminal() && j.State != job.Completed
}

// excludes reports whether a list of accepted values rejects x. An empty list accepts everything.
func excludes[T comparable](accepted []T, x T) bool {
	return len(accepted) > 0 && !slices.Contains(accepted, x)
}

func containsAll[T comparable](list, wanted []T) bool {
	return !slices.ContainsFunc(wanted, func(x T) bool { return !slices.Contains(list, x) })
}

// InTimeRange reports whether after <= t < before. A zero bound is ignored. A zero t, such as the
// finish time of an unfinished job, is in range only if both bounds are zero.
func InTimeRange(t, after, before job.Time) bool {
	if t == 0 {
		return after == 0 && before == 0
	}
	return t >= after && (before == 0 || t < before)
}

// CutErrorClass returns a search text without the exception class that [job.Failure.Summary] puts before a message.
// Every job that matches the text stores the result in one of its fields.
func CutErrorClass(text string) (stored string, found bool) {
	class, message, _ := strings.Cut(text, ": ")
	if message == "" || strings.Contains(class, " ") {
		return text, false
	}
	return message, true
}

// jobContainsText reports whether a searchable field of j contains the given text, which must be
// lowercase.
func jobContainsText(j *Job, text string) bool {
	hasText := func(s string) bool { return strings.Contains(strings.ToLower(s), text) }
	if slices.ContainsFunc([]string{j.Type, j.Queue, j.CorrelationID}, hasText) || slices.ContainsFunc(j.Tags, hasText) {
		return true
	}
	if errorContainsText(j.Error, text) {
		return true
	}
	for _, l := range j.Metadata {
		if hasText(l.Key) || hasText(l.Value) {
			return true
		}
	}
	return hasText(string(j.Payload))
}

// errorContainsText reports whether an error contains the given text, which must be lowercase. The error may be nil.
func errorContainsText(e *job.Failure, text string) bool {
	if e == nil {
		return false
	}

	hasText := func(s string) bool { return strings.Contains(strings.ToLower(s), text) }
	_, hasClass := CutErrorClass(text)
	return hasText(e.Message) || hasText(e.Kind) || hasClass && hasText(e.Summary())
}

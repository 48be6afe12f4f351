package eventapi

import (
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/textutil"
)

// eventFilter selects among the visible events. An empty list does not filter.
type eventFilter struct {
	visible      visibility
	types        []string // event types; a trailing * matches any suffix
	kinds        []string
	namespaces   []string
	subjectNames []string
	subjectIDs   []job.ID // for subjects that are identified by ID
	queues       []string
	jobTypes     []string
	schedules    []string
	jobIDs       []job.ID
}

func (f *eventFilter) matches(e *model.Event) bool {
	return f.visible.includes(e) &&
		(len(f.types) == 0 || slices.ContainsFunc(f.types, func(pattern string) bool { return typeMatches(pattern, string(e.Type)) })) &&
		(len(f.kinds) == 0 || slices.Contains(f.kinds, e.Subject.Kind)) &&
		(len(f.jobIDs) == 0 || slices.Contains(f.jobIDs, e.Job)) &&
		(len(f.jobTypes) == 0 || slices.Contains(f.jobTypes, e.JobType)) &&
		(len(f.queues) == 0 || slices.Contains(f.queues, e.Queue) || subjectMatches(&e.Subject, job.KindQueue, f.queues)) &&
		(len(f.schedules) == 0 || slices.Contains(f.schedules, e.Schedule) || subjectMatches(&e.Subject, job.KindSchedule, f.schedules)) &&
		(len(f.namespaces) == 0 || slices.Contains(f.namespaces, e.Subject.Namespace)) &&
		(len(f.subjectNames) == 0 || slices.Contains(f.subjectNames, e.Subject.Name) || slices.Contains(f.subjectIDs, e.Subject.ID))
}

// subjectMatches reports whether s has the given kind and one of the given names.
func subjectMatches(s *model.Subject, kind string, names []string) bool {
	return s.Kind == kind && slices.Contains(names, s.Name)
}

func parseEventFilter(q *rest.Query) eventFilter {
	f := eventFilter{
		queues: q.ValidatedNames("queue"), jobTypes: q.ValidatedNames("job_type"), schedules: q.ValidatedNames("schedule"),
		namespaces: q.ValidatedNames("namespace"), subjectNames: q.ValidatedNames("subject"),
	}
	for _, text := range f.subjectNames {
		if id, err := strconv.ParseInt(text, 10, 64); err == nil && id > 0 {
			f.subjectIDs = append(f.subjectIDs, job.ID(id))
		}
	}
	for _, text := range q.List("job") {
		id, err := strconv.ParseInt(text, 10, 64)
		if err != nil || id <= 0 {
			q.AddErrorf("invalid_value", "job", "%q is not a job ID", textutil.Excerpt(text))
		}
		f.jobIDs = append(f.jobIDs, job.ID(id))
	}
	f.types, f.kinds = parseTypePatterns(q), parseKinds(q)
	return f
}

// typeMatches reports whether an event type matches a value of the "types" parameter.
func typeMatches(pattern, name string) bool {
	prefix, isPrefix := strings.CutSuffix(pattern, "*")
	return name == pattern || isPrefix && strings.HasPrefix(name, prefix)
}

// parseTypePatterns returns the values of the "types" parameter. If a value cannot match any event
// type, whether built-in or custom, it adds a validation error to q.
func parseTypePatterns(q *rest.Query) []string {
	patterns, builtin := q.List("types"), job.EventTypes()
	for _, pattern := range patterns {
		example := pattern
		if prefix, isPrefix := strings.CutSuffix(pattern, "*"); isPrefix {
			example = prefix + "x.x"
		}
		if job.ValidateCustomEventType(example) != "" && !slices.ContainsFunc(builtin, func(name string) bool { return typeMatches(pattern, name) }) {
			q.AddErrorf("invalid_value", "types", "%s", rest.ErrorTextWithSuggestion(&job.EnumError{Value: pattern, Description: "an event type", Known: builtin}))
		}
	}
	return patterns
}

func parseKinds(q *rest.Query) []string {
	kinds, known := q.List("kind"), job.EventKinds()
	for _, kind := range kinds {
		if !slices.Contains(known, kind) {
			q.AddErrorf("invalid_value", "kind", "%s", rest.ErrorTextWithSuggestion(&job.EnumError{Value: kind, Description: "a resource kind", Known: known}))
		}
	}
	return kinds
}

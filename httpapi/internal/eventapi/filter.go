package eventapi

import (
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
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
	hasType := len(f.types) == 0 ||
		slices.ContainsFunc(f.types, func(pattern string) bool { return typeMatches(pattern, string(e.Type)) })
	if !hasType || !f.visible.includes(e) {
		return false
	}
	return f.matchesSubject(&e.Subject) && f.matchesJob(e)
}

func parseEventFilter(q *rest.Query) eventFilter {
	f := eventFilter{
		queues:       q.ValidatedNames("queue"),
		jobTypes:     q.ValidatedNames("job_type"),
		schedules:    q.ValidatedNames("schedule"),
		namespaces:   q.ValidatedNames("namespace"),
		subjectNames: q.ValidatedNames("subject"),
	}
	for _, text := range f.subjectNames {
		if id, err := strconv.ParseInt(text, 10, 64); err == nil && id > 0 {
			f.subjectIDs = append(f.subjectIDs, job.ID(id))
		}
	}

	f.jobIDs = q.IDs("job", "a job")
	f.types = parseTypePatterns(q)
	f.kinds = q.Choices("kind", "a resource kind", job.EventKinds())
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
		matchesCustom := job.ValidateCustomEventType(example) == ""
		matchesBuiltin := slices.ContainsFunc(builtin, func(name string) bool { return typeMatches(pattern, name) })
		if !matchesCustom && !matchesBuiltin {
			q.AddErrorf("invalid_value", "types", "%s", rest.ErrorTextWithSuggestion(&job.EnumError{
				Value:       pattern,
				Description: "an event type",
				Known:       builtin,
			}))
		}
	}
	return patterns
}

func (f *eventFilter) matchesSubject(s *model.Subject) bool {
	named := sliceutil.Allows(f.subjectNames, s.Name) || slices.Contains(f.subjectIDs, s.ID)
	return named && sliceutil.Allows(f.kinds, s.Kind) && sliceutil.Allows(f.namespaces, s.Namespace)
}

// matchesJob applies the filters on a job's fields. An event about a queue or schedule also matches its name.
func (f *eventFilter) matchesJob(e *model.Event) bool {
	matchesName := func(names []string, ofJob, kind string) bool {
		return sliceutil.Allows(names, ofJob) || e.Subject.Kind == kind && slices.Contains(names, e.Subject.Name)
	}
	return sliceutil.Allows(f.jobIDs, e.Job) &&
		sliceutil.Allows(f.jobTypes, e.JobType) &&
		matchesName(f.queues, e.Queue, job.KindQueue) &&
		matchesName(f.schedules, e.Schedule, job.KindSchedule)
}

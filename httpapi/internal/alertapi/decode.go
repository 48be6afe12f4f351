package alertapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/scheduler/health"
)

// maxBodyBytes is large enough for a client to send back an alert that it has fetched, including the
// alert's problems.
const maxBodyBytes = 256 << 10

// decodeSpec reads and validates a definition, and applies the defaults.
func decodeSpec(body rest.RawJSON) (*model.AlertSpec, error) {
	spec := new(model.AlertSpec)
	duration := func(field string, dst *job.Duration) rest.Field {
		return rest.FuncField(field, func(d *rest.Decoder, p rest.FieldPath, raw []byte) {
			*dst = d.Duration(p, raw, false)
			if *dst > 0 && *dst < job.Second {
				d.AddErrorf("invalid_value", p, "must be at least 1s")
			}
		})
	}

	err := body.Decode(rest.Fields{
		rest.NameField("channel", &spec.Channel),
		rest.NameField("schedule", &spec.Schedule),
		rest.NameField("queue", &spec.Queue),
		rest.NameField("type", &spec.Type),
		rest.NameField("workflow", &spec.Workflow),
		rest.StringsField("conditions", &spec.Conditions, len(health.Kinds())),
		rest.StringField("min_severity", &spec.MinSeverity),
		rest.StringsField("events", &spec.Events, job.MaxAlertEventTypes),
		rest.StringsField("custom_events", &spec.CustomEvents, job.MaxAlertEventTypes),
		rest.BoolField("all_namespaces", &spec.AllNamespaces),
		rest.StringField("run_as", &spec.RunAs),
		duration("no_success_for", &spec.NoSuccessFor),
		duration("group_wait", &spec.GroupWait),
		duration("interval", &spec.Interval),
		duration("resolve_after", &spec.ResolveAfter),
		duration("remind_every", &spec.RemindEvery),
	})
	if err != nil {
		return nil, err
	}

	for _, list := range []*[]string{&spec.Conditions, &spec.Events, &spec.CustomEvents} {
		*list = sliceutil.SortedSet(*list) // a repeated type would be counted twice
	}
	spec.GroupWait = cmp.Or(spec.GroupWait, job.DefaultAlertGroupWait)
	spec.Interval = cmp.Or(spec.Interval, job.DefaultAlertInterval)
	switch {
	case spec.WatchesEvents():
		spec.ResolveAfter = cmp.Or(spec.ResolveAfter, job.DefaultAlertResolveAfter)
	case len(spec.Conditions) > 0:
		spec.MinSeverity = cmp.Or(spec.MinSeverity, api.SeverityInfo)
	default:
		spec.MinSeverity = cmp.Or(spec.MinSeverity, api.SeverityWarning)
	}

	if errs := validate(spec); len(errs) > 0 {
		return nil, rest.InvalidFields("invalid_value", errs)
	}
	return spec, nil
}

// decodeMute reads an api.AlertMute, and returns its start and end.
func decodeMute(body rest.RawJSON, now job.Time) (from, until job.Time, err error) {
	var length job.Duration
	fields := rest.Fields{rest.TimeField("from", &from), rest.TimeField("until", &until), rest.DurationField("for", &length)}
	if err := body.Decode(fields); err != nil {
		return 0, 0, err
	}
	hasExactlyOneEnd := (until != 0) != (length != 0)
	if !hasExactlyOneEnd {
		return 0, 0, rest.InvalidField("invalid_value", "/for", "or until is required, but not both")
	}

	from = cmp.Or(from, now)
	until = cmp.Or(until, from.Add(length))
	if until <= max(from, now) {
		return 0, 0, rest.InvalidField("invalid_value", "/until", fmt.Sprintf("is %s, but must be after %s", until, max(from, now)))
	}
	return from, until, nil
}

// filtersByKind lists the filters that can match the events of each kind of resource.
var filtersByKind = map[string]string{
	job.KindJob: "schedule queue type", job.KindRun: "schedule workflow",
	job.KindSchedule: "schedule", job.KindQueue: "queue", job.KindType: "type", "workflow": "workflow",
}

// validate rejects misspelled names, and combinations with which the alert would silently never fire.
func validate(spec *model.AlertSpec) (errs []job.FieldError) {
	rejectIf := func(invalid bool, field, format string, args ...any) {
		if invalid {
			errs = append(errs, job.FieldError{Pointer: "/" + field, Detail: fmt.Sprintf(format, args...)})
		}
	}
	filters := []struct{ field, value string }{
		{"schedule", spec.Schedule}, {"queue", spec.Queue}, {"type", spec.Type}, {"workflow", spec.Workflow},
	}
	// checkFilters rejects each filter that cannot match the condition or event with the given name.
	// kind is the kind of the condition, or the kind of resource that the event is about.
	checkFilters := func(name, kind string) {
		for _, f := range filters {
			canMatch := health.CanName(kind, f.field) || strings.Contains(filtersByKind[kind], f.field)
			rejectIf(f.value != "" && !canMatch, f.field, "never matches %s, which names no %s; use a separate alert", name, f.field)
		}
	}

	rejectIf(spec.Channel == "", "channel", "is required")
	for _, kind := range spec.Conditions {
		hint := cmp.Or(textutil.DidYouMean(kind, health.Kinds()), "; use "+textutil.FormatChoices(health.Kinds()))
		isKnown := slices.Contains(health.Kinds(), kind)
		rejectIf(!isKnown, "conditions", "%q is not a kind of condition%s", textutil.Excerpt(kind), hint)
		if isKnown {
			checkFilters(kind, kind)
		}
		rejectIf(kind == api.ConditionQuorumLost, "conditions",
			"%s cannot be reported, because alerts need a leader; start the nodes with a heartbeat URL instead", kind)
	}

	for _, name := range spec.Events {
		hint := cmp.Or(textutil.DidYouMean(name, job.AlertEventTypes()), "; list custom types in custom_events (--custom-event)")
		isKnown := slices.Contains(job.AlertEventTypes(), name)
		rejectIf(!isKnown, "events", "%q is not a built-in event type%s", textutil.Excerpt(name), hint)
		if isKnown {
			kind, _, _ := strings.Cut(name, ".")
			checkFilters(name, kind)
		}
	}

	for _, name := range spec.CustomEvents {
		problem := job.ValidateCustomEventType(name)
		rejectIf(problem != "", "custom_events", "%q %s", textutil.Excerpt(name), problem)
		if problem == "" {
			checkFilters(name, job.KindCustom)
		}
	}

	if spec.WatchesEvents() {
		const conditionsOnly = "cannot be combined with events; use a separate alert for health conditions"
		rejectIf(len(spec.Conditions) > 0, "conditions", conditionsOnly)
		rejectIf(spec.MinSeverity != "", "min_severity", conditionsOnly)
		rejectIf(spec.NoSuccessFor != 0, "no_success_for", conditionsOnly)
	} else {
		severities := []string{api.SeverityInfo, api.SeverityWarning, api.SeverityCritical}
		rejectIf(!slices.Contains(severities, spec.MinSeverity), "min_severity", "must be %s", textutil.FormatChoices(severities))
		unreachable := belowMinSeverity(spec)
		rejectIf(unreachable != "", "min_severity", "is higher than the severity of %s; lower it", unreachable)
		rejectIf(spec.ResolveAfter != 0, "resolve_after", "applies only to events; a condition is resolved when it clears")
		rejectIf(spec.NoSuccessFor != 0 && spec.Schedule == "", "no_success_for", "requires a schedule")
		rejectIf(spec.Workflow != "" && spec.Queue+spec.Type != "", "workflow",
			"cannot be combined with a queue or type; use a separate alert")
	}

	rejectIf(spec.AllNamespaces && spec.Schedule+spec.Workflow != "", "all_namespaces",
		"cannot be combined with a schedule or workflow, which belongs to one namespace")
	rejectIf(spec.RemindEvery != 0 && spec.RemindEvery < spec.Interval, "remind_every",
		"must be at least the interval, which is %s", spec.Interval)
	return errs
}

// belowMinSeverity describes selected conditions that never reach the alert's severity, or returns "".
func belowMinSeverity(spec *model.AlertSpec) string {
	critical := spec.MinSeverity == api.SeverityCritical
	// A missed no_success_for deadline is critical, so the alert can fire at any minimum severity.
	if spec.NoSuccessFor != 0 {
		return ""
	}
	for _, kind := range spec.Conditions {
		highest := health.MaxSeverity(kind)
		// The severities are info, warning and critical. One that differs from the minimum is below it
		// if the minimum is the highest of these, or if it is itself the lowest.
		isBelow := highest != spec.MinSeverity && (critical || highest == api.SeverityInfo)
		if isBelow {
			return "every " + kind + " condition"
		}
	}
	if critical && spec.Schedule+spec.Workflow != "" {
		return "every condition of a schedule or workflow"
	}
	return ""
}

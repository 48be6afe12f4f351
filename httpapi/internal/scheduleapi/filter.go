package scheduleapi

import (
	"iter"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// stateFailing is accepted by the state filter, although a schedule in any state can be failing.
const stateFailing = "failing"

func filterStates() []string { return []string{"active", "paused", "ended", stateFailing} }

func filterParams() []rest.Param {
	return []rest.Param{
		{
			Name:    "state",
			Kind:    "list",
			Doc:     "Select only schedules in one of these states. A schedule in any state can also be failing.",
			Enum:    filterStates(),
			Example: "active,paused",
		},
		{Name: "name", Kind: "list", Doc: "Select only schedules that have one of these names."},
		{Name: "prefix", Doc: "Select only schedules whose name starts with this prefix."},
		{Name: "text", Doc: "Select only schedules whose name, description, command, host, agent selector, job type or workflow contains this string, ignoring case."},
		{Name: "host", Kind: "list", Doc: "Select only schedules that are tied to one of these hosts."},
		{Name: "type", Kind: "list", Doc: "Select only schedules that create jobs of one of these types."},
		{Name: "queue", Kind: "list", Doc: "Select only schedules that create jobs in one of these queues."},
		{Name: "tag", Kind: "list", Doc: "Select only schedules whose jobs have all of these tags."},
	}
}

// scheduleFilter selects schedules. The zero value matches all schedules.
type scheduleFilter struct {
	states, names, hosts   []string
	namePrefix, searchText string
	jobTypes, queues, tags []string
}

func parseScheduleFilter(q *rest.Query) (f scheduleFilter) {
	f.states = q.Choices("state", "a schedule state", filterStates())
	f.names = q.ValidatedNames("name")
	f.namePrefix = q.NonEmptyString("prefix", job.MaxNameBytes)
	f.searchText = strings.ToLower(q.NonEmptyString("text", rest.MaxSearchTextBytes))
	f.hosts = q.List("host")
	f.jobTypes = q.ValidatedNames("type")
	f.queues = q.ValidatedNames("queue")
	f.tags = q.List("tag")
	return f
}

// hash identifies the filter, regardless of the order of its values.
func (f *scheduleFilter) hash() string {
	parts := []string{f.namePrefix, f.searchText}
	for _, values := range [][]string{f.states, f.names, f.hosts, f.jobTypes, f.queues, f.tags} {
		parts = append(parts, strings.Join(slices.Sorted(slices.Values(values)), ","))
	}
	return shortHash(parts...)
}

// matchingSchedules yields the schedules of the request's namespace that match filter and follow the given name.
func (h *Handler) matchingSchedules(
	x *rest.Exchange, filter *scheduleFilter, isFailing failingTest, after string,
) iter.Seq[*model.Schedule] {
	return func(yield func(*model.Schedule) bool) {
		for row := range h.Machine.SchedulesFrom(x.NamespacedKey(after)) {
			if row.Namespace != x.Namespace {
				return
			}
			isSelected := row.Name != after && h.matches(filter, isFailing, row)
			if isSelected && !yield(row) {
				return
			}
		}
	}
}

func (h *Handler) matches(filter *scheduleFilter, isFailing failingTest, row *model.Schedule) bool {
	hasName := strings.HasPrefix(row.Name, filter.namePrefix) && sliceutil.Allows(filter.names, row.Name)
	hasState := sliceutil.Allows(filter.states, scheduleState(row)) || slices.Contains(filter.states, stateFailing) && isFailing(row)
	if !hasName || !hasState {
		return false
	}

	template := h.effectiveTemplate(row)
	lacksTag := func(tag string) bool { return !slices.Contains(template.Tags, tag) }
	hasJob := sliceutil.Allows(filter.jobTypes, template.Type) && sliceutil.Allows(filter.queues, template.Queue)
	if !hasJob || slices.ContainsFunc(filter.tags, lacksTag) {
		return false
	}
	if len(filter.hosts) > 0 && !slices.Contains(filter.hosts, h.hostOf(template)) {
		return false
	}

	hasText := func(s string) bool { return strings.Contains(strings.ToLower(s), filter.searchText) }
	searched := []string{row.Name, row.Description, template.Type, row.Workflow, template.Requires}
	return slices.ContainsFunc(searched, hasText) || hasText(commandOf(row))
}

func commandOf(s *model.Schedule) string {
	return payloads.Describe(s.Template.Type, s.Template.Payload)
}

// hostOf returns api.Schedule.Host. It uses only the definition, so it reveals nothing about agents.
func (h *Handler) hostOf(effective *model.Template) string {
	if effective.Requires == "" {
		return ""
	}
	requires, err := h.selectors.Parse(effective.Requires)
	if err != nil {
		return "" // the schedule's warnings report an invalid template
	}

	for _, field := range []string{"labels.host", "labels.hostname", "id", "name"} {
		for _, key := range requires.IndexKeys() {
			if key.Field == field {
				return key.Value
			}
		}
	}
	return ""
}

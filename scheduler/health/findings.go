package health

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// maxConditionsPerKind limits the conditions of one kind in one namespace. It only bounds memory. A
// reader that needs a short list must apply its filters first.
const maxConditionsPerKind = 10_000

// Kinds returns every kind of condition.
func Kinds() []string { return append(ClusterKinds(), namespaceKinds()...) }

// findings collects the results of checks. It is immutable once the checks have finished.
type findings struct {
	now        job.Time
	settings   *model.Settings
	conditions []api.Condition
	// unchecked maps each incompletely checked kind to the affected namespaces, or to nil if it is
	// unchecked everywhere.
	unchecked map[string][]string
}

// skip marks kinds as unchecked.
func (f *findings) skip(kinds ...string) {
	if f.unchecked == nil {
		f.unchecked = map[string][]string{}
	}
	for _, kind := range kinds {
		f.unchecked[kind] = nil
	}
}

// add records a condition. Unless the condition has an ID, add derives one from its kind and subject.
func (f *findings) add(c api.Condition) {
	if c.ID == "" {
		parts := []string{c.Kind, c.Node, c.Namespace, c.Queue, c.Type, c.Limit, c.PinnedVersion, c.Schedule, c.Workflow, c.Step}
		c.ID = strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), "/")
	}
	c.Cause = textutil.SingleLine(c.Cause)
	c.Page = cmp.Or(c.Page, Page(&c))
	f.conditions = append(f.conditions, c)
}

// merge adds the findings of one namespace. If a kind has too many conditions, merge keeps the first
// ones and marks the kind as unchecked, so that the others are not mistaken for resolved.
func (f *findings) merge(namespace string, from *findings) {
	slices.SortFunc(from.conditions, compareConditions)
	counts := map[string]int{}
	for _, c := range from.conditions {
		counts[c.Kind]++
		if counts[c.Kind] > maxConditionsPerKind {
			from.skip(c.Kind)
			continue
		}
		f.conditions = append(f.conditions, c)
	}

	for kind := range from.unchecked {
		f.unchecked[kind] = append(f.unchecked[kind], namespace)
		slices.Sort(f.unchecked[kind])
	}
}

// age formats the time since t.
func (f *findings) age(t job.Time) string { return max(f.now.Sub(t), 0).Short() }

var severityOrder = []string{api.SeverityCritical, api.SeverityWarning, api.SeverityInfo}

func compareConditions(a, b api.Condition) int {
	return cmp.Or(
		slices.Index(severityOrder, a.Severity)-slices.Index(severityOrder, b.Severity),
		cmp.Compare(a.Namespace, b.Namespace),
		cmp.Compare(a.ID, b.ID),
	)
}

func newReport(cluster, namespaces *findings) api.HealthReport {
	report := api.HealthReport{
		CheckedAt:   min(cluster.now, namespaces.now),
		Conditions:  []api.Condition{},
		UncheckedIn: map[string][]string{},
	}
	for _, f := range []*findings{cluster, namespaces} {
		report.Conditions = append(report.Conditions, f.conditions...)
		report.Unchecked = slices.AppendSeq(report.Unchecked, maps.Keys(f.unchecked))
		for kind, names := range f.unchecked {
			if names != nil {
				report.UncheckedIn[kind] = slices.Clone(names)
			}
		}
	}

	slices.SortFunc(report.Conditions, compareConditions)
	slices.Sort(report.Unchecked)
	report.Status = Status(&report)
	return report
}

// Status computes the status of a report from its sorted conditions and its unchecked kinds.
func Status(r *api.HealthReport) string {
	if len(r.Conditions) > 0 && r.Conditions[0].Severity != api.SeverityInfo {
		return r.Conditions[0].Severity
	}
	for _, kind := range r.Unchecked {
		if MaxSeverity(kind) != api.SeverityInfo {
			return api.HealthUnknown
		}
	}
	return api.HealthOK
}

package alerts

import (
	"cmp"
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/health"
)

// uncheckedGrace is how long a check may be incomplete in a namespace before alerts report that.
const uncheckedGrace = job.Minute

type kindInNamespace struct{ kind, namespace string }

// reportHistory tracks the changes between the health reports of one term.
type reportHistory struct {
	latest *api.HealthReport
	// appearedAt maps the problem ID of each current condition to when it appeared, or to zero if that is unknown.
	appearedAt     map[string]job.Time
	uncheckedSince map[kindInNamespace]job.Time
}

func (h *reportHistory) record(report *api.HealthReport, now job.Time) {
	next := reportHistory{
		latest:         report,
		appearedAt:     map[string]job.Time{},
		uncheckedSince: map[kindInNamespace]job.Time{},
	}
	for i := range report.Conditions {
		c := &report.Conditions[i]
		id := problemID(c.ID)
		appearedAt, known := h.appearedAt[id]
		if !known && h.latest != nil && h.latest.Checked(c.Kind, c.Namespace) {
			appearedAt = now
		}
		next.appearedAt[id] = min(appearedAt, now)
	}

	for kind, namespaces := range report.UncheckedIn {
		for _, namespace := range namespaces {
			key := kindInNamespace{kind, namespace}
			next.uncheckedSince[key] = cmp.Or(h.uncheckedSince[key], now)
		}
	}
	*h = next
}

// uncheckedID returns the ID of the problem that reports an incomplete check for p's kind and namespace.
func uncheckedID(p *model.AlertProblem) string { return problemID("unchecked", p.Kind, p.Namespace) }

// uncheckedProblems returns a problem for each incomplete check that may hide a condition from an alert.
func (h *reportHistory) uncheckedProblems(tr *tracker, now job.Time) (problems []*model.AlertProblem) {
	for _, kind := range h.latest.Unchecked {
		filter := func(subject, value string) string {
			if health.CanName(kind, subject) {
				return value
			}
			return ""
		}
		for _, namespace := range h.latest.UncheckedIn[kind] {
			p := model.AlertProblem{
				Kind:      kind,
				Severity:  health.MaxSeverity(kind),
				Namespace: namespace,
				Since:     h.uncheckedSince[kindInNamespace{kind, namespace}],
				Schedule:  filter("schedule", tr.row.Schedule),
				Queue:     filter("queue", tr.row.Queue),
				Type:      filter("type", tr.row.Type),
				Workflow:  filter("workflow", tr.row.Workflow),
			}
			if tr.excludes(p) || !hasElapsed(p.Since, now, uncheckedGrace) {
				continue
			}

			p.ID = uncheckedID(&p)
			p.Cause = fmt.Sprintf("The check for %s is incomplete, so this alert may miss problems.", kind)
			p.Fix = fmt.Sprintf("The namespace has too many problems, or takes too long to check. Fix those that `orrery doctor%s` lists.",
				namespaceFlag(namespace))
			problems = append(problems, new(p))
		}
	}
	return problems
}

package health

import (
	"cmp"
	"net/url"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/scheduler/internal/failures"
)

// A link is written when an incident starts, and may be opened long after it has ended. It therefore holds
// only the start, and the dashboard asks for the end.

func incidentStart(c *api.Condition) job.Time { return min(c.Since, cmp.Or(c.NewErrorAt, c.Since)) }

// incidentPage is like listPage, but also tells the page when c's incident started.
func incidentPage(c *api.Condition, path, filter string) string {
	if c.Since == 0 {
		return listPage(c, path, filter)
	}
	return listPage(c, path, filter) + "&incident=" + url.QueryEscape(incidentStart(c).String())
}

// deadLetterPage returns the page of an incident's dead letters that match a dashboard filter.
func deadLetterPage(c *api.Condition, filter string) string {
	return incidentPage(c, "dead-letters", filter+term("queue", c.Queue)+term("finished_after", incidentStart(c).String()))
}

// retryAction returns the action that retries the matching dead letters of an incident, but no older ones.
func retryAction(c *api.Condition, terms ...string) job.Action {
	if c.Queue != "" {
		terms = append(terms, "queue="+c.Queue)
	}
	terms = append(terms, "finished_after="+incidentStart(c).String())
	return job.ActionRetryDeadLetters.Action().With("filter", strings.Join(terms, "&"))
}

// IncidentEnd returns a time just after the last failure of the incident that f's job types had at
// f.FinishedAfter. It returns zero if there was no such incident, or if it continues.
func IncidentEnd(m *fsm.Machine, f *model.JobFilter) job.Time {
	return incidentEnd(m, f.Namespace, f.FinishedAfter, func(s model.ResultSubject) bool {
		return s.Workflow == "" && sliceutil.Allows(f.Types, s.Type) && sliceutil.Allows(f.Queues, s.Queue)
	})
}

// RunIncidentEnd is like IncidentEnd, but for runs.
func RunIncidentEnd(m *fsm.Machine, f *query.RunFilter) job.Time {
	return incidentEnd(m, f.Namespace, f.FinishedAfter, func(s model.ResultSubject) bool {
		return s.Type == "" && (f.Workflow == "" || f.Workflow == s.Workflow)
	})
}

func incidentEnd(m *fsm.Machine, namespace string, start job.Time, selected func(model.ResultSubject) bool) (end job.Time) {
	if start == 0 {
		return 0
	}

	for _, stats := range failures.InNamespace(m, namespace) {
		period, found := stats.IncidentDuring(start, start.Add(maxSpread))
		if !found || stats.Schedule != "" || !selected(stats.ResultSubject) {
			continue
		}
		if stats.IsOngoing(period, m.Now(), m.Settings().EffectiveSettings().HealthWindow) {
			return 0
		}
		end = max(end, period.LastAt.Add(job.Second))
	}
	return end
}

package alerts

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/scheduler/health"
)

// maxEntries is the number of entries from which further namespaces share one overflow entry per kind.
const maxEntries = 4 * job.MaxAlertProblems

func sharedOverflowID(kind string) string { return "other_" + kind }

// announceNewMembers marks an overflow entry as changed if a condition has joined it since the last
// message, and makes that condition its example. The count misses a condition that replaces another.
func (tr *tracker) announceNewMembers(current []*model.AlertProblem, appearedAt map[string]job.Time) {
	if len(tr.state.Deliveries) == 0 {
		return
	}

	for _, p := range current {
		isNew := appearedAt[p.ID] > tr.state.Deliveries[0].CreatedAt
		if !isNew || severityRank[p.Severity] < severityRank[tr.row.MinSeverity] {
			continue
		}
		if entry := tr.entryFor(p); entry.Overflow {
			highest := entry.Severity
			refresh(entry, *p)
			tr.mustSave = tr.mustSave || entry.Announced
			entry.Severity = highest
			entry.Announced = false
		}
	}
}

// sortForMessage sorts problems by urgency. Among equally urgent problems, the namespaces with the
// fewest come first, so that a shortened message still includes them.
func sortForMessage(problems []model.AlertProblem) {
	sizes := map[string]int{}
	for i := range problems {
		sizes[problems[i].Namespace]++
	}
	slices.SortStableFunc(problems, func(a, b model.AlertProblem) int {
		return cmp.Or(compareUrgency(a, b), cmp.Compare(sizes[a.Namespace], sizes[b.Namespace]), cmp.Compare(b.Count, a.Count))
	})
}

// countUnnamed returns a line with the number of conditions in overflow entries, and a page that lists them.
func countUnnamed(problems []model.AlertProblem, baseURL string) string {
	var total int64
	var link string
	for _, p := range problems {
		if !p.Overflow || !isFromReport(&p) || isResolved(p) {
			continue
		}
		total += p.Total
		link = cmp.Or(link, page(&p))
		if link != page(&p) {
			link = health.OverviewPage(p.Namespace)
		}
	}

	if total == 0 {
		return ""
	}
	return textutil.FormatCount(total, "other problem") + ": " + baseURL + link
}

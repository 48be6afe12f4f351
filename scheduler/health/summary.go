package health

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api"
)

// maxCausesPerKind limits the conditions of one kind and severity that Summarize returns for a namespace.
const maxCausesPerKind = 3

// maxScheduleCauses replaces maxCausesPerKind for schedules, whose failures are more often unrelated.
const maxScheduleCauses = 10

// problem is a set of conditions that are reported as one.
type problem struct {
	// members have the same kind and namespace. The one with the most impact is first.
	members []*api.Condition
	// effects are the conditions of other kinds that the members account for.
	effects []*api.Condition
	// rootError is the pattern of the first member's error, or of the error that it wraps.
	rootError string
	// mixed is true if the members have different causes.
	mixed bool
}

// Summarize merges the conditions that share a cause, and orders the result by severity and impact. A
// summary has the ID of its largest member. Its text names other members, so apply access checks and filters first.
// Summarize never merges across namespaces or nodes, and does not modify its argument.
func Summarize(conditions []api.Condition) []api.Condition {
	summaries := []api.Condition{}
	for namespace, group := range groupBy(conditions, func(c api.Condition) string { return c.Namespace }) {
		if namespace == "" {
			summaries = append(summaries, group...)
			continue
		}
		slices.SortFunc(group, compareImpact)
		for _, p := range limitCauses(findProblems(group)) {
			summaries = append(summaries, p.summary())
		}
	}
	slices.SortFunc(summaries, compareUrgency)
	return summaries
}

// SummaryIDs maps the ID of each condition of a namespace to the ID of the summary that includes it.
func SummaryIDs(conditions []api.Condition) map[string]string {
	ids, byNamespace := map[string]string{}, groupBy(conditions, func(c api.Condition) string { return c.Namespace })
	delete(byNamespace, "")
	for _, group := range byNamespace {
		slices.SortFunc(group, compareImpact)
		for _, p := range limitCauses(findProblems(group)) {
			for _, c := range slices.Concat(p.members, p.effects) {
				ids[c.ID] = p.members[0].ID
			}
		}
	}
	return ids
}

// compareUrgency is like compareImpact, but ranks a broken alert first within its severity. Such a
// condition counts no jobs, but it keeps every other problem from being reported.
func compareUrgency(a, b api.Condition) int {
	aIsAlert, bIsAlert := a.Kind == api.ConditionDeliveryFailing, b.Kind == api.ConditionDeliveryFailing
	switch {
	case a.Severity != b.Severity, aIsAlert == bIsAlert:
		return compareImpact(a, b)
	case aIsAlert:
		return -1
	}
	return 1
}

// compareImpact orders conditions by severity, and then by the number of affected jobs or other things.
func compareImpact(a, b api.Condition) int {
	if a.Severity != b.Severity || a.Namespace == "" || b.Namespace == "" {
		return compareConditions(a, b) // a problem of the cluster affects every job, and sorts first
	}
	return cmp.Or(cmp.Compare(b.Count, a.Count), compareConditions(a, b))
}

// findProblems groups the conditions of one namespace, which must be sorted by impact. It visits causes
// before their effects. A condition that an earlier one accounts for becomes an effect of that one's
// problem. Any other condition becomes a member of the problem that has the same cause.
func findProblems(conditions []api.Condition) (problems []*problem) {
	slices.SortStableFunc(conditions, func(a, b api.Condition) int {
		return slices.Index(causalOrder, a.Kind) - slices.Index(causalOrder, b.Kind)
	})

	errs := newErrorIndex(conditions)
	byCause := map[causeKey]*problem{}
	byMember := map[*api.Condition]*problem{}
	bySubject := map[string][]*api.Condition{}
	for i := range conditions {
		c := &conditions[i]
		related := slices.Concat(bySubject[subject(c, "")], bySubject[subject(c, c.Queue)])
		causeIndex := slices.IndexFunc(related, func(cause *api.Condition) bool { return accountsFor(cause, c) })
		if causeIndex >= 0 {
			p := byMember[related[causeIndex]]
			p.effects = append(p.effects, c)
			continue
		}

		key := causeOf(c, errs)
		p := byCause[key]
		if p == nil {
			p = &problem{rootError: key.rootError}
			byCause[key] = p
			problems = append(problems, p)
		}
		p.members = append(p.members, c)
		byMember[c] = p

		// Index the condition as a possible cause of later ones.
		if c.Severity != api.SeverityInfo {
			bySubject[subject(c, c.Queue)] = append(bySubject[subject(c, c.Queue)], c)
		}
		if c.Reason == api.HealthReasonAgentsOffline {
			bySubject[offlineAgents] = append(bySubject[offlineAgents], c)
		}
	}
	return problems
}

// offlineAgents is the subject that links a backlog to the agents_offline condition.
const offlineAgents = "agents"

// subject returns the key under which to look for c's causes in a queue. An empty queue selects the causes that have none.
func subject(c *api.Condition, queue string) string {
	if c.Kind == api.ConditionAgentsOffline {
		return offlineAgents
	}
	if c.Step != "" {
		return c.Schedule + " " + c.Workflow + "/" + c.Step
	}
	return queue + " " + c.Type + " " + c.Workflow
}

// limitCauses merges the smallest problems of each kind and severity, so that maxCausesPerKind remain.
func limitCauses(problems []*problem) (kept []*problem) {
	class := func(p *problem) string {
		first := p.members[0]
		if first.Step != "" {
			return first.ID // never merge steps, because the summary would name only the job type
		}
		return first.Kind + first.Severity
	}

	for _, group := range groupBy(problems, class) {
		slices.SortStableFunc(group, func(a, b *problem) int { return cmp.Compare(total(b.members), total(a.members)) })
		limit := min(len(group), maxCausesPerKind)
		if group[0].members[0].Schedule != "" {
			limit = min(len(group), maxScheduleCauses)
		}

		last := group[limit-1]
		for _, p := range group[limit:] {
			last.members = append(last.members, p.members...)
			last.effects = append(last.effects, p.effects...)
			last.mixed = true
		}
		kept = append(kept, group[:limit]...)
	}
	return kept
}

func total(conditions []*api.Condition) (n int64) {
	for _, c := range conditions {
		n += c.Count
	}
	return n
}

package health

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// maxCausesPerKind limits the conditions of one kind and severity that Summarize returns for a namespace.
const maxCausesPerKind = 3

// problem is a set of conditions that are reported as one.
type problem struct {
	// members have the same kind and namespace. The one with the most impact is first.
	members []*api.Condition
	// effects are the conditions of other kinds that the members account for.
	effects []*api.Condition
	// mixed is true if the members have different causes.
	mixed bool
}

// Summarize merges the conditions that share a cause, and orders the result by severity and impact. A
// summary has the ID of its largest member. Its text names other members, so apply access checks and filters first.
// Summarize never merges across namespaces or nodes, and does not modify its argument.
func Summarize(conditions []api.Condition) []api.Condition {
	summaries := []api.Condition{}
	for namespace, list := range groupBy(conditions, func(c api.Condition) string { return c.Namespace }) {
		if namespace == "" {
			summaries = append(summaries, list...)
			continue
		}
		slices.SortFunc(list, compareImpact)
		for _, p := range limitCauses(findProblems(list)) {
			summaries = append(summaries, p.summary())
		}
	}
	slices.SortFunc(summaries, compareImpact)
	return summaries
}

// SummaryIDs maps the ID of each condition of a namespace to the ID of the summary that includes it.
func SummaryIDs(conditions []api.Condition) map[string]string {
	ids, byNamespace := map[string]string{}, groupBy(conditions, func(c api.Condition) string { return c.Namespace })
	delete(byNamespace, "")
	for _, list := range byNamespace {
		slices.SortFunc(list, compareImpact)
		for _, p := range limitCauses(findProblems(list)) {
			for _, c := range slices.Concat(p.members, p.effects) {
				ids[c.ID] = p.members[0].ID
			}
		}
	}
	return ids
}

// compareImpact orders conditions by severity, and then by the number of affected jobs or other things.
func compareImpact(a, b api.Condition) int {
	if a.Severity != b.Severity || a.Namespace == "" || b.Namespace == "" {
		return compareConditions(a, b) // a problem of the cluster affects every job, and sorts first
	}
	return cmp.Or(cmp.Compare(b.Count, a.Count), compareConditions(a, b))
}

// causalOrder lists the kinds that another kind can account for. Causes precede their effects.
var causalOrder = []string{api.ConditionFailureRate, api.ConditionRunsFailing, api.ConditionDeadLetters, api.ConditionBacklogOld, api.ConditionJobsExpired, api.ConditionAgentsOffline}

// findProblems groups the conditions of one namespace, which must be sorted by impact.
func findProblems(list []api.Condition) (problems []*problem) {
	slices.SortStableFunc(list, func(a, b api.Condition) int {
		return slices.Index(causalOrder, a.Kind) - slices.Index(causalOrder, b.Kind)
	})
	byCause, byMember, bySubject := map[[3]string]*problem{}, map[*api.Condition]*problem{}, map[string][]*api.Condition{}
	for i := range list {
		c := &list[i]
		related := slices.Concat(bySubject[subject(c, "")], bySubject[subject(c, c.Queue)])
		if k := slices.IndexFunc(related, func(cause *api.Condition) bool { return accountsFor(cause, c) }); k >= 0 {
			p := byMember[related[k]]
			p.effects = append(p.effects, c)
			continue
		}
		key := [3]string{c.Kind, strconv.FormatBool(c.Severity == api.SeverityInfo), sharedCause(c)}
		p := byCause[key]
		if p == nil {
			p = &problem{}
			byCause[key], problems = p, append(problems, p)
		}
		p.members, byMember[c] = append(p.members, c), p
		if c.Severity != api.SeverityInfo {
			bySubject[subject(c, c.Queue)] = append(bySubject[subject(c, c.Queue)], c)
		}
		if reason(c) == reasonOffline {
			bySubject[reasonOffline] = append(bySubject[reasonOffline], c)
		}
	}
	return problems
}

// subject returns the key under which to look for c's causes in a queue. An empty queue selects the causes that have none.
func subject(c *api.Condition, queue string) string {
	if c.Kind == api.ConditionAgentsOffline {
		return reasonOffline
	}
	return queue + " " + c.Type + " " + c.Workflow
}

// accountsFor reports whether effect is part of the problem that cause reports. They have the same subject.
func accountsFor(cause, effect *api.Condition) bool {
	if effect.Kind == api.ConditionAgentsOffline {
		return true
	}
	if effect.Severity == api.SeverityInfo {
		return false
	}
	is := func(kinds ...string) bool { return slices.Contains(kinds, effect.Kind) }
	switch cause.Kind {
	case api.ConditionCircuitOpen, api.ConditionFailureRate:
		return is(api.ConditionFailureRate, api.ConditionDeadLetters, api.ConditionBacklogOld, api.ConditionJobsExpired)
	case api.ConditionNoAgent, api.ConditionVersionGone: // a few stuck jobs do not explain a large backlog
		return is(api.ConditionJobsExpired) || is(api.ConditionBacklogOld) && cause.Count >= effect.Count/2
	case api.ConditionScheduleFailing:
		return is(api.ConditionDeadLetters, api.ConditionRunsFailing) && cause.Count >= effect.Count
	}
	return false
}

// sharedCause returns a key that is the same for the conditions of a kind that have the same cause.
func sharedCause(c *api.Condition) string {
	switch c.Kind {
	case api.ConditionNoAgent, api.ConditionVersionGone, api.ConditionBacklogOld, api.ConditionJobsExpired:
		return reason(c)
	case api.ConditionDeadLetters: // the usual failures have no error, and are merged into one
		return ErrorPattern(c.Error)
	}
	return cmp.Or(ErrorPattern(c.Error), c.ID)
}

// reason returns the clause that follows "because" in a condition's cause, or "".
func reason(c *api.Condition) string {
	_, clause, _ := strings.Cut(c.Cause, " because ")
	return strings.TrimSuffix(clause, ".")
}

// errorPrefix matches what parent jobs and steps put before an error, and the error's kind.
var errorPrefix = lazyregexp.New(`^(.*\b(child job|step) \S+ failed: )?([\w.]+: )*`)

// ErrorPattern returns the normalized error at the root of a condition's error.
func ErrorPattern(message string) string {
	return model.NormalizeErrorMessage(message[len(errorPrefix().FindString(message)):])
}

// limitCauses merges the smallest problems of each kind and severity, so that maxCausesPerKind remain.
func limitCauses(all []*problem) (kept []*problem) {
	for _, list := range groupBy(all, func(p *problem) string { return p.members[0].Kind + p.members[0].Severity }) {
		slices.SortStableFunc(list, func(a, b *problem) int { return cmp.Compare(total(b.members), total(a.members)) })
		n := min(len(list), maxCausesPerKind)
		last := list[n-1]
		for _, p := range list[n:] {
			last.members, last.effects, last.mixed = append(last.members, p.members...), append(last.effects, p.effects...), true
		}
		kept = append(kept, list[:n]...)
	}
	return kept
}

func total(list []*api.Condition) (n int64) {
	for _, c := range list {
		n += c.Count
	}
	return n
}

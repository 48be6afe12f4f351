package scheduler

import (
	"cmp"
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/text/builtinhint"
)

// ExplainMissingHandler returns a message for a job that cannot run because no connected agent
// serves both its type and its queue. The message names the flag that enables a built-in type, or else
// suggests a handled type with a similar name.
//
// It returns "" if a connected agent in the namespace serves the job, or if the namespace has no
// connected agents at all.
func ExplainMissingHandler(agents []*model.Agent, namespace string, spec *model.Spec) string {
	var types []string
	isTypeHandled, connectedAgents := false, 0
	for _, a := range agents {
		isConnected := a.Status == job.AgentReady || a.Status == job.AgentDraining
		if a.Namespace != namespace || !isConnected {
			continue
		}
		if a.Serves(spec.Queue, spec.Type) {
			return ""
		}
		connectedAgents++
		for _, c := range a.Capabilities {
			isTypeHandled = isTypeHandled || job.MatchesType(c.Type, spec.Type)
			types = append(types, c.Type)
		}
	}

	switch {
	case connectedAgents == 0:
		return ""
	case isTypeHandled:
		return fmt.Sprintf("connected agents handle job type %s, but none of them serves queue %s", spec.Type, spec.Queue)
	}
	hint := cmp.Or(builtinhint.Suffix(spec.Type), textutil.DidYouMean(spec.Type, types))
	return fmt.Sprintf("no connected agent handles jobs of type %s%s", spec.Type, hint)
}

// ExplainUnmatchedSelector returns a message if connected agents serve a job's type and queue, but none
// matches its selector. It returns "" for a selector that reads gauges, which change constantly.
func ExplainUnmatchedSelector(
	ctx context.Context, agents []*model.Agent, namespace string, spec *model.Spec, requires *selector.Selector,
) string {
	if requires.NeedsGauges() {
		return ""
	}

	var candidates []selector.AgentAttributes
	for _, a := range agents {
		connected := a.Status == job.AgentReady || a.Status == job.AgentDraining
		if a.Namespace == namespace && connected && a.Serves(spec.Queue, spec.Type) {
			candidates = append(candidates, selector.AgentAttributes{Agent: a})
		}
	}

	selected, err := requires.Select(ctx, candidates)
	if err != nil || len(selected) > 0 || len(candidates) == 0 {
		return ""
	}
	return explainSelectorMismatch(requires, candidates)
}

// selectorMatchResult holds the result of evaluating a job's selector for the agents that serve its
// type and queue.
type selectorMatchResult struct {
	matchedByAgentID map[string]bool
	// mismatchText explains why no agent matched. It is empty if an agent matched, or if there were
	// no agents to evaluate.
	mismatchText string
	// parseErr is set if the selector does not compile.
	parseErr error
}

// matchSelectorForExplain evaluates a job's selector against the connected agents. It copies the
// agents while holding the mutex, and evaluates the selector after releasing the mutex.
func (t *leaderTerm) matchSelectorForExplain(ctx context.Context, row *model.Job) (selectorMatchResult, error) {
	if row.Requires == "" {
		return selectorMatchResult{}, nil
	}

	requires, parseErr := t.placement.selectorCache.Parse(row.Requires)
	if parseErr != nil {
		return selectorMatchResult{parseErr: parseErr}, nil //nolint:nilerr // an invalid selector is a reason to report, not a failure
	}

	var candidates []selector.AgentAttributes
	t.mu.Lock()
	for _, a := range t.agents.serving(row) {
		candidates = append(candidates, selector.AgentAttributes{Agent: new(a.registration), Gauges: a.gauges})
	}
	t.mu.Unlock()

	selected, err := requires.Select(ctx, candidates)
	if err != nil {
		return selectorMatchResult{}, err
	}

	result := selectorMatchResult{matchedByAgentID: make(map[string]bool, len(candidates))}
	for _, a := range candidates {
		result.matchedByAgentID[a.ID] = false
	}
	for _, a := range selected {
		result.matchedByAgentID[a.ID] = true
	}
	if len(selected) == 0 && len(candidates) > 0 {
		result.mismatchText = explainSelectorMismatch(requires, candidates)
	}
	return result, nil
}

// explainSelectorMismatch explains why a selector matches none of the candidates. The candidates are the
// connected agents that could run the job if it had no selector.
func explainSelectorMismatch(requires *selector.Selector, candidates []selector.AgentAttributes) string {
	text := fmt.Sprintf("the job's selector (%s) matches no connected agent that could run it (%s checked)",
		requires, textutil.FormatCount(len(candidates), "agent"))
	if detail := requires.DescribeUnknownNames(candidates); detail != "" {
		return text + ": " + detail
	}
	return text + reasonSuffix(requires.DescribeMismatches(candidates))
}

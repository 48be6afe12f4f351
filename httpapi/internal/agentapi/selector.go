package agentapi

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/selector"
	"github.com/orrery-io/orrery/internal/textutil"
)

// SelectorParam documents the query parameter that selects agents.
var SelectorParam = rest.Param{
	Name: "selector", Kind: "string", Example: "env=prod,group!=web,gpu_utilization<50",
	Doc: "Selects agents by a comma-separated list of terms that must all match, or by a CEL expression. " +
		"See /docs/guides/agents for the syntax.",
}

// ParseSelector parses the selector parameter, such as "env=prod,group!=web". A nil result matches all
// agents.
func ParseSelector(q *rest.Query) *selector.Selector {
	text, _ := q.String(SelectorParam.Name)
	s, err := selector.Parse(text)
	if err != nil {
		q.AddErrorf("invalid_selector", SelectorParam.Name, "%v", err)
	}
	return s
}

// selectorInput returns the data that the selector s needs to test an agent. It loads the agent's
// gauges only if the selector refers to a gauge.
func (h *Handler) selectorInput(s *selector.Selector, agent *model.Agent) selector.AgentAttributes {
	a := selector.AgentAttributes{Agent: agent}
	if s.NeedsGauges() {
		load, _ := h.Scheduler.AgentLoad(agent.Key())
		a.Gauges = load.Gauges
	}
	return a
}

// SelectAgents returns the agents that match s.
func (h *Handler) SelectAgents(ctx context.Context, s *selector.Selector, agents []*model.Agent) ([]*model.Agent, error) {
	if s == nil {
		return agents, nil
	}
	known := make([]selector.AgentAttributes, len(agents))
	for i, x := range agents {
		known[i] = h.selectorInput(s, x)
	}
	matches, err := s.Select(ctx, known)
	selected := make([]*model.Agent, len(matches))
	for i, x := range matches {
		selected[i] = x.Agent
	}
	return selected, err
}

// NoAgentForCallError returns an error that explains why none of the agents can accept a call of
// the given type.
func (h *Handler) NoAgentForCallError(ctx context.Context, typ string, s *selector.Selector, agents []*model.Agent) error {
	var types []string
	var connected []selector.AgentAttributes
	for _, a := range agents {
		if !a.Available() {
			continue
		}
		for _, c := range a.Capabilities {
			types = append(types, c.Type)
		}
		connected = append(connected, h.selectorInput(s, a))
	}
	matches, err := s.Select(ctx, connected)
	switch {
	case err != nil:
		return err
	case !slices.Contains(types, typ):
		return job.Errorf(job.NotFound, "no_agent", "no connected agent handles job type %q%s", typ, textutil.DidYouMean(typ, types)).
			WithHint("list agents and their job types with GET /v1/agents")
	case len(matches) == 0:
		reason := s.DescribeUnknownNames(connected)
		if reason != "" {
			reason = ": " + reason
		}
		return job.Errorf(job.NotFound, "no_agent", "the selector matches no connected agent%s", reason).
			WithHint("list agents and their labels with GET /v1/agents")
	}
	return job.Errorf(job.NotFound, "no_agent", "no agent that matches the selector handles job type %q", typ).
		WithHint("list agents and their job types with GET /v1/agents")
}

// MatchingAgentIDs returns the sorted IDs of the registered agents that match the selector text,
// including offline agents.
func (h *Handler) MatchingAgentIDs(namespace, text string) []string {
	s, err := selector.Parse(text)
	if err != nil {
		return nil // not expected, because the selector was validated when the workflow was saved
	}
	// SelectAgents returns an error if the selector is too expensive to evaluate. Ignoring the
	// error is safe: no agents are selected in that case, and a workflow step fails when it selects
	// no agents.
	agents, _ := h.SelectAgents(context.Background(), s, h.Backend.AgentsInNamespace(namespace))
	var ids []string
	for _, a := range agents {
		ids = append(ids, a.ID)
	}
	slices.Sort(ids)
	return ids
}

package agentapi

import (
	"cmp"
	"context"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/text/builtinhint"
)

// SelectorParam documents the query parameter that selects agents.
var SelectorParam = rest.Param{
	Name:    "selector",
	Example: "env=prod,group!=web,cpu<0.5",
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

// filterAgents returns the agents that match s by their last known gauges. It is for listings. An
// operation that acts on agents must use SelectTargets.
func (h *Handler) filterAgents(ctx context.Context, s *selector.Selector, agents []*model.Agent) ([]*model.Agent, error) {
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

// SelectTargets evaluates s for an operation that acts on agents. The gauges of an offline agent
// count as unknown. A retired agent is a target only if s names its ID.
func (h *Handler) SelectTargets(ctx context.Context, namespace string, s *selector.Selector) (selector.Targets, error) {
	agents := slices.DeleteFunc(h.AgentsInNamespace(namespace), func(a *model.Agent) bool { return a.IsRetired() && !s.NamesID(a.ID) })
	if s == nil {
		return selector.Targets{Matching: agents}, nil
	}
	known := make([]selector.AgentAttributes, len(agents))
	for i, a := range agents {
		known[i].Agent = a
		if !a.Status.Offline() {
			known[i] = h.selectorInput(s, a)
		}
	}
	return s.SelectTargets(ctx, known)
}

// UndecidedError returns an error that names the agents whose match is not known, or nil if there
// are none. The error is retryable if all of them are connected.
func UndecidedError(t selector.Targets) error {
	ids := t.UndecidedIDs()
	if len(ids) == 0 {
		return nil
	}
	kind := job.Unavailable
	reason := "their gauges are not known yet"
	hint := "retry when the cluster has a leader and the agents have sent a heartbeat"
	if len(t.UndecidedUnregistered) > 0 || slices.ContainsFunc(t.Undecided, func(a *model.Agent) bool { return a.Status.Offline() }) {
		kind, reason = job.Conflict, "they are offline or not registered"
		hint = "connect the agents, or exclude them with id!=ID"
	}
	return job.Errorf(kind, "selector_undecided", "cannot determine whether these agents match the selector, because %s: %s", reason, textutil.ListNames(ids)).
		WithHint("%s", hint)
}

// UnregisteredError returns an error with the given code that names the agents in ids.
func UnregisteredError(code string, ids []string) error {
	return job.Errorf(job.NotFound, code, "the selector names agents that are not registered: %s", textutil.ListNames(ids)).
		WithHint("correct or remove these IDs; list agents with %s", job.ActionListAgents.Action())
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
		return job.Errorf(job.NotFound, "no_agent", "no connected agent handles job type %q%s", typ, cmp.Or(builtinhint.Suffix(typ), textutil.DidYouMean(typ, types))).
			WithHint("list agents and their job types with %s", job.ActionListAgents.Action())
	case len(matches) == 0:
		reason := s.DescribeUnknownNames(connected)
		if reason != "" {
			reason = ": " + reason
		}
		return job.Errorf(job.NotFound, "no_agent", "the selector matches no connected agent%s", reason).
			WithHint("list agents and their labels with %s", job.ActionListAgents.Action())
	}
	return job.Errorf(job.NotFound, "no_agent", "no agent that matches the selector handles job type %q", typ).
		WithHint("list agents and their job types with %s", job.ActionListAgents.Action())
}

// MatchingAgentIDs implements the method of workflow.Env for a namespace.
func (h *Handler) MatchingAgentIDs(namespace, text string) (ids, undecided []string) {
	s, err := selector.Parse(text)
	if err != nil {
		return nil, nil // not expected, because the selector was validated when the workflow was saved
	}
	// SelectTargets returns an error if the selector is too expensive to evaluate. A workflow step
	// fails when it selects no agents.
	t, err := h.SelectTargets(context.Background(), namespace, s)
	if err != nil {
		return nil, nil
	}
	ids = t.Unregistered
	for _, a := range t.Matching {
		ids = append(ids, a.ID)
	}
	slices.Sort(ids)
	return ids, t.UndecidedIDs()
}

// requiredSelectorParam documents the selector of a request that changes several agents.
func requiredSelectorParam() rest.Param {
	p := SelectorParam
	p.Required = true
	return p
}

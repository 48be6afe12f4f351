package callapi

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/agentapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/selector"
)

// chooseTargetsFromQuery sets the agents of c from the selector, target and placement parameters.
func (h *Handler) chooseTargetsFromQuery(ctx context.Context, namespace string, c *activeCall, q *rest.Query) error {
	typ, s := c.callMessage.Type, agentapi.ParseSelector(q)
	if text, ok := q.Values["selector"]; ok && strings.TrimSpace(text[0]) == "" {
		q.AddErrorf("invalid_selector", "selector", "is empty; omit it, or use id=* to match all agents")
	}
	target, _ := q.String("target")
	all, one := target == "all" || target == "100%", target == "" || target == "one" || target == "1"
	placement := parsePlacement(q)
	if all && placement != nil {
		q.AddErrorf("invalid_value", "placement", "has no effect on a call to all agents; set target to the number of agents to choose")
	}
	candidates, withoutHandler, err := h.callCandidates(ctx, namespace, typ, s, one && c.offline == offlineFail)
	n := parseTargetCount(q, target, len(candidates))
	if err := cmp.Or(q.Err(), err); err != nil {
		return err
	}
	if all {
		for _, a := range withoutHandler {
			c.skippedTargets = append(c.skippedTargets, api.CallTarget{Agent: a.ID, Status: api.TargetSkipped, Reason: "no handler for " + typ})
		}
	} else {
		h.sortByPlacement(candidates, placement, n)
	}
	c.chooseTargets(candidates, n)
	return nil
}

// callCandidates returns the registered agents that match s, divided by whether they handle the
// given type. If availableOnly is set, the candidates exclude agents that are draining or are not
// expected to reconnect. It returns an error if there are no candidates.
func (h *Handler) callCandidates(ctx context.Context, namespace, typ string, s *selector.Selector, availableOnly bool) (candidates, withoutHandler []*model.Agent, _ error) {
	all := h.Backend.AgentsInNamespace(namespace)
	matches, err := h.AgentHandler.SelectAgents(ctx, s, all)
	if err != nil {
		return nil, nil, err
	}
	var unavailable []string
	for _, a := range matches {
		switch {
		case !slices.ContainsFunc(a.Capabilities, func(has job.Capability) bool { return has.Type == typ }):
			withoutHandler = append(withoutHandler, a)
		case availableOnly && !a.Available():
			unavailable = append(unavailable, a.ID)
		default:
			candidates = append(candidates, a)
		}
	}
	switch {
	case len(candidates) > 0:
		return candidates, withoutHandler, nil
	case len(unavailable) == 0:
		return nil, nil, h.AgentHandler.NoAgentForCallError(ctx, typ, s, all)
	}
	const maxNames = 10
	if slices.Sort(unavailable); len(unavailable) > maxNames {
		unavailable = append(unavailable[:maxNames], "...")
	}
	return nil, nil, job.Errorf(job.NotFound, "no_agent", "every matching agent that handles job type %q is offline or draining: %s", typ, strings.Join(unavailable, ", ")).
		WithHint("list agents and their states with GET /v1/agents")
}

// chooseTargets chooses n of the candidates, which are in order of preference. It chooses offline
// and draining agents only if too few are ready, so that the caller learns which agents the call
// missed.
func (c *activeCall) chooseTargets(candidates []*model.Agent, n int) {
	var ready, others []*model.Agent
	for _, a := range candidates {
		if a.Status == job.AgentReady {
			ready = append(ready, a)
		} else {
			others = append(others, a)
		}
	}
	ready = append(ready, others...)
	c.targetAgents, c.spareAgents = ready[:n:n], ready[n:]
}

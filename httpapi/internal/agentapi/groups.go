package agentapi

import (
	"cmp"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// Size limits for an api.AgentGroups response.
const (
	MaxAgentGroups          = 50
	maxAgentsListedInGroups = 1000
	maxNameSetSize          = 500
)

func (h *Handler) agentGroupsRoute() rest.Route {
	return rest.Route{
		Pattern:     "GET /v1/agent-groups",
		OperationID: "groupAgents",
		Permission:  access.View,
		Summary:     "Summarize agents by group or label",
		Params: []rest.Param{
			SelectorParam,
			{Name: "by", DefaultValue: "group", Doc: "The attribute to group by: group, node, version, status or a label key."},
			{Name: "gauge", Doc: "The gauge to report as each agent's value. By default, the value is the agent's slot utilization (busy slots divided by slots)."},
		},
		Returns:     "The 50 largest groups, sorted by name.",
		CurlExample: `"$ORRERY/v1/agent-groups?by=region&gauge=cpu"`,
		Handler:     rest.Out(h.groupAgents),
	}
}

func (h *Handler) groupAgents(x *rest.Exchange) (*api.AgentGroups, error) {
	sel := ParseSelector(x.Query)
	groupBy := x.Query.NonEmptyString("by", job.MaxNameBytes)
	gauge := x.Query.NonEmptyString("gauge", job.MaxNameBytes)
	agents, err := h.filterAgents(x.Context(), sel, h.AgentsInNamespace(x.Namespace))
	if err != nil {
		return nil, err
	}
	return h.buildAgentGroups(agents, cmp.Or(groupBy, "group"), gauge), nil
}

// buildAgentGroups groups agents by the given attribute or label. The agents must be sorted by ID.
func (h *Handler) buildAgentGroups(agents []*model.Agent, groupBy, gauge string) *api.AgentGroups {
	summary := &api.AgentGroups{Total: len(agents)}
	groups := map[string]*agentGroupBuilder{}
	labels := boundedNameSet{}
	gauges := boundedNameSet{}
	types := boundedNameSet{}

	for _, agent := range agents {
		name := agentGroupNameBy(agent, groupBy)
		group := groups[name]
		if group == nil {
			group = &agentGroupBuilder{AgentGroup: api.AgentGroup{Name: name}}
			groups[name] = group
		}

		load, known := h.Scheduler.AgentLoad(agent.Key())
		var value *float64
		if v, ok := gaugeOrSlotUtilization(agent, &load, gauge); known && ok {
			value = &v
			summary.Max = max(summary.Max, v)
		}
		group.addAgent(agent, value)

		for _, label := range agent.AllLabels() {
			labels.add(label.Key)
		}
		for name := range load.Gauges {
			gauges.add(name)
		}
		for _, capability := range agent.Capabilities {
			types.add(capability.Type)
		}
	}

	summary.Groups = trimToLargestGroups(groups)
	summary.OmittedGroupCount = max(0, len(groups)-MaxAgentGroups)
	summary.Labels = labels.sorted()
	summary.Gauges = gauges.sorted()
	summary.Types = types.sorted()
	return summary
}

type agentGroupBuilder struct {
	api.AgentGroup
	meanSampleCount int
}

// addAgent adds an agent to the group. value is the agent's gauge or slot utilization, or nil if that is
// not known.
func (g *agentGroupBuilder) addAgent(a *model.Agent, value *float64) {
	g.Count++
	if isMissing(a) {
		g.OfflineCount++
	}
	if value != nil { // use a running mean, because a sum of huge gauges could overflow to infinity
		g.meanSampleCount++
		g.Mean += *value/float64(g.meanSampleCount) - g.Mean/float64(g.meanSampleCount)
	}
	if len(g.Agents) < maxAgentsListedInGroups {
		g.Agents = append(g.Agents, api.AgentValue{ID: a.ID, State: a.State(), Value: value})
	}
}

// trimToLargestGroups keeps the largest groups, up to MaxAgentGroups, and returns them sorted by
// name.
//
// It also shortens each group's list of agents, so that the lists contain at most
// maxAgentsListedInGroups agents in total. Each group gets an equal share of this total. If a small
// group does not need its whole share, the remainder goes to the larger groups.
func trimToLargestGroups(groups map[string]*agentGroupBuilder) []*api.AgentGroup {
	largest := []*api.AgentGroup{}
	for _, g := range groups {
		largest = append(largest, &g.AgentGroup)
	}
	slices.SortFunc(largest, func(x, y *api.AgentGroup) int { return cmp.Or(y.Count-x.Count, cmp.Compare(x.Name, y.Name)) })
	largest = sliceutil.First(largest, MaxAgentGroups)

	remaining := maxAgentsListedInGroups
	// Start with the smallest group, and divide what remains among the i+1 groups that are left.
	for i, g := range slices.Backward(largest) {
		g.Agents = g.Agents[:min(len(g.Agents), remaining/(i+1))]
		remaining -= len(g.Agents)
	}

	slices.SortFunc(largest, func(x, y *api.AgentGroup) int { return cmp.Compare(x.Name, y.Name) })
	return largest
}

func agentGroupNameBy(agent *model.Agent, groupBy string) string {
	switch groupBy {
	case "group":
		return agent.Group
	case "node":
		return agent.Node
	case "version":
		return agent.Version
	case "status":
		return agent.State()
	}
	value, _ := agent.Label(groupBy)
	return value
}

// gaugeOrSlotUtilization returns the value of the named gauge, or the agent's slot utilization if
// gauge is empty. It reports false if the agent is offline or has no such gauge.
func gaugeOrSlotUtilization(a *model.Agent, load *api.AgentLoad, gauge string) (float64, bool) {
	if gauge == "" {
		return float64(load.BusySlots()) / float64(max(1, a.Slots)), !a.Status.Offline()
	}
	value, ok := load.Gauges[gauge]
	return value, ok && !a.Status.Offline()
}

// boundedNameSet is a set that ignores additions once it holds maxNameSetSize names.
type boundedNameSet map[string]struct{}

func (s boundedNameSet) add(name string) {
	if len(s) < maxNameSetSize {
		s[name] = struct{}{}
	}
}

func (s boundedNameSet) sorted() []string { return append([]string{}, slices.Sorted(maps.Keys(s))...) }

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
	s := ParseSelector(x.Query)
	by := x.Query.NonEmptyString("by", job.MaxNameBytes)
	gauge := x.Query.NonEmptyString("gauge", job.MaxNameBytes)
	agents, err := h.filterAgents(x.Context(), s, h.AgentsInNamespace(x.Namespace))
	if err != nil {
		return nil, err
	}
	return h.buildAgentGroups(agents, cmp.Or(by, "group"), gauge), nil
}

// buildAgentGroups groups agents by the given attribute or label. The agents must be sorted by ID.
func (h *Handler) buildAgentGroups(agents []*model.Agent, by, gauge string) *api.AgentGroups {
	sum, groups := &api.AgentGroups{Total: len(agents)}, map[string]*agentGroupBuilder{}
	labels := boundedNameSet{}
	gauges := boundedNameSet{}
	types := boundedNameSet{}
	for _, a := range agents {
		name := agentGroupNameBy(a, by)
		g := groups[name]
		if g == nil {
			g = &agentGroupBuilder{AgentGroup: api.AgentGroup{Name: name}}
			groups[name] = g
		}
		load, known := h.Scheduler.AgentLoad(a.Key())
		var value *float64
		if v, ok := gaugeOrSlotUtilization(a, &load, gauge); known && ok {
			value = &v
			sum.Max = max(sum.Max, v)
		}
		g.addAgent(a, value)
		for _, l := range a.AllLabels() {
			labels.add(l.Key)
		}
		for name := range load.Gauges {
			gauges.add(name)
		}
		for _, c := range a.Capabilities {
			types.add(c.Type)
		}
	}
	sum.Groups = trimToLargestGroups(groups)
	sum.OmittedGroupCount = max(0, len(groups)-MaxAgentGroups)
	sum.Labels = labels.sorted()
	sum.Gauges = gauges.sorted()
	sum.Types = types.sorted()
	return sum
}

type agentGroupBuilder struct {
	api.AgentGroup
	meanSampleCount int
}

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
	list := []*api.AgentGroup{}
	for _, g := range groups {
		list = append(list, &g.AgentGroup)
	}
	slices.SortFunc(list, func(x, y *api.AgentGroup) int { return cmp.Or(y.Count-x.Count, cmp.Compare(x.Name, y.Name)) })
	list = list[:min(len(list), MaxAgentGroups)]
	remaining := maxAgentsListedInGroups
	for i, g := range slices.Backward(list) {
		g.Agents = g.Agents[:min(len(g.Agents), remaining/(i+1))]
		remaining -= len(g.Agents)
	}
	slices.SortFunc(list, func(x, y *api.AgentGroup) int { return cmp.Compare(x.Name, y.Name) })
	return list
}

func agentGroupNameBy(a *model.Agent, by string) string {
	switch by {
	case "group":
		return a.Group
	case "node":
		return a.Node
	case "version":
		return a.Version
	case "status":
		return a.State()
	}
	value, _ := a.Label(by)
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

package httpapi

import (
	"cmp"
	"maps"
	"net/http"
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/scheduler"
)

// The bounds of AgentGroups.
const (
	maxAgentGroups    = 50
	maxAgentsInGroups = 1000
	maxDistinctNames  = 500
)

func (h *agentHandler) agentGroupsRoute() route {
	return route{
		method: http.MethodGet, path: "/v1/agent-groups", operationID: "groupAgents", tag: "agents", permission: access.View,
		summary: "Sum up agents by group or label",
		params: append(consistencyParams(), selectorParam,
			param{name: "by", kind: "string", defaultValue: "group", doc: "What a group has in common: group, node, version, status, or the key of a label."},
			param{name: "gauge", kind: "string", doc: "The gauge that is an agent's value; without it, how busy the agent is."}),
		responses: []responseSpec{{status: http.StatusOK, doc: "The groups.", body: reflect.TypeFor[api.AgentGroups]()}},
		curl:      `"$ORRERY/v1/agent-groups?by=region&gauge=cpu"`,
		handle:    h.groupAgents,
	}
}

func (h *agentHandler) groupAgents(w *response, r *http.Request, q *query) error {
	s, by, gauge := parseSelector(q), q.nonEmptyString("by", job.MaxName), q.nonEmptyString("gauge", job.MaxName)
	if err := h.backend.prepareRead(w, r, q); err != nil {
		return err
	}
	agents, err := h.selectAgents(r.Context(), s, h.backend.agentsInNamespace(w.namespace))
	if err != nil {
		return err
	}
	return w.writeJSON(http.StatusOK, h.buildAgentGroups(agents, cmp.Or(by, "group"), gauge))
}

// buildAgentGroups returns the groups of agents, which are sorted by id.
func (h *agentHandler) buildAgentGroups(agents []*job.Agent, by, gauge string) *api.AgentGroups {
	sum, groups := &api.AgentGroups{Total: len(agents)}, map[string]*agentGroupBuilder{}
	labels, gauges, types := boundedNameSet{}, boundedNameSet{}, boundedNameSet{}
	for _, x := range agents {
		name := groupName(x, by)
		g := groups[name]
		if g == nil {
			g = &agentGroupBuilder{AgentGroup: api.AgentGroup{Name: name}}
			groups[name] = g
		}
		load, known := h.scheduler.AgentLoad(x.Key())
		var value *float64
		if v, ok := agentGaugeValue(x, &load, gauge); known && ok {
			value, sum.Max = &v, max(sum.Max, v)
		}
		g.addAgent(x, value)
		for _, l := range x.AllLabels() {
			labels.add(l.Key)
		}
		for name := range load.Gauges {
			gauges.add(name)
		}
		for _, c := range x.Capabilities {
			types.add(c.Type)
		}
	}
	sum.Groups, sum.MoreGroups = largestGroups(groups), max(0, len(groups)-maxAgentGroups)
	sum.Labels, sum.Gauges, sum.Types = labels.sorted(), gauges.sorted(), types.sorted()
	return sum
}

// agentGroupBuilder accumulates one group.
type agentGroupBuilder struct {
	api.AgentGroup
	valueCount int // agents in Mean
}

func (g *agentGroupBuilder) addAgent(x *job.Agent, value *float64) {
	g.Count++
	if x.Status.Offline() {
		g.Away++
	}
	if value != nil { // without a sum, which huge gauges would make infinite
		g.valueCount++
		g.Mean += *value/float64(g.valueCount) - g.Mean/float64(g.valueCount)
	}
	if len(g.Agents) < maxAgentsInGroups {
		g.Agents = append(g.Agents, api.AgentValue{ID: x.ID, State: x.State(), Value: value})
	}
}

// largestGroups returns the groups that are shown, by name. Each shows an equal share of agents, and what
// small ones leave of theirs goes to the larger ones.
func largestGroups(groups map[string]*agentGroupBuilder) []*api.AgentGroup {
	list := []*api.AgentGroup{}
	for _, g := range groups {
		list = append(list, &g.AgentGroup)
	}
	slices.SortFunc(list, func(x, y *api.AgentGroup) int { return cmp.Or(y.Count-x.Count, cmp.Compare(x.Name, y.Name)) })
	list = list[:min(len(list), maxAgentGroups)]
	room := maxAgentsInGroups
	for i, g := range slices.Backward(list) {
		g.Agents = g.Agents[:min(len(g.Agents), room/(i+1))]
		room -= len(g.Agents)
	}
	slices.SortFunc(list, func(x, y *api.AgentGroup) int { return cmp.Compare(x.Name, y.Name) })
	return list
}

func groupName(x *job.Agent, by string) string {
	switch by {
	case "group":
		return x.Group
	case "node":
		return x.Node
	case "version":
		return x.Version
	case "status":
		return x.Status.String()
	}
	value, _ := x.Label(by)
	return value
}

// agentGaugeValue returns a gauge of an agent that is connected; for "" how busy it is.
func agentGaugeValue(x *job.Agent, load *scheduler.AgentLoad, gauge string) (float64, bool) {
	if gauge == "" {
		return float64(load.Held) / float64(max(1, x.Slots)), !x.Status.Offline()
	}
	value, ok := load.Gauges[gauge]
	return value, ok && !x.Status.Offline()
}

// boundedNameSet is a set of at most maxDistinctNames.
type boundedNameSet map[string]struct{}

func (s boundedNameSet) add(name string) {
	if len(s) < maxDistinctNames {
		s[name] = struct{}{}
	}
}

func (s boundedNameSet) sorted() []string { return append([]string{}, slices.Sorted(maps.Keys(s))...) }

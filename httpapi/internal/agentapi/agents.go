package agentapi

import (
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/stepapi"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/wording"
)

// Scheduler is the part of the scheduler that this package uses.
type Scheduler interface {
	// AgentLoad returns the current load of an agent, or false if it is unknown.
	AgentLoad(key model.Key) (api.AgentLoad, bool)
}

// Handler serves the routes for agents and their twins.
type Handler struct {
	*backend.Backend
	Scheduler        Scheduler
	WebSocketHandler Hub
	Steps            *stepapi.Handler
}

// Resource returns the routes and documentation for agents.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "agents", Doc: "Inspect and manage agents, the worker processes that run jobs.",
		Routes: append(h.agentRoutes(), h.agentActionRoutes()...),
	}
}

func (h *Handler) agentRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern: "GET /v1/agents", OperationID: "listAgents", Permission: access.View,
			Summary: "List agents",
			Params: []rest.Param{
				SelectorParam,
				{Name: "limit", Kind: "integer", Doc: "The maximum number of agents to return, from 1 to 500. By default, all agents are returned."},
				{Name: "cursor", Doc: "The next_cursor value from the previous page."},
			},
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "Connected and offline agents, with their current load.", JSONBodyType: reflect.TypeFor[api.AgentList]()}},
			CurlExample:      `"$ORRERY/v1/agents?selector=env=prod"`,
			Handler:          rest.Raw(h.listAgents),
		},
		h.agentGroupsRoute(),
		{
			Pattern: "GET /v1/agents/{id}", OperationID: "getAgent", Permission: access.View,
			Summary:     "Get an agent",
			Returns:     "The agent and its current load.",
			CurlExample: `$ORRERY/v1/agents/laptop`,
			Handler:     rest.Out(h.getAgent),
		},
		{
			Pattern: "GET /v1/agents/{id}/history", OperationID: "getAgentHistory", Permission: access.View,
			Summary:     "Get an agent's history",
			Returns:     "The agent's recent history: connections, disconnections, moves between nodes, upgrades and operator actions.",
			CurlExample: `$ORRERY/v1/agents/laptop/history`,
			Handler:     rest.Out(h.getAgentHistory),
		},
		{
			Pattern: "GET /v1/agents/connect", OperationID: "connectAgent", Permission: access.ConnectAgent, ServedWithoutCluster: true,
			Summary: "Connect an agent",
			Description: "Upgrades the connection to a WebSocket with the subprotocol orrery.v1.json or orrery.v1.msgpack. " +
				"See /docs/reference/agent-protocol for the protocol.",
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusSwitchingProtocols, Doc: "The WebSocket connection is open."}},
			Handler:          rest.Raw(h.connectAgent),
		},
	}
}

func (h *Handler) agentView(agent *model.Agent) api.Agent {
	return h.agentViewWithOutdatedTypes(agent, newestHandlerVersions(h.AgentsInNamespace(agent.Namespace)))
}

// newestHandlerVersions returns, for each job type, the newest handler version that any connected
// agent has.
func newestHandlerVersions(agents []*model.Agent) map[string]string {
	newest := make(map[string]string)
	for _, a := range agents {
		if a.Status.Offline() {
			continue
		}
		for _, c := range a.Capabilities {
			if c.Version != "" && selector.CompareVersions(c.Version, newest[c.Type]) > 0 {
				newest[c.Type] = c.Version
			}
		}
	}
	return newest
}

// agentViewWithOutdatedTypes returns the API representation of agent. The map newest holds the
// latest handler version for each job type. If the agent's handler for a type is older than that
// version, the result lists the type as outdated.
func (h *Handler) agentViewWithOutdatedTypes(agent *model.Agent, newest map[string]string) api.Agent {
	info := api.Agent{Agent: *agent.Public(), State: agent.State()}
	// Replace nil slices with empty slices, because the API encodes an empty list as [] instead of
	// null.
	if info.Capabilities == nil {
		info.Capabilities = []job.Capability{}
	}
	if info.Queues == nil {
		info.Queues = []string{}
	}
	for _, c := range agent.Capabilities {
		if n := newest[c.Type]; n != "" && selector.CompareVersions(c.Version, n) < 0 {
			info.OutdatedTypes = append(info.OutdatedTypes, api.OutdatedType{Type: c.Type, Version: c.Version, Newest: n})
		}
	}
	if load, ok := h.Scheduler.AgentLoad(agent.Key()); ok {
		info.Load = &load
	}
	return info
}

func (h *Handler) listAgents(x *rest.Exchange) error {
	q := x.Query
	s := ParseSelector(q)
	limit, scope := int(q.Integer("limit", 0, 1, rest.MaxPageItems)), q.CursorScope("agents")
	after := q.ParseNameCursor(scope)
	if _, err := x.Negotiate(rest.MediaJSON); err != nil || q.Err() != nil {
		return err
	}
	list, all := api.AgentList{Agents: []api.Agent{}}, h.AgentsInNamespace(x.Namespace)
	newest := newestHandlerVersions(all)
	selected, err := h.filterAgents(x.Context(), s, all)
	if err != nil {
		return err
	}
	selected = slices.DeleteFunc(selected, func(a *model.Agent) bool { return a.ID <= after })
	if limit > 0 && len(selected) > limit {
		selected = selected[:limit]
		list.NextCursor = x.LinkNextNamePage(selected[limit-1].ID, scope)
	}
	size := 0
	for _, agent := range selected {
		size += agent.Msgsize()
	}
	if size > rest.MaxPageBytes/2 {
		h.streamAgentList(x, selected, newest, list.NextCursor)
		return nil
	}
	for _, agent := range selected {
		list.Agents = append(list.Agents, h.agentViewWithOutdatedTypes(agent, newest))
	}
	return x.WriteJSON(http.StatusOK, &list)
}

// streamAgentList encodes and writes an AgentList one agent at a time, so that it never holds the
// whole response in memory. The response can be very large: the list is not paginated by default,
// and an agent's JSON can be several times the size of its stored record.
func (h *Handler) streamAgentList(x *rest.Exchange, agents []*model.Agent, newest map[string]string, nextCursor string) {
	x.Header().Set("Content-Type", rest.MediaJSON)
	x.WriteHeader(http.StatusOK)
	rc := http.NewResponseController(x.ResponseWriter)
	_ = rc.SetWriteDeadline(time.Now().Add(rest.ResponseTimeout))
	defer func() { _ = rc.SetWriteDeadline(time.Time{}) }()
	b := rest.GetBuffer()
	defer rest.PutBuffer(b)
	b.WriteString(`{"agents":[`)
	for i, agent := range agents {
		if i > 0 {
			b.WriteByte(',')
		}
		err := rest.AppendJSONLine(b, h.agentViewWithOutdatedTypes(agent, newest))
		if err == nil && b.Len() > rest.SocketBufferBytes {
			_, err = b.WriteTo(x)
		}
		if err != nil {
			panic(http.ErrAbortHandler) // abort so that the client does not accept a truncated list
		}
	}
	b.WriteByte(']')
	if nextCursor != "" {
		b.WriteString(`,"next_cursor":` + strconv.Quote(nextCursor))
	}
	b.WriteString("}\n")
	_, _ = b.WriteTo(x)
}

func (h *Handler) getAgent(x *rest.Exchange) (*api.Agent, error) {
	agent, err := h.Machine.Agent(x.Key())
	if err != nil {
		return nil, err
	}
	return new(h.agentView(agent)), nil
}

func (h *Handler) getAgentHistory(x *rest.Exchange) (*api.AgentHistory, error) {
	agent, err := h.Machine.Agent(x.Key())
	if err != nil {
		return nil, err
	}
	return &api.AgentHistory{Changes: append([]job.AgentChange{}, wording.Each(agent.History, wording.AgentChange)...)}, nil
}

// Hub accepts WebSocket connections from agents.
type Hub interface {
	Handler(agentconn.Authorization) http.HandlerFunc
}

// connectAgent passes the request to WebSocketHandler and blocks until the agent disconnects.
func (h *Handler) connectAgent(x *rest.Exchange) error {
	x.IsLongRunning = true
	x.Request.Header.Set(job.NamespaceHeader, x.Namespace)
	principal, namespace := x.Principal, x.Namespace
	accept := h.WebSocketHandler.Handler(agentconn.Authorization{
		Identity:  principal.AgentOwner(),
		ServeStep: h.Steps.NewSession(x).Serve,
		AdmitHello: func(hello *wire.Hello) *job.Error {
			err := h.admitHello(principal, namespace, hello)
			if err != nil {
				h.RecordDenial(x.Context(), x.NewAuditEntry(), err.Code)
			}
			return err
		},
	})
	accept(x, x.Request)
	return nil
}

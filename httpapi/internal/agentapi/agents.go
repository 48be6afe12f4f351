package agentapi

import (
	"net/http"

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
		Tag:    "agents",
		Doc:    "Inspect and manage agents, the worker processes that run jobs.",
		Routes: append(h.agentRoutes(), h.agentActionRoutes()...),
	}
}

func (h *Handler) agentRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "GET /v1/agents",
			OperationID: "listAgents",
			Permission:  access.View,
			Summary:     "List agents",
			Params:      []rest.Param{SelectorParam},
			Paged:       true,
			Returns:     "A page of connected and offline agents, sorted by ID, with their current load.",
			CurlExample: `"$ORRERY/v1/agents?selector=env=prod"`,
			Handler:     rest.Out(h.listAgents),
		},
		h.agentGroupsRoute(),
		{
			Pattern:     "GET /v1/agents/{id}",
			OperationID: "getAgent",
			Permission:  access.View,
			Summary:     "Get an agent",
			Returns:     "The agent and its current load.",
			CurlExample: `$ORRERY/v1/agents/laptop`,
			Handler:     rest.Out(h.getAgent),
		},
		{
			Pattern:     "GET /v1/agents/{id}/history",
			OperationID: "getAgentHistory",
			Permission:  access.View,
			Summary:     "Get an agent's history",
			Returns:     "The agent's recent history: connections, disconnections, moves between nodes, upgrades and operator actions.",
			CurlExample: `$ORRERY/v1/agents/laptop/history`,
			Handler:     rest.Out(h.getAgentHistory),
		},
		{
			Pattern:              "GET /v1/agents/connect",
			OperationID:          "connectAgent",
			Permission:           access.ConnectAgent,
			ServedWithoutCluster: true,
			Summary:              "Connect an agent",
			Description: "Upgrades the connection to a WebSocket with the subprotocol orrery.v1.json or orrery.v1.msgpack. " +
				"See /docs/reference/agent-protocol for the protocol.",
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusSwitchingProtocols, Doc: "The WebSocket connection is open."}},
			ErrorStatuses:    []int{http.StatusUpgradeRequired, http.StatusServiceUnavailable},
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

	for _, capability := range agent.Capabilities {
		if version := newest[capability.Type]; version != "" && selector.CompareVersions(capability.Version, version) < 0 {
			info.OutdatedTypes = append(info.OutdatedTypes, api.OutdatedType{
				Type:    capability.Type,
				Version: capability.Version,
				Newest:  version,
			})
		}
	}

	if load, ok := h.Scheduler.AgentLoad(agent.Key()); ok {
		info.Load = &load
	}
	return info
}

func (h *Handler) listAgents(x *rest.Exchange) (*api.AgentList, error) {
	sel := ParseSelector(x.Query)
	if err := x.Query.Err(); err != nil {
		return nil, err
	}

	agents := h.AgentsInNamespace(x.Namespace)
	newest := newestHandlerVersions(agents)
	selected, err := h.filterAgents(x.Context(), sel, agents)
	if err != nil {
		return nil, err
	}

	page, next := rest.List(x, "agents", selected,
		func(a *model.Agent) (string, bool) { return a.ID, true },
		func(a *model.Agent) api.Agent { return h.agentViewWithOutdatedTypes(a, newest) })
	return &api.AgentList{Agents: page, NextCursor: next}, nil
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

package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/selector"
	"github.com/orrery-io/orrery/scheduler"
)

// agentScheduler is the part of the scheduler that this package uses.
type agentScheduler interface {
	// AgentLoad returns the current load of an agent, or false if it is unknown.
	AgentLoad(key job.Key) (scheduler.AgentLoad, bool)
}

// agentHandler serves the routes for agents and their twins.
type agentHandler struct {
	backend   *Backend
	machine   *fsm.Machine
	scheduler agentScheduler
	hub       http.Handler // accepts WebSocket connections
}

// agentResource is all of the API that is about agents.
func (h *agentHandler) agentResource() resource {
	return resource{
		tag: "agents", doc: "Who executes.",
		routes: append(h.agentRoutes(), h.agentActionRoutes()...),
		schemaAliases: map[reflect.Type]reflect.Type{
			reflect.TypeFor[job.AgentStatus](): reflect.TypeFor[agentStatusSchema](),
		},
		fieldDocs: fieldDocs{
			"AgentChange": {
				"at":     "When, by the leader's clock.",
				"what":   "connected, moved (from another node), upgraded, draining, disconnected, lost or left; or what operators have said: cordoned, uncordoned, changed (labels), told (to drain, shut down or restart).",
				"detail": "More of it, such as the reason.",
				"node":   "The node that the agent was connected to.",
				"by":     "The name of the token with which it was done; absent for the agent itself.",
			},
			"AgentLoad": {
				"connected":      "Whether the agent has a connection to a node.",
				"held":           "How many jobs the agent has.",
				"waiting":        "How many of these wait at the agent itself, by its last heartbeat.",
				"credit":         "How many more jobs it would be given now. While its jobs are short an agent is given some more than it has slots, so an idle one can have more credit than slots.",
				"held_back":      "Why it is given less than it has slots; absent otherwise.",
				"last_heartbeat": "When its last heartbeat came, by the leader's clock.",
				"gauges":         "What the agent said of itself in that heartbeat.",
			},
		},
	}
}

func (h *agentHandler) agentRoutes() []route {
	return []route{
		{
			method: http.MethodGet, path: "/v1/agents", operationID: "listAgents", tag: "agents", permission: access.View,
			summary: "List agents with their load",
			params: append(consistencyParams(), selectorParam,
				param{name: "limit", kind: "integer", doc: "How many a page has at most; without it, all agents are listed."},
				param{name: "cursor", kind: "string", doc: "The next_cursor of the page before."}),
			responses: []responseSpec{{status: http.StatusOK, doc: "The agents that are known, connected or not.", body: reflect.TypeFor[api.AgentList]()}},
			curl:      `"$ORRERY/v1/agents?selector=env=prod"`,
			handle:    h.listAgents,
		},
		h.agentGroupsRoute(),
		{
			method: http.MethodGet, path: "/v1/agents/{id}", operationID: "getAgent", tag: "agents", permission: access.View,
			summary:   "Get an agent with its load",
			params:    consistencyParams(),
			responses: []responseSpec{{status: http.StatusOK, doc: "The agent.", body: reflect.TypeFor[api.Agent]()}}, errorStatuses: []int{http.StatusNotFound},
			curl:   `$ORRERY/v1/agents/laptop`,
			handle: h.getAgent,
		},
		{
			method: http.MethodGet, path: "/v1/agents/{id}/history", operationID: "getAgentHistory", tag: "agents", permission: access.View,
			summary:   "See what has happened to an agent",
			params:    consistencyParams(),
			responses: []responseSpec{{status: http.StatusOK, doc: "When it came, went, moved, was upgraded, and what operators have said of it.", body: reflect.TypeFor[api.AgentHistory]()}}, errorStatuses: []int{http.StatusNotFound},
			curl:   `$ORRERY/v1/agents/laptop/history`,
			handle: h.getAgentHistory,
		},
		{
			method: http.MethodGet, path: "/v1/agents/connect", operationID: "connectAgent", tag: "agents", permission: access.Connect, servedWithoutCluster: true,
			summary:   "Connect an agent",
			doc:       "A WebSocket upgrade with the subprotocol orrery.v1.json or orrery.v1.msgpack; docs/agent-protocol.md tells the rest.",
			responses: []responseSpec{{status: http.StatusSwitchingProtocols, doc: "The connection is open."}},
			handle:    h.connectAgent,
		},
	}
}

func (h *agentHandler) agentView(agent *job.Agent) api.Agent {
	return h.agentViewWithVersions(agent, newestHandlerVersions(h.backend.agentsInNamespace(agent.Namespace)))
}

// newestHandlerVersions are those in which connected agents handle each type.
func newestHandlerVersions(agents []*job.Agent) map[string]string {
	newest := make(map[string]string)
	for _, x := range agents {
		if x.Status.Offline() {
			continue
		}
		for _, c := range x.Capabilities {
			if c.Version != "" && selector.CompareVersions(c.Version, newest[c.Type]) > 0 {
				newest[c.Type] = c.Version
			}
		}
	}
	return newest
}

// agentViewWithVersions shows an agent beside the newest version of each type.
func (h *agentHandler) agentViewWithVersions(agent *job.Agent, newest map[string]string) api.Agent {
	info := api.Agent{Agent: *agent, State: agent.State()}
	// The API never returns null for a list.
	if info.Capabilities == nil {
		info.Capabilities = []job.Capability{}
	}
	if info.Queues == nil {
		info.Queues = []string{}
	}
	for _, c := range agent.Capabilities {
		if n := newest[c.Type]; n != "" && selector.CompareVersions(c.Version, n) < 0 {
			info.Behind = append(info.Behind, api.OutdatedType{c.Type, c.Version, n})
		}
	}
	if load, ok := h.scheduler.AgentLoad(agent.Key()); ok {
		info.Load = &load
	}
	return info
}

func (h *agentHandler) listAgents(w *response, r *http.Request, q *query) error {
	s := parseSelector(q)
	limit, scope := int(q.integer("limit", 0, 1, maxPageSize)), q.cursorScope("agents")
	after := q.nameCursor(scope)
	if err := h.backend.prepareRead(w, r, q); err != nil {
		return err
	}
	list, all := api.AgentList{Agents: []api.Agent{}}, h.backend.agentsInNamespace(w.namespace)
	newest := newestHandlerVersions(all)
	selected, err := h.selectAgents(r.Context(), s, all)
	if err != nil {
		return err
	}
	selected = slices.DeleteFunc(selected, func(x *job.Agent) bool { return x.ID <= after })
	more := limit > 0 && len(selected) > limit
	if more {
		selected = selected[:limit]
	}
	if more {
		list.NextCursor = w.linkNextNamePage(r, selected[limit-1].ID, scope)
	}
	size := 0
	for _, agent := range selected {
		size += agent.Msgsize()
	}
	if size > maxPageBytes/2 {
		h.streamAgents(w, selected, newest, list.NextCursor)
		return nil
	}
	for _, agent := range selected {
		list.Agents = append(list.Agents, h.agentViewWithVersions(agent, newest))
	}
	return w.writeJSON(http.StatusOK, &list)
}

// streamAgents sends an AgentList one agent at a time. The list has no pages by default, and its JSON
// can be several times the memory that all agents may use.
func (h *agentHandler) streamAgents(w *response, agents []*job.Agent, newest map[string]string, nextCursor string) {
	w.shrinkResponse(maxPageBytes)
	w.Header().Set("Content-Type", mediaJSON)
	w.WriteHeader(http.StatusOK)
	rc := http.NewResponseController(w.ResponseWriter)
	_ = rc.SetWriteDeadline(time.Now().Add(responseTimeout))
	defer func() { _ = rc.SetWriteDeadline(time.Time{}) }()
	b := getBuffer()
	defer putBuffer(b)
	b.WriteString(`{"agents":[`)
	for i, agent := range agents {
		if i > 0 {
			b.WriteByte(',')
		}
		err := encodeJSON(b, h.agentViewWithVersions(agent, newest))
		if err == nil && b.Len() > socketBufferBytes {
			_, err = b.WriteTo(w)
		}
		if err != nil {
			panic(http.ErrAbortHandler) // the client must not take a part for the whole list
		}
	}
	b.WriteByte(']')
	if nextCursor != "" {
		b.WriteString(`,"next_cursor":` + strconv.Quote(nextCursor))
	}
	b.WriteString("}\n")
	_, _ = b.WriteTo(w)
}

func (h *agentHandler) getAgent(w *response, r *http.Request, q *query) error {
	id, err := pathName(r, "id", "an agent")
	if err != nil {
		return err
	}
	if err := h.backend.ensureFresh(r.Context(), w, q); err != nil {
		return err
	}
	agent, err := h.machine.Agent(w.namespacedKey(id))
	if err != nil {
		return wrapAgentNotFound(id, err)
	}
	return w.writeJSON(http.StatusOK, h.agentView(agent))
}

func (h *agentHandler) getAgentHistory(w *response, r *http.Request, q *query) error {
	id, err := pathName(r, "id", "an agent")
	if err != nil {
		return err
	}
	if err := h.backend.ensureFresh(r.Context(), w, q); err != nil {
		return err
	}
	agent, err := h.machine.Agent(w.namespacedKey(id))
	if err != nil {
		return wrapAgentNotFound(id, err)
	}
	return w.writeJSON(http.StatusOK, &api.AgentHistory{Changes: append([]job.AgentChange{}, agent.History...)})
}

// wrapAgentNotFound says which agent it is that does not exist.
func wrapAgentNotFound(id string, err error) error {
	if errors.Is(err, job.ErrAgentNotFound) {
		e := *job.ErrAgentNotFound
		e.Message = fmt.Sprintf("there is no agent %q", id)
		return &e
	}
	return err
}

// connectAgent hands the connection over. It lasts as long as the agent stays.
func (h *agentHandler) connectAgent(w *response, r *http.Request, _ *query) error {
	w.streaming = true
	r.Header.Set(job.NamespaceHeader, w.namespace)
	h.hub.ServeHTTP(w, r)
	return nil
}

// agentStatusSchema is whether an agent is there.
type agentStatusSchema struct{}

// Schema implements huma.SchemaProvider.
func (agentStatusSchema) Schema(huma.Registry) *huma.Schema {
	var names []string
	for s := job.AgentReady; s <= job.AgentLeft; s++ {
		names = append(names, s.String())
	}
	return enumSchema(names)
}

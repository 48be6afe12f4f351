package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// Agent is an agent as the cluster recorded it, and how busy it is.
type Agent struct {
	job.Agent
	// State is how it stands, in a word: ready, draining, cordoned, disconnected, lost or left.
	State string `json:"state"`
	// Behind are types that other connected agents handle in a newer version.
	Behind []Behind `json:"behind,omitempty"`
	// Load is nil when the agent is not connected, or while there is no leader to ask.
	Load *AgentLoad `json:"load,omitempty"`
}

// Behind is a type that an agent handles in an older version than others.
type Behind struct {
	Type    string `json:"type"`
	Version string `json:"version,omitempty"`
	Newest  string `json:"newest"`
}

// AgentLoad is how busy an agent is right now.
type AgentLoad struct {
	Connected bool     `json:"connected"`
	Session   string   `json:"session,omitempty"`
	Node      string   `json:"node,omitempty"`
	Since     job.Time `json:"since,omitzero"`
	// Held is how many attempts the agent has, Waiting how many of those have not
	// begun, by its last heartbeat.
	Held    int `json:"held"`
	Waiting int `json:"waiting"`
	// Credit is how many more it would be given now. While its jobs are short that can be
	// more than it has slots free: a few wait at the agent, so that no slot is idle.
	Credit int `json:"credit"`
	// HeldBack is why that is less than its slots; nil otherwise.
	HeldBack *HeldBack `json:"held_back,omitempty"`
	// LastHeartbeat is by the leader's clock.
	LastHeartbeat job.Time           `json:"last_heartbeat,omitzero"`
	Gauges        map[string]float64 `json:"gauges,omitempty"`
}

// HeldBack is why an agent gets less work than it has slots: it fails to take what it is
// given.
type HeldBack struct {
	// Reason is what it did last with a job: "unacknowledged", "rejected" or "lost".
	Reason string `json:"reason"`
	// Failures counts the jobs in a row that it did not take.
	Failures int `json:"failures"`
	// Window is how many it is given beside those that it executes, from Until on.
	Window int      `json:"window"`
	Until  job.Time `json:"until,omitzero"`
}

// Agents returns all agents that the cluster remembers.
func (c *Client) Agents(ctx context.Context) ([]Agent, error) { return c.SelectAgents(ctx, "") }

// SelectAgents returns those that a selector takes, such as "env=prod,gpu_utilization<50"; "" takes
// all.
func (c *Client) SelectAgents(ctx context.Context, selector string) ([]Agent, error) {
	r := request{method: http.MethodGet, path: "/v1/agents", query: url.Values{}}
	if selector != "" {
		r.query.Set("selector", selector)
	}
	var page struct {
		Agents []Agent `json:"agents"`
	}
	err := c.call(ctx, r, &page)
	return page.Agents, err
}

// Agent returns one agent.
func (c *Client) Agent(ctx context.Context, id string) (*Agent, error) {
	a := new(Agent)
	if err := c.call(ctx, request{method: http.MethodGet, path: "/v1/agents/" + url.PathEscape(id)}, a); err != nil {
		return nil, err
	}
	return a, nil
}

// AgentHistory returns what has happened to an agent, oldest first.
func (c *Client) AgentHistory(ctx context.Context, id string) ([]job.AgentChange, error) {
	var h struct {
		Changes []job.AgentChange `json:"changes"`
	}
	err := c.call(ctx, request{method: http.MethodGet, path: "/v1/agents/" + url.PathEscape(id) + "/history"}, &h)
	return h.Changes, err
}

// LabelAgent changes the labels that the server gives an agent, which win over its own. Those whose
// value is nil are removed.
func (c *Client) LabelAgent(ctx context.Context, id string, labels map[string]*string) (*Agent, error) {
	return c.changeAgent(ctx, http.MethodPatch, id, "", labelsBody(labels))
}

func labelsBody(labels map[string]*string) any {
	return map[string]map[string]*string{"server_labels": labels}
}

// CordonAgent keeps an agent from beginning jobs, also while it is away; what runs goes on. The
// reason may be empty, and a zero until is for ever.
func (c *Client) CordonAgent(ctx context.Context, id, reason string, until time.Time) (*Agent, error) {
	return c.changeAgent(ctx, http.MethodPost, id, "/cordon", pauseBody{reason, until})
}

// UncordonAgent undoes CordonAgent, and calls off an order that was not carried out yet.
func (c *Client) UncordonAgent(ctx context.Context, id string) (*Agent, error) {
	return c.changeAgent(ctx, http.MethodPost, id, "/uncordon", nil)
}

// AgentOrder says how an agent is to go.
type AgentOrder struct {
	Reason string `json:"reason,omitempty"`
	// Now doesn't wait until the agent's jobs have ended: they have as long as it gives them when
	// it is stopped.
	Now bool `json:"now,omitempty"`
	// Within is how long to wait for their end before it is as with Now; zero is as long as they take.
	Within time.Duration `json:"within,omitempty"`
}

type plainAgentOrder AgentOrder // without its methods

// MarshalJSON writes what the API reads.
func (o AgentOrder) MarshalJSON() ([]byte, error) {
	return encodeJSON(struct {
		plainAgentOrder
		Within job.Duration `json:"within,omitempty"`
	}{plainAgentOrder(o), job.DurationOf(o.Within)})
}

// OrderAgent has an agent end, begin anew, or drain, when its jobs have ended.
func (c *Client) OrderAgent(ctx context.Context, id string, to job.OrderAction, o AgentOrder) (*Agent, error) {
	return c.changeAgent(ctx, http.MethodPost, id, "/"+to.String(), o)
}

func (c *Client) changeAgent(ctx context.Context, method, id, verb string, body any) (*Agent, error) {
	a := new(Agent)
	r := request{method: method, path: "/v1/agents/" + url.PathEscape(id) + verb, body: body, idempotent: true}
	if err := c.call(ctx, r, a); err != nil {
		return nil, err
	}
	return a, nil
}

// InstructedAgents says which agents a selector has taken.
type InstructedAgents struct {
	Agents []string `json:"agents"`
	// Changed is for how many of them something is different now.
	Changed int64 `json:"changed"`
}

// SelectedAgents are those that a selector takes at the moment of a call; "id=*" takes all. Their
// methods are those of Client for one agent.
type SelectedAgents struct {
	c        *Client
	selector string
	// DryRun changes nothing, and only says which agents it would be.
	DryRun bool
}

// AgentsBy returns the agents that a selector takes.
func (c *Client) AgentsBy(selector string) *SelectedAgents {
	return &SelectedAgents{c: c, selector: selector}
}

// Label is LabelAgent for all of them.
func (s *SelectedAgents) Label(ctx context.Context, labels map[string]*string) (*InstructedAgents, error) {
	return s.change(ctx, http.MethodPatch, "", labelsBody(labels))
}

// Cordon is CordonAgent for all of them.
func (s *SelectedAgents) Cordon(ctx context.Context, reason string, until time.Time) (*InstructedAgents, error) {
	return s.change(ctx, http.MethodPost, "/cordon", pauseBody{reason, until})
}

// Uncordon is UncordonAgent for all of them.
func (s *SelectedAgents) Uncordon(ctx context.Context) (*InstructedAgents, error) {
	return s.change(ctx, http.MethodPost, "/uncordon", nil)
}

// Order is OrderAgent for all of them.
func (s *SelectedAgents) Order(ctx context.Context, to job.OrderAction, o AgentOrder) (*InstructedAgents, error) {
	return s.change(ctx, http.MethodPost, "/"+to.String(), o)
}

func (s *SelectedAgents) change(ctx context.Context, method, verb string, body any) (*InstructedAgents, error) {
	return s.send(ctx, method, "/v1/agents"+verb, body)
}

func (s *SelectedAgents) send(ctx context.Context, method, path string, body any) (*InstructedAgents, error) {
	r := request{method: method, path: path, query: url.Values{"selector": {s.selector}}, body: body, idempotent: true}
	if s.DryRun {
		r.query.Set("dry_run", "true")
	}
	x := new(InstructedAgents)
	if err := s.c.call(ctx, r, x); err != nil {
		return nil, err
	}
	return x, nil
}

// DeleteAgent removes an agent that is gone, with what operators have said of it.
func (c *Client) DeleteAgent(ctx context.Context, id string) error {
	return c.call(ctx, request{method: http.MethodDelete, path: "/v1/agents/" + url.PathEscape(id), idempotent: true}, nil)
}

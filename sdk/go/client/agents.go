package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// List returns all known agents, including those that are offline.
func (s *AgentsService) List(ctx context.Context) ([]api.Agent, error) { return s.Select(ctx, "") }

// Select returns the agents that match a selector, such as "env=prod,cpu<0.5". An
// empty selector matches all agents.
func (s *AgentsService) Select(ctx context.Context, selector string) ([]api.Agent, error) {
	r := get("/v1/agents", params{"selector": selector}.encode())
	return fetchAll(ctx, s.client, r, func(p *api.AgentList) ([]api.Agent, string) { return p.Agents, p.NextCursor })
}

// Get returns the agent with the given ID.
func (s *AgentsService) Get(ctx context.Context, id string) (*api.Agent, error) {
	return fetch[api.Agent](ctx, s.client, get(agentPath(id), nil))
}

// History returns the recorded changes to an agent, oldest first.
func (s *AgentsService) History(ctx context.Context, id string) ([]job.AgentChange, error) {
	var history api.AgentHistory
	err := s.client.do(ctx, get(agentPath(id)+"/history", nil), &history)
	return history.Changes, err
}

// Label updates an agent's server-assigned labels, which take precedence over the labels that
// the agent reports. A nil value removes a label. Labels that are not in the map are unchanged.
func (s *AgentsService) Label(ctx context.Context, id string, labels map[string]*string) (*api.Agent, error) {
	return s.change(ctx, http.MethodPatch, id, "", labelsBody(labels))
}

func labelsBody(labels map[string]*string) any {
	return map[string]map[string]*string{"server_labels": labels}
}

// Cordon prevents an agent from starting new jobs. Running jobs are not affected, and the
// cordon remains in effect if the agent disconnects. All fields of r are optional.
func (s *AgentsService) Cordon(ctx context.Context, id string, r api.CordonRequest) (*api.Agent, error) {
	return s.change(ctx, http.MethodPost, id, "/cordon", r)
}

// Uncordon lets a cordoned agent start jobs again. It also cancels a pending stop request made
// with [AgentsService.Stop].
func (s *AgentsService) Uncordon(ctx context.Context, id string) (*api.Agent, error) {
	return s.change(ctx, http.MethodPost, id, "/uncordon", nil)
}

// Stop asks an agent to drain, shut down or restart, depending on the action. By default, the
// agent first waits for its running jobs to finish. Set r.Timeout or r.Immediate to limit the wait.
func (s *AgentsService) Stop(ctx context.Context, id string, action job.StopAction, r api.AgentStopRequest) (*api.Agent, error) {
	return s.change(ctx, http.MethodPost, id, "/"+action.String(), r)
}

func (s *AgentsService) change(ctx context.Context, method, id, verb string, body any) (*api.Agent, error) {
	r := write(method, agentPath(id)+verb, body)
	return fetch[api.Agent](ctx, s.client, r)
}

// SelectedAgents applies an action to all agents that match a selector. The selector is evaluated
// again on each method call. Create a SelectedAgents with [AgentsService.Matching].
type SelectedAgents struct {
	client   *Client
	selector string
	// DryRun makes the methods return the matching agents without changing them.
	DryRun bool
}

// Matching returns a handle for acting on all agents that match a selector. Use "id=*" to
// match every agent. Matching itself does not send a request.
func (s *AgentsService) Matching(selector string) *SelectedAgents {
	return &SelectedAgents{client: s.client, selector: selector}
}

// Label updates the server-assigned labels of all matching agents. See [AgentsService.Label].
func (s *SelectedAgents) Label(ctx context.Context, labels map[string]*string) (*api.AgentActionResult, error) {
	return s.applyAction(ctx, http.MethodPatch, "", labelsBody(labels))
}

// Cordon prevents all matching agents from starting new jobs. See [AgentsService.Cordon].
func (s *SelectedAgents) Cordon(ctx context.Context, r api.CordonRequest) (*api.AgentActionResult, error) {
	return s.applyAction(ctx, http.MethodPost, "/cordon", r)
}

// Uncordon lets all matching agents start jobs again. See [AgentsService.Uncordon].
func (s *SelectedAgents) Uncordon(ctx context.Context) (*api.AgentActionResult, error) {
	return s.applyAction(ctx, http.MethodPost, "/uncordon", nil)
}

// Stop asks all matching agents to drain, shut down or restart. See [AgentsService.Stop].
func (s *SelectedAgents) Stop(ctx context.Context, action job.StopAction, r api.AgentStopRequest) (*api.AgentActionResult, error) {
	return s.applyAction(ctx, http.MethodPost, "/"+action.String(), r)
}

func (s *SelectedAgents) applyAction(ctx context.Context, method, verb string, body any) (*api.AgentActionResult, error) {
	return s.sendWithSelector(ctx, method, "/v1/agents"+verb, body)
}

func (s *SelectedAgents) sendWithSelector(ctx context.Context, method, path string, body any) (*api.AgentActionResult, error) {
	r := write(method, path, body).with(params{"dry_run": s.DryRun})
	r.query.Set("selector", s.selector)
	return fetch[api.AgentActionResult](ctx, s.client, r)
}

// Delete deletes the record of an offline agent, including the agent's server-assigned labels
// and any cordon set with [AgentsService.Cordon].
func (s *AgentsService) Delete(ctx context.Context, id string) error {
	return s.client.do(ctx, del(agentPath(id)), nil)
}

func agentPath(id string) string { return "/v1/agents/" + url.PathEscape(id) }

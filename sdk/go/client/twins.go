package client

import (
	"context"
	"net/http"

	"github.com/orrery-io/orrery/api"
)

// List returns a summary of every twin, sorted by agent ID.
func (s *TwinsService) List(ctx context.Context) ([]api.TwinSummary, error) {
	r := get("/v1/twins", nil)
	contents := func(l *api.TwinList) ([]api.TwinSummary, string) { return l.Twins, l.NextCursor }

	var twins []api.TwinSummary
	for twin, err := range paginate(ctx, s.client, r, noLimit, defaultPageSize, contents) {
		if err != nil {
			return nil, err
		}
		twins = append(twins, twin)
	}
	return twins, nil
}

// PatchDesired applies a JSON merge patch to the desired state of all matching agents. It is like
// [TwinsService.PatchDesired] but does not support a precondition.
func (s *SelectedAgents) PatchDesired(ctx context.Context, patch any) (*api.AgentActionResult, error) {
	return s.sendWithSelector(ctx, http.MethodPatch, "/v1/twins", patch)
}

// Get returns an agent's twin, which holds its desired and reported state. If neither state has
// been set, the error's code is "twin_not_found".
func (s *TwinsService) Get(ctx context.Context, agent string) (*api.Twin, error) {
	return fetch[api.Twin](ctx, s.client, get(twinPath(agent), nil))
}

// PatchDesired updates part of an agent's desired state. patch must encode to a JSON merge patch
// (RFC 7396). The precondition's Revision is compared with the version of the desired state.
func (s *TwinsService) PatchDesired(ctx context.Context, agent string, patch any, when Precondition) (*api.Twin, error) {
	return fetch[api.Twin](ctx, s.client, write(http.MethodPatch, twinPath(agent)+"/desired", patch).onlyIf(when))
}

// PutDesired replaces an agent's desired state. state must encode to a JSON object.
func (s *TwinsService) PutDesired(ctx context.Context, agent string, state any, when Precondition) (*api.Twin, error) {
	return fetch[api.Twin](ctx, s.client, put(twinPath(agent)+"/desired", state).onlyIf(when))
}

// PatchReported applies a JSON merge patch to an agent's reported state. Use it to report state on
// behalf of an agent that has no connection of its own.
func (s *TwinsService) PatchReported(ctx context.Context, agent string, patch any, when Precondition) (*api.Twin, error) {
	return fetch[api.Twin](ctx, s.client, write(http.MethodPatch, twinPath(agent)+"/reported", patch).onlyIf(when))
}

// PutReported replaces an agent's reported state. state must encode to a JSON object.
func (s *TwinsService) PutReported(ctx context.Context, agent string, state any, when Precondition) (*api.Twin, error) {
	return fetch[api.Twin](ctx, s.client, put(twinPath(agent)+"/reported", state).onlyIf(when))
}

// Delete deletes an agent's desired and reported state.
func (s *TwinsService) Delete(ctx context.Context, agent string) error {
	return s.client.do(ctx, del(twinPath(agent)), nil)
}

func twinPath(agent string) string { return agentPath(agent) + "/twin" }

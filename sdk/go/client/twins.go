package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/orrery-io/orrery/api"
)

// Twins returns all twins, by agent.
func (c *Client) Twins(ctx context.Context) ([]api.TwinSummary, error) {
	var all []api.TwinSummary
	for t, err := range paginate(0, 0, url.Values{}, func(q url.Values) ([]api.TwinSummary, string, error) {
		var l api.TwinList
		err := c.doAndDecode(ctx, request{method: http.MethodGet, path: "/v1/twins", query: q}, &l)
		return l.Twins, l.NextCursor, err
	}) {
		if err != nil {
			return nil, err
		}
		all = append(all, t)
	}
	return all, nil
}

// PatchDesired is Client.PatchDesired for all of them, without a condition.
func (s *SelectedAgents) PatchDesired(ctx context.Context, patch any) (*api.AgentActionResult, error) {
	return s.sendWithSelector(ctx, http.MethodPatch, "/v1/twins", patch)
}

// Twin returns the twin of an agent. The code of the error is twin_not_found when nothing was
// said of it.
func (c *Client) Twin(ctx context.Context, agent string) (*api.Twin, error) {
	return requestAndDecodeNew[api.Twin](ctx, c, request{method: http.MethodGet, path: twinPath(agent)})
}

// PatchDesired changes parts of what an agent should be: patch encodes as a JSON merge patch
// (RFC 7396). The condition is about the version of the desired state.
func (c *Client) PatchDesired(ctx context.Context, agent string, patch any, when Precondition) (*api.Twin, error) {
	return requestAndDecodeNew[api.Twin](ctx, c, request{method: http.MethodPatch, path: twinPath(agent) + "/desired", body: patch, header: when.header(), idempotent: true})
}

// PutDesired says anew what an agent should be: state encodes as a JSON object.
func (c *Client) PutDesired(ctx context.Context, agent string, state any, when Precondition) (*api.Twin, error) {
	return requestAndDecodeNew[api.Twin](ctx, c, request{method: http.MethodPut, path: twinPath(agent) + "/desired", body: state, header: when.header(), idempotent: true})
}

// PatchReported changes parts of what is known of an agent that has no connection of its own.
func (c *Client) PatchReported(ctx context.Context, agent string, patch any, when Precondition) (*api.Twin, error) {
	return requestAndDecodeNew[api.Twin](ctx, c, request{method: http.MethodPatch, path: twinPath(agent) + "/reported", body: patch, header: when.header(), idempotent: true})
}

// DeleteTwin forgets what an agent should be, and what it says it is.
func (c *Client) DeleteTwin(ctx context.Context, agent string) error {
	return c.doAndDecode(ctx, request{method: http.MethodDelete, path: twinPath(agent), idempotent: true}, nil)
}

func twinPath(agent string) string { return "/v1/agents/" + url.PathEscape(agent) + "/twin" }

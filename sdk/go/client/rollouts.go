package client

import (
	"context"

	"github.com/orrery-io/orrery/api"
)

// StartRollout runs a command or a workflow on the agents that match req.Match, batch by batch. It
// returns without waiting for the rollout to finish. It fails if no registered agent matches.
//
// A rollout is a workflow run. Pass the run's ID to methods such as [Client.WaitRun],
// [Client.RunTargets], [Client.PauseRun] and [Client.RollBackRun].
func (c *Client) StartRollout(ctx context.Context, req api.RolloutRequest) (*api.Run, error) {
	return fetch[api.Run](ctx, c, post("/v1/rollouts", req))
}

// PlanRollout performs a dry run of [Client.StartRollout]. It validates req, and returns the
// targets and batches that the rollout would have if it started now.
func (c *Client) PlanRollout(ctx context.Context, req api.RolloutRequest) (*api.RolloutPlan, error) {
	return fetch[api.RolloutPlan](ctx, c, post("/v1/rollouts/plan", req))
}

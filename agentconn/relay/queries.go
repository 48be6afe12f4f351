package relay

import (
	"context"
	"encoding/json"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler"
)

// The JSON bodies of queries to the leader. The field names are part of the node protocol.
type (
	keyUsageRequest struct {
		Namespace, Prefix string
		Limit             int `json:"Most"`
	}
	keyUsageResponse struct {
		Uses  []api.KeyUsage
		Total int `json:"All"`
	}
	tenantsRequest struct {
		Queue model.Key
		Limit int `json:"Most"`
	}
	tenantsResponse struct {
		Tenants []api.TenantStatus `json:"Turns"`
		Total   int                `json:"All"`
	}
)

// KeyUsage queries the leader for the usage of the keys that have the given prefix. It returns at
// most "limit" entries, and the total number of matching keys.
func (r *Relay) KeyUsage(ctx context.Context, namespace, prefix string, limit int) ([]api.KeyUsage, int, error) {
	response, err := queryLeader(ctx, r, methodKeyUsage, keyUsageRequest{namespace, prefix, limit}, r.keyUsageLocal)
	return response.Uses, response.Total, err
}

// Tenants queries the leader for the tenants of a queue. It returns at most "limit" entries, and
// the total number of tenants.
func (r *Relay) Tenants(ctx context.Context, queue model.Key, limit int) ([]api.TenantStatus, int, error) {
	response, err := queryLeader(ctx, r, methodTenants, tenantsRequest{queue, limit}, r.tenantsLocal)
	return response.Tenants, response.Total, err
}

func (r *Relay) keyUsageLocal(_ context.Context, request keyUsageRequest) (response keyUsageResponse, err error) {
	response.Uses, response.Total, err = r.scheduler.KeyUsage(request.Namespace, request.Prefix, request.Limit)
	return response, err
}

func (r *Relay) tenantsLocal(_ context.Context, request tenantsRequest) (response tenantsResponse, err error) {
	response.Tenants, response.Total, err = r.scheduler.Tenants(request.Queue, request.Limit)
	return response, err
}

// queryLeader sends a query to the leader. If this node is the leader, or if no leader is known, it
// calls the handler locally instead.
func queryLeader[Q, A any](
	ctx context.Context, r *Relay, method string, query Q, handler func(context.Context, Q) (A, error),
) (answer A, err error) {
	leader := r.leadershipSnapshot.Load().leaderID
	if r.isLocal(leader) {
		return handler(ctx, query)
	}

	ctx, cancel := context.WithTimeout(ctx, leaderQueryTimeout)
	defer cancel()
	body, err := json.Marshal(query)
	if err != nil {
		return answer, err
	}
	body, err = r.mesh.Call(ctx, leader, method, body)
	if err != nil {
		return answer, err
	}
	err = json.Unmarshal(body, &answer)
	return answer, err
}

// jsonHandler adapts a query function to a mesh handler with JSON bodies.
func jsonHandler[Q, A any](handler func(context.Context, Q) (A, error)) func(context.Context, string, []byte) ([]byte, error) {
	return func(ctx context.Context, _ string, body []byte) ([]byte, error) {
		var query Q
		if err := json.Unmarshal(body, &query); err != nil {
			return nil, err
		}
		answer, err := handler(ctx, query)
		if err != nil {
			return nil, err
		}
		return json.Marshal(answer)
	}
}

// Explain returns the reasons why a job is waiting. It queries the leader.
func (r *Relay) Explain(ctx context.Context, id job.ID) ([]scheduler.WaitReason, error) {
	return queryLeader(ctx, r, methodExplain, id, r.explainLocal)
}

func (r *Relay) explainLocal(ctx context.Context, id job.ID) ([]scheduler.WaitReason, error) {
	return r.scheduler.Explain(ctx, id)
}

// dryRunRequest describes a job that has not been submitted.
type dryRunRequest struct {
	Namespace string
	Spec      model.Spec
}

// DryRun returns the result of a scheduling dry run for spec. It queries the leader, without sending
// the payload.
func (r *Relay) DryRun(ctx context.Context, namespace string, spec *model.Spec) (scheduler.DryRunResult, error) {
	request := dryRunRequest{namespace, *spec}
	request.Spec.Payload, request.Spec.PayloadBytes = nil, nil
	return queryLeader(ctx, r, methodDryRun, request, r.dryRunLocal)
}

func (r *Relay) dryRunLocal(ctx context.Context, request dryRunRequest) (scheduler.DryRunResult, error) {
	return r.scheduler.DryRun(ctx, request.Namespace, &request.Spec)
}

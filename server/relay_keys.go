package server

import (
	"context"
	"encoding/json"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/scheduler"
)

// What a node asks the leader about keys and tenants, and is told.
type (
	keyUsageRequest struct {
		Namespace, Prefix string
		Most              int
	}
	keyUsageResponse struct {
		Uses []scheduler.KeyUse
		All  int
	}
	tenantsRequest struct {
		Queue job.Key
		Most  int
	}
	tenantsResponse struct {
		Turns []scheduler.Turn
		All   int
	}
)

// KeyUses implements httpapi.Scheduler on every node: the leader knows, the others ask it.
func (r *relay) KeyUses(ctx context.Context, namespace, prefix string, most int) ([]scheduler.KeyUse, int, error) {
	a, err := queryLeader(ctx, r, methodKeyUsage, keyUsageRequest{namespace, prefix, most}, r.keyUsageLocal)
	return a.Uses, a.All, err
}

// Turns does the same for the tenants of a queue.
func (r *relay) Turns(ctx context.Context, queue job.Key, most int) ([]scheduler.Turn, int, error) {
	a, err := queryLeader(ctx, r, methodTenants, tenantsRequest{queue, most}, r.tenantsLocal)
	return a.Turns, a.All, err
}

// keyUsageLocal and turns are what the leader answers.
func (r *relay) keyUsageLocal(_ context.Context, q keyUsageRequest) (a keyUsageResponse, err error) {
	a.Uses, a.All, err = r.sched.KeyUsage(q.Namespace, q.Prefix, q.Most)
	return a, err
}

func (r *relay) tenantsLocal(_ context.Context, q tenantsRequest) (a tenantsResponse, err error) {
	a.Turns, a.All, err = r.sched.Tenants(q.Queue, q.Most)
	return a, err
}

// queryLeader asks the leader, which is answer on this node when it leads.
func queryLeader[Q, A any](ctx context.Context, r *relay, method string, q Q, answer func(context.Context, Q) (A, error)) (a A, err error) {
	leader := r.leadership.Load().leader
	if leader == r.node || leader == "" || r.mesh == nil {
		return answer(ctx, q)
	}
	ctx, cancel := context.WithTimeout(ctx, leaderQueryTimeout)
	defer cancel()
	b, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	if b, err = r.mesh.Call(ctx, leader, method, b); err != nil {
		return a, err
	}
	return a, json.Unmarshal(b, &a)
}

// jsonHandler has another node told what answer says.
func jsonHandler[Q, A any](answer func(context.Context, Q) (A, error)) func(context.Context, string, []byte) ([]byte, error) {
	return func(ctx context.Context, _ string, body []byte) ([]byte, error) {
		var q Q
		if err := json.Unmarshal(body, &q); err != nil {
			return nil, err
		}
		a, err := answer(ctx, q)
		if err != nil {
			return nil, err
		}
		return json.Marshal(a)
	}
}

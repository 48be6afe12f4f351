package client

import (
	"context"
	"iter"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// Tree returns a job with its durable steps and descendants. The tree has a few hundred nodes at most,
// and prefers failed branches. Each node counts the steps or children that it omits.
func (s *JobsService) Tree(ctx context.Context, id job.ID) (*api.TreeNode, error) {
	return fetch[api.TreeNode](ctx, s.client, get(jobPath(id)+"/tree", nil))
}

// Steps returns an iterator over a job's finished durable steps, in the order in which they finished.
// It stops after yielding an error.
func (s *JobsService) Steps(ctx context.Context, id job.ID) iter.Seq2[job.Step, error] {
	r := get(jobPath(id)+"/steps", nil)
	return paginate(ctx, s.client, r, noLimit, maxPageSize, func(p *api.JobSteps) ([]job.Step, string) {
		return p.Steps, p.NextCursor
	})
}

// Children returns an iterator over the children of a job's invoke, map or race step, in input order.
// It skips children that you may not view, and stops after yielding an error.
func (s *JobsService) Children(ctx context.Context, id job.ID, step string) iter.Seq2[job.Child, error] {
	r := get(jobPath(id)+"/children", params{"step": step}.encode())
	return paginate(ctx, s.client, r, noLimit, maxPageSize, func(p *api.JobChildren) ([]job.Child, string) {
		return p.Children, p.NextCursor
	})
}

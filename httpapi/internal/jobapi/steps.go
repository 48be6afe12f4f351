package jobapi

import (
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
)

func (h *Handler) stepRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "GET /v1/jobs/{id}/steps",
			OperationID: "listJobSteps",
			Permission:  access.View,
			Summary:     "List a job's finished durable steps",
			Description: "Steps that have no final outcome yet are in the job's steps field.",
			Params:      []rest.Param{{Name: "number", Kind: "integer", Doc: "Return only the step with this number."}},
			Paged:       true,
			Returns:     "A page of steps, with their results.",
			CurlExample: `$ORRERY/v1/jobs/42/steps`,
			Handler:     rest.Out(h.listSteps),
		},
		{
			Pattern:     "GET /v1/jobs/{id}/children",
			OperationID: "listJobChildren",
			Permission:  access.View,
			Summary:     "List the children of a durable step",
			Description: "Children that you may not view are left out. The list is empty if the step has not started.",
			Params:      []rest.Param{{Name: "step", Doc: "The name of an invoke, map or race step.", Required: true}},
			Paged:       true,
			Returns:     "A page of children, with their outcomes.",
			CurlExample: `"$ORRERY/v1/jobs/42/children?step=encode"`,
			Handler:     rest.Out(h.listChildren),
		},
		{
			Pattern:     "GET /v1/jobs/{id}/tree",
			OperationID: "getJobTree",
			Permission:  access.View,
			Summary:     "Get a job's steps and descendants",
			Description: "Returns a few hundred nodes at most, plus those that the parameters ask for. It prefers failed branches, then unfinished ones, then the latest steps. " +
				"Each node counts the steps or children that it omits, including children that you may not view. To see more of a descendant, request its own tree.",
			Params: []rest.Param{
				{
					Name:         "steps",
					Kind:         "integer",
					DefaultValue: rootLimits.steps,
					Doc:          "The maximum number of the job's own steps, from 1 to 500.",
				},
				{
					Name:         "children",
					Kind:         "integer",
					DefaultValue: rootLimits.children,
					Doc:          "The maximum number of children of each of those steps, from 1 to 500.",
				},
			},
			Returns:     "The job's node.",
			CurlExample: `$ORRERY/v1/jobs/42/tree`,
			Handler:     rest.Out(h.getTree),
		},
	}
}

// countParam parses a parameter that limits the length of a list.
func countParam(x *rest.Exchange, name string, byDefault int) int {
	return int(x.Query.Integer(name, int64(byDefault), 1, rest.MaxPageItems))
}

func (h *Handler) listSteps(x *rest.Exchange) (*api.JobSteps, error) {
	paging := x.Query.ParsePage(x.Request.URL.Path)
	offset := int(min(paging.AfterNumber, job.MaxSteps))
	number := int(x.Query.Integer("number", 0, 1, job.MaxSteps))
	if number > 0 { // the client asks for a single step
		offset = number - 1
		paging.Limit = 1
	}

	j, err := h.FindJob(x, x.ID)
	if err != nil {
		return nil, err
	}

	steps, err := h.Machine.Query().JobSteps(x.Context(), j, offset, paging.Limit)
	page := &api.JobSteps{Steps: append([]job.Step{}, steps...)}
	next := offset + len(steps)
	hasMore := len(steps) > 0 && next < j.Steps.FinishedCount()
	if number == 0 && hasMore {
		page.NextCursor = x.LinkNextNumberPage(int64(next), paging.CursorScope)
	}
	return page, err
}

func (h *Handler) listChildren(x *rest.Exchange) (*api.JobChildren, error) {
	paging := x.Query.ParsePage(x.Request.URL.Path)
	offset := int(min(paging.AfterNumber, job.MaxChildren))
	step, _ := x.Query.String("step")
	if step == "" {
		x.Query.AddErrorf("invalid_value", "step", "is required; GET /v1/jobs/%d shows the job's steps", x.ID)
	}

	j, err := h.FindJob(x, x.ID)
	if err != nil {
		return nil, err
	}

	ctx := x.Context()
	reader := h.newTreeReader(x.Principal, j)
	page := &api.JobChildren{Children: []job.Child{}}
	for _, child := range reader.children(ctx, j.ID, step, offset, paging.Limit) {
		if reader.bytes >= maxTreeBytes {
			break
		}
		offset++ // the cursor also moves past the children that the client may not view
		if reader.mayViewRecord(&child) || reader.visibleJob(ctx, &child) != nil {
			page.Children = append(page.Children, child)
		}
	}

	// Read one more child to find out whether there is a next page.
	if len(reader.children(ctx, j.ID, step, offset, 1)) > 0 {
		page.NextCursor = x.LinkNextNumberPage(int64(offset), paging.CursorScope)
	}
	return page, reader.err
}

func (h *Handler) getTree(x *rest.Exchange) (*api.TreeNode, error) {
	limits := treeLimits{steps: countParam(x, "steps", rootLimits.steps), children: countParam(x, "children", rootLimits.children)}
	j, err := h.FindJob(x, x.ID)
	if err != nil {
		return nil, err
	}

	start := time.Now()
	reader := h.newTreeReader(x.Principal, j)
	reader.nodesLeft = maxTreeNodes + limits.steps + limits.children
	root := jobNode(j, reader.now)
	reader.addSteps(x.Context(), root, j, limits)
	rest.SetSearchTiming(x, start)
	return root, reader.err
}

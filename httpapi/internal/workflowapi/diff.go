package workflowapi

import (
	"cmp"
	"fmt"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *Handler) workflowDiffRoute() rest.Route {
	return rest.Route{
		Pattern:     "GET /v1/workflows/{name}/diff",
		OperationID: "diffWorkflow",
		Permission:  access.View,
		Summary:     "Compare two versions of a workflow",
		Params: []rest.Param{
			{Name: "from", Kind: "integer", Doc: "The older version. Defaults to the version that precedes `to`."},
			{Name: "to", Kind: "integer", Doc: "The newer version. Defaults to the latest version."},
		},
		Returns:     "A unified diff of the two definitions.",
		CurlExample: `"$ORRERY/v1/workflows/deploy-app/diff?from=1&to=3"`,
		Handler:     rest.Out(h.diffWorkflow),
	}
}

func (h *Handler) diffWorkflow(x *rest.Exchange) (*api.WorkflowDiff, error) {
	from := int(x.Query.Integer("from", 0, 1, job.HighestWorkflowVersion))
	to := int(x.Query.Integer("to", 0, 1, job.HighestWorkflowVersion))
	row, err := h.workflowFromRequest(x)
	if err != nil {
		return nil, err
	}
	to = cmp.Or(to, row.Version)
	from = cmp.Or(from, row.VersionBefore(to), to)

	defer budget.ClientParsing.Acquire()()
	older, olderErr := h.loadWorkflowVersion(x, row, from)
	newer, newerErr := h.loadWorkflowVersion(x, row, to)
	if err := cmp.Or(x.Context().Err(), olderErr, newerErr); err != nil {
		return nil, err
	}

	name := func(version int) string { return fmt.Sprintf("%s, version %d", row.Name, version) }
	return &api.WorkflowDiff{
		From: from,
		To:   to,
		Diff: string(diff.Diff(name(from), older.Source, name(to), newer.Source)),
	}, nil
}

// loadWorkflowVersion returns the given version of a workflow, or a not-found error.
func (h *Handler) loadWorkflowVersion(x *rest.Exchange, row *model.Workflow, version int) (*model.WorkflowVersion, error) {
	v, err := h.Machine.WorkflowVersion(x.Context(), row.Key(), version)
	if err == nil && v == nil {
		err = fsm.ErrNoWorkflowVersion(row, version)
	}
	return v, err
}

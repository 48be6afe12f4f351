package workflowapi

import (
	"cmp"
	"fmt"
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/rogpeppe/go-internal/diff"
)

func (h *Handler) workflowDiffRoute() rest.Route {
	return rest.Route{
		Method: http.MethodGet, Path: "/v1/workflows/{name}/diff", OperationID: "diffWorkflow", Tag: "workflows", Permission: access.View,
		Summary: "Compare two versions of a workflow",
		Params: append([]rest.Param{
			{Name: "from", Kind: "integer", Doc: "The older version. Defaults to the version that precedes `to`."},
			{Name: "to", Kind: "integer", Doc: "The newer version. Defaults to the latest version."},
		}, backend.ConsistencyParams()...),
		SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "A unified diff of the two definitions.", JSONBodyType: reflect.TypeFor[api.WorkflowDiff]()}}, ErrorStatuses: []int{http.StatusNotFound},
		CurlExample: `"$ORRERY/v1/workflows/deploy-app/diff?from=1&to=3"`,
		Handle:      h.diffWorkflow,
	}
}

func (h *Handler) diffWorkflow(response *rest.Response, r *http.Request, q *rest.Query) error {
	from, to := int(q.Integer("from", 0, 1, job.HighestWorkflowVersion)), int(q.Integer("to", 0, 1, job.HighestWorkflowVersion))
	row, err := h.workflowFromRequest(response, r, q)
	if err != nil {
		return err
	}
	if to == 0 {
		to = row.Version
	}
	if from == 0 {
		from = cmp.Or(row.VersionBefore(to), to)
	}
	text, err := h.diffVersions(r, row, from, to)
	if err != nil {
		return err
	}
	return response.WriteJSON(http.StatusOK, &api.WorkflowDiff{From: from, To: to, Diff: text})
}

// diffVersions returns the unified diff between two versions of a workflow.
func (h *Handler) diffVersions(r *http.Request, row *model.Workflow, from, to int) (string, error) {
	defer budget.ClientParsing.Acquire()()
	if err := r.Context().Err(); err != nil {
		return "", err
	}
	old, err := h.loadWorkflowVersion(r, row, from)
	if err != nil {
		return "", err
	}
	next, err := h.loadWorkflowVersion(r, row, to)
	if err != nil {
		return "", err
	}
	name := func(version int) string { return fmt.Sprintf("%s, version %d", row.Name, version) }
	return string(diff.Diff(name(from), old.Source, name(to), next.Source)), nil
}

// loadWorkflowVersion returns the given version of a workflow, or a not-found error.
func (h *Handler) loadWorkflowVersion(r *http.Request, row *model.Workflow, version int) (*model.WorkflowVersion, error) {
	v, err := h.Machine.WorkflowVersion(r.Context(), row.Key(), version)
	if err == nil && v == nil {
		err = fsm.ErrNoWorkflowVersion(row, version)
	}
	return v, err
}

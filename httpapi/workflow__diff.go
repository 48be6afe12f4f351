package httpapi

import (
	"cmp"
	"fmt"
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/rogpeppe/go-internal/diff"
)

func (h *workflowHandler) workflowDiffRoute() route {
	return route{
		method: http.MethodGet, path: "/v1/workflows/{name}/diff", operationID: "diffWorkflow", tag: "workflows", permission: access.View,
		summary: "Say what changed between two definitions of a workflow",
		params: append([]param{
			{name: "from", kind: "integer", doc: "The older version; the one before by default."},
			{name: "to", kind: "integer", doc: "The newer version; the newest by default."},
		}, consistencyParams()...),
		responses: []responseSpec{{status: http.StatusOK, doc: "What changed.", body: reflect.TypeFor[api.WorkflowDiff]()}}, errorStatuses: []int{http.StatusNotFound},
		curl:   `"$ORRERY/v1/workflows/deploy-app/diff?from=1&to=3"`,
		handle: h.diffWorkflow,
	}
}

func (h *workflowHandler) diffWorkflow(w *response, r *http.Request, q *query) error {
	from, to := int(q.integer("from", 0, 1, job.HighestVersion)), int(q.integer("to", 0, 1, job.HighestVersion))
	row, err := h.requestedWorkflow(w, r, q)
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
	return w.writeJSON(http.StatusOK, &api.WorkflowDiff{From: from, To: to, Diff: text})
}

// diffVersions returns the unified diff between two versions of a workflow.
func (h *workflowHandler) diffVersions(r *http.Request, row *job.Workflow, from, to int) (string, error) {
	defer budget.ClientParsing.Acquire()()
	if err := r.Context().Err(); err != nil {
		return "", err
	}
	old, err := h.workflowVersion(r, row, from)
	if err != nil {
		return "", err
	}
	next, err := h.workflowVersion(r, row, to)
	if err != nil {
		return "", err
	}
	name := func(version int) string { return fmt.Sprintf("%s, version %d", row.Name, version) }
	return string(diff.Diff(name(from), old.Source, name(to), next.Source)), nil
}

// workflowVersion returns a definition that a workflow has had.
func (h *workflowHandler) workflowVersion(r *http.Request, row *job.Workflow, version int) (*job.WorkflowVersion, error) {
	v, err := h.machine.Definition(r.Context(), row.Key(), version)
	if err == nil && v == nil {
		err = fsm.ErrNoVersion(row, version)
	}
	return v, err
}

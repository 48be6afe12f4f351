package httpapi

import (
	"context"
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/workflow"
)

func (h *workflowHandler) workflowPlanRoutes() []route {
	return []route{
		{
			method: http.MethodPost, path: "/v1/workflows/{name}/plan", operationID: "planRun", tag: "workflows", permission: access.View,
			summary: "Say which steps a run would do, without beginning one",
			doc:     "Taken that all of them succeed: what depends on what they give is told as such.",
			body:    reflect.TypeFor[api.RunRequest](), bodyOptional: true,
			responses:     []responseSpec{{status: http.StatusOK, doc: "What there is to say.", body: reflect.TypeFor[api.WorkflowPlan]()}},
			errorStatuses: []int{http.StatusNotFound, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType},
			curl:          `$ORRERY/v1/workflows/deploy-app/plan --json '{"input":{"version":"1.4.2"}}'`,
			handle:        h.planRun,
		},
		{
			method: http.MethodGet, path: "/v1/schemas/workflow.json", operationID: "getWorkflowSchema", tag: "workflows", permission: access.View,
			summary:   "Get the JSON Schema of definitions, for editors",
			responses: []responseSpec{{status: http.StatusOK, doc: "The schema.", body: reflect.TypeFor[api.JSONObject]()}},
			curl:      `$ORRERY/v1/schemas/workflow.json`,
			handle: func(w *response, r *http.Request, _ *query) error {
				if _, err := negotiate(r, mediaJSON); err != nil {
					return err
				}
				return w.writeJSON(http.StatusOK, api.JSONObject(workflow.Schema))
			},
		},
	}
}

func (h *workflowHandler) planRun(w *response, r *http.Request, _ *query) error {
	name, err := h.runs.pathWorkflowName(w, r)
	if err != nil {
		return err
	}
	c, err := h.runs.readRun(w, r, name)
	if err != nil {
		return err
	}
	d, err := h.definitions.Get(r.Context(), w.namespacedKey(name), c.Spec.Version)
	if err != nil {
		return err
	}
	return w.writeJSON(http.StatusOK, &api.WorkflowPlan{Version: c.Spec.Version, Input: api.JSONObject(c.Spec.Input), Steps: plannedSteps(r.Context(), d, c.Spec.Input)})
}

// planForInput checks an input, and returns what a run of d would do with it.
func planForInput(ctx context.Context, d *workflow.Definition, given []byte) ([]api.PlannedStep, error) {
	if f := checkJSON("the input", given); f != nil {
		return nil, f
	}
	input, faults := d.ValidateInput(job.JSON(given))
	if len(faults) > 0 {
		return nil, errInvalidFields("invalid_input", prefixPointers(fieldAt("", "input"), faults))
	}
	return plannedSteps(ctx, d, input), nil
}

func plannedSteps(ctx context.Context, d *workflow.Definition, input job.JSON) []api.PlannedStep {
	steps := []api.PlannedStep{}
	for _, s := range d.Plan(ctx, input) {
		steps = append(steps, api.PlannedStep(s))
	}
	return steps
}

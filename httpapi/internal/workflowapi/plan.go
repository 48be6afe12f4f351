package workflowapi

import (
	"context"
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

func (h *Handler) workflowPlanRoutes() []rest.Route {
	return []rest.Route{
		{
			Method: http.MethodPost, Path: "/v1/workflows/{name}/plan", OperationID: "planRun", Tag: "workflows", Permission: access.View,
			Summary: "Plan a run",
			Description: "Returns the steps that a run would execute with the given input, without starting a run. " +
				"The plan assumes that every step succeeds. A step that depends on the output of other steps has the action `maybe`, because the plan cannot predict whether it will run.",
			Params:          []rest.Param{{Name: "Idempotency-Key", In: "header", Kind: "string", Doc: "Validated as in a request to start a run. The key is not stored."}},
			RequestBodyType: reflect.TypeFor[api.RunRequest](), BodyOptional: true,
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The planned steps and the input with defaults applied.", JSONBodyType: reflect.TypeFor[api.WorkflowPlan]()}},
			ErrorStatuses:    []int{http.StatusNotFound, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType},
			CurlExample:      `$ORRERY/v1/workflows/deploy-app/plan --json '{"input":{"version":"1.4.2"}}'`,
			Handle:           h.planRun,
		},
		{
			Method: http.MethodGet, Path: "/v1/schemas/workflow.json", OperationID: "getWorkflowSchema", Tag: "workflows", Permission: access.View,
			Summary:          "Get the JSON Schema for workflow definitions",
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The schema, which editors can use for validation and completion.", JSONBodyType: reflect.TypeFor[api.JSONObject]()}},
			CurlExample:      `$ORRERY/v1/schemas/workflow.json`,
			Handle: func(response *rest.Response, r *http.Request, _ *rest.Query) error {
				if _, err := rest.NegotiateMediaType(r, rest.MediaJSON); err != nil {
					return err
				}
				return response.WriteJSON(http.StatusOK, api.JSONObject(workflow.Schema()))
			},
		},
	}
}

func (h *Handler) planRun(response *rest.Response, r *http.Request, _ *rest.Query) error {
	name, err := h.RunHandler.PathWorkflowName(response, r)
	if err != nil {
		return err
	}
	c, err := h.RunHandler.ReadStartRunRequest(response, r, name)
	if err != nil {
		return err
	}
	d, err := h.Definitions.Get(r.Context(), response.NamespacedKey(name), c.Spec.Version)
	if err != nil {
		return err
	}
	return response.WriteJSON(http.StatusOK, &api.WorkflowPlan{Version: c.Spec.Version, Input: api.JSONObject(c.Spec.Input), Steps: h.plannedSteps(r.Context(), response, d, c.Spec.Input)})
}

// planForInput validates rawInput and returns the steps that the workflow definition d would
// execute for that input.
func (h *Handler) planForInput(ctx context.Context, response *rest.Response, d *workflow.Definition, rawInput []byte) ([]api.PlannedStep, error) {
	if e := rest.CheckJSON("the input", rawInput); e != nil {
		return nil, e
	}
	input, fieldErrs := d.ValidateInput(job.JSON(rawInput))
	if len(fieldErrs) > 0 {
		return nil, rest.InvalidFields("invalid_input", rest.PrefixFieldErrorPointers(rest.FieldAt("", "input"), fieldErrs))
	}
	return h.plannedSteps(ctx, response, d, input), nil
}

// plannedSteps plans a run. The plan lists target agents only if the client may view all agents.
func (h *Handler) plannedSteps(ctx context.Context, response *rest.Response, d *workflow.Definition, input job.JSON) []api.PlannedStep {
	var agents workflow.AgentDirectory
	if response.Principal.CanViewAgents(response.Namespace) {
		agents = agentDirectory{h, response.Namespace}
	}
	return append([]api.PlannedStep{}, d.Plan(ctx, input, agents)...) // never nil, so that it encodes as []
}

// agentDirectory implements workflow.AgentDirectory.
type agentDirectory struct {
	handler   *Handler
	namespace string
}

func (d agentDirectory) MatchingAgentIDs(selector string) (ids, undecided []string) {
	return d.handler.MatchingAgentIDs(d.namespace, selector)
}

func (d agentDirectory) Agent(id string) *model.Agent {
	a, _ := d.handler.Machine.Agent(model.KeyOf(d.namespace, id)) // nil if the agent is not registered
	return a
}

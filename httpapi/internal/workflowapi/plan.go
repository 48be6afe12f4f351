package workflowapi

import (
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

func (h *Handler) workflowPlanRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "POST /v1/workflows/{name}/plan",
			OperationID: "planRun",
			Permission:  access.View,
			Summary:     "Plan a run",
			Description: "Returns the steps that a run would execute with the given input, without starting a run. " +
				"The plan assumes that every step succeeds. A step that depends on the output of other steps has the action `maybe`, because the plan cannot predict whether it will run.",
			Params: []rest.Param{{
				Name: "Idempotency-Key",
				In:   "header",
				Doc:  "Validated as in a request to start a run. The key is not stored.",
			}},
			MaxBodyBytes: rest.MaxSubmissionBodyBytes,
			BodyOptional: true,
			Returns:      "The planned steps and the input with defaults applied.",
			CurlExample:  `$ORRERY/v1/workflows/deploy-app/plan --json '{"input":{"version":"1.4.2"}}'`,
			Handler:      rest.InOut(h.planRun),
		},
		{
			Pattern:     "GET /v1/schemas/workflow.json",
			OperationID: "getWorkflowSchema",
			Permission:  access.View,
			Summary:     "Get the JSON Schema for workflow definitions",
			Returns:     "The schema, which editors can use for validation and completion.",
			CurlExample: `$ORRERY/v1/schemas/workflow.json`,
			Handler: rest.Out(func(*rest.Exchange) (api.JSONObject, error) {
				return api.JSONObject(workflow.Schema()), nil
			}),
		},
	}
}

func (h *Handler) planRun(x *rest.Exchange, body rest.Body[api.RunRequest]) (*api.WorkflowPlan, error) {
	start, err := h.RunHandler.DecodeStartRequest(x, body.RawJSON, false)
	if err != nil {
		return nil, err
	}
	def, err := h.Definitions.Get(x.Context(), x.Key(), start.Spec.Version)
	if err != nil {
		return nil, err
	}

	return &api.WorkflowPlan{
		Version: start.Spec.Version,
		Input:   start.Spec.Input,
		Steps:   h.plannedSteps(x, def, start.Spec.Input),
	}, nil
}

// planForInput validates rawInput and returns the steps that the workflow definition def would
// execute for that input.
func (h *Handler) planForInput(x *rest.Exchange, def *workflow.Definition, rawInput []byte) ([]api.PlannedStep, error) {
	if err := rest.CheckJSON("the input", rawInput); err != nil {
		return nil, err
	}
	input, fieldErrs := def.ValidateInput(job.JSON(rawInput))
	if len(fieldErrs) > 0 {
		return nil, rest.InvalidFields("invalid_input", rest.PrefixFieldErrorPointers(rest.FieldAt("", "input"), fieldErrs))
	}
	return h.plannedSteps(x, def, input), nil
}

// plannedSteps plans a run. The plan lists target agents only if the client may view all agents.
func (h *Handler) plannedSteps(x *rest.Exchange, def *workflow.Definition, input job.JSON) []api.PlannedStep {
	var agents workflow.AgentDirectory
	if x.Principal.CanViewAgents(x.Namespace) {
		agents = agentDirectory{handler: h, namespace: x.Namespace}
	}
	return append([]api.PlannedStep{}, def.Plan(x.Context(), input, agents)...) // never nil, so that it encodes as []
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

package rolloutapi

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/agentapi"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/runapi"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// Handler serves the routes that start and plan rollouts.
type Handler struct {
	*backend.Backend
	Definitions  *runs.DefinitionCache
	RunHandler   *runapi.Handler
	AgentHandler *agentapi.Handler
}

// Resource returns the routes and documentation for rollouts.
func (h *Handler) Resource() rest.Resource {
	const example = ` --json '{"match":"env=prod","batch":["1","25%"],"command":["systemctl","restart","app"]}'`
	return rest.Resource{
		Tag: "rollouts",
		Doc: "Run a command or a workflow on many agents, batch by batch. A rollout is a run with the tag `rollout`, so use the routes for runs to list, inspect and control it.",
		Routes: []rest.Route{
			{
				Pattern:     "POST /v1/rollouts",
				OperationID: "startRollout",
				Permission:  access.Operate,
				Summary:     "Start a rollout",
				Description: "Starts a run of a generated workflow, which is not listed or exported. The run has the permissions of its creator. " +
					"Returns 404 if no registered agent matches, or if a workflow in the request does not exist.",
				Params: []rest.Param{{
					Name:    "Idempotency-Key",
					In:      "header",
					Doc:     "A request that repeats this key with the same body returns the original run, for as long as that run is retained.",
					Example: "release-17",
				}},
				MaxBodyBytes: job.MaxPayloadBytes,
				Returns:      "The existing run with the same idempotency key.",
				Created:      "The run was created. The Location header contains its URL.",
				CurlExample:  `$ORRERY/v1/rollouts` + example,
				Handler:      rest.InOut(h.startRollout),
			},
			{
				Pattern:     "POST /v1/rollouts/plan",
				OperationID: "planRollout",
				Permission:  access.View,
				Summary:     "Plan a rollout",
				Description: "Validates a request to start a rollout, and returns the batches that the rollout would have if it started now. Nothing is saved or started.",
				Params: []rest.Param{{
					Name: "Idempotency-Key",
					In:   "header",
					Doc:  "Validated as in a request to start a rollout. The key is not stored.",
				}},
				MaxBodyBytes: job.MaxPayloadBytes,
				Returns:      "The targets and their batches.",
				CurlExample:  `$ORRERY/v1/rollouts/plan` + example,
				Handler:      rest.InOut(h.planRollout),
			},
		},
	}
}

func (h *Handler) planRollout(x *rest.Exchange, body rest.Body[api.RolloutRequest]) (*api.RolloutPlan, error) {
	req, err := readRequest(x, body.RawJSON)
	if err != nil {
		return nil, err
	}
	targets, err := h.plan(x, req)
	if err != nil {
		return nil, err
	}
	return &api.RolloutPlan{Targets: targets}, nil
}

// plan checks a request against the cluster's workflows and agents, and returns its targets.
func (h *Handler) plan(x *rest.Exchange, req *request) ([]api.RolloutTarget, error) {
	if err := req.checkShellOperators(); err != nil {
		return nil, err
	}
	if err := h.CatchUpOnce(x); err != nil {
		return nil, err
	}
	if err := h.checkWorkflows(x, req); err != nil {
		return nil, err
	}

	selected, err := h.AgentHandler.SelectTargets(x.Context(), x.Namespace, req.selector)
	if err := cmp.Or(err, agentapi.UndecidedError(selected)); err != nil {
		return nil, err
	}
	waitsForAgents := len(selected.Unregistered) > 0 && req.Agents.Offline == "wait"
	if len(selected.Matching) == 0 && !waitsForAgents {
		return nil, job.Errorf(job.NotFound, "no_agent", "no registered agent matches the selector %.200q", req.Agents.Match).
			WithHint("list agents and their labels with %s", job.ActionListAgents.Action())
	}

	options, err := json.Marshal(req.Agents)
	if err != nil {
		return nil, fmt.Errorf("encode the rollout's options: %w", err)
	}
	targets, err := workflow.PlanRollout(options, selected.Matching, selected.Unregistered...)
	if err != nil {
		return nil, job.Errorf(job.Invalid, "invalid_value", "%v", err)
	}

	if req.approval && isOneBatch(targets) {
		return nil, rest.InvalidField("invalid_value", "/approval", needsBatches)
	}
	if err := checkSpread(req.Agents.Spread, selected.Matching); err != nil {
		return nil, err
	}
	return targets, h.checkCanRunCommands(x, req, selected.Matching)
}

// isOneBatch reports whether a plan has a first batch, and no target that could start later.
func isOneBatch(targets []api.RolloutTarget) bool {
	return slices.ContainsFunc(targets, func(t api.RolloutTarget) bool { return t.Batch == 1 }) &&
		!slices.ContainsFunc(targets, func(t api.RolloutTarget) bool { return t.Batch > 1 || t.State == api.TargetWaiting })
}

// checkSpread rejects a label that none of the agents has. Such a label would have no effect.
func checkSpread(label string, agents []*model.Agent) error {
	hasLabel := func(agent *model.Agent) bool {
		_, ok := agent.Label(label)
		return ok
	}
	if label == "" || len(agents) == 0 || slices.ContainsFunc(agents, hasLabel) {
		return nil
	}

	var known []string
	for _, l := range agents[0].AllLabels() {
		known = append(known, l.Key)
	}
	return rest.InvalidField("invalid_value", "/spread",
		fmt.Sprintf("must be a label of a matching agent, not %.40q%s", label, textutil.DidYouMean(label, known)))
}

// checkCanRunCommands rejects a request if a connected agent that may become a target cannot receive its
// commands. The rollout would otherwise fail only when it reaches that agent.
func (h *Handler) checkCanRunCommands(x *rest.Exchange, req *request, agents []*model.Agent) error {
	if req.Command == nil && req.HealthCommand == nil {
		return nil
	}

	queue := req.Queue
	if execType := h.Machine.Type(x.NamespacedKey("exec")); execType != nil && execType.Defaults != nil {
		queue = cmp.Or(queue, execType.Defaults.Queue)
	}
	queue = cmp.Or(queue, job.DefaultQueue)

	var noHandler, noQueue []string
	for _, agent := range agents {
		switch {
		case !agent.Available(): // only connected agents, and those expected to reconnect, are checked
		case !agent.Handles("exec"):
			noHandler = append(noHandler, agent.ID)
		case !slices.Contains(agent.Queues, queue):
			noQueue = append(noQueue, agent.ID)
		}
	}

	reject := func(ids []string, missing, fix string) error {
		return rest.InvalidField("invalid_value", "/match", fmt.Sprintf("selects %s without %s, such as %s; %s",
			textutil.FormatCount(len(ids), "agent"), missing, slices.Min(ids), fix))
	}
	switch {
	case noHandler != nil:
		return reject(noHandler, "the exec handler", "start the agents with --exec, or add type=exec to the selector")
	case noQueue != nil:
		return reject(noQueue, "the queue "+queue, "choose another queue, or add queue="+queue+" to the selector")
	}
	return nil
}

// checkWorkflows checks that the workflows that the request names exist and accept their input.
// Otherwise, a mistake in the health workflow would be found only after the first batch.
func (h *Handler) checkWorkflows(x *rest.Exchange, req *request) error {
	if req.Workflow != "" {
		if err := h.checkTargetWorkflow(x, req); err != nil {
			return err
		}
	}
	if req.healthWorkflow == "" {
		return nil
	}

	sampleInput := job.JSON(`{"batch":1,"agents":["agent-1"]}`)
	_, err := h.Definitions.NewRunSpecWithin(x.Context(), x.Namespace, req.healthWorkflow, 0, sampleInput, x.AdmissionWorkBudget)
	if inputErr, ok := errors.AsType[*runs.RunInputError](err); ok {
		return rest.InvalidField("invalid_input", "/health_workflow",
			"must accept an input with the fields batch (an integer) and agents (a list of strings), but "+inputErr.Error())
	}
	return err
}

// checkTargetWorkflow checks the workflow that runs for each target.
func (h *Handler) checkTargetWorkflow(x *rest.Exchange, req *request) error {
	spec, err := h.Definitions.NewRunSpecWithin(x.Context(), x.Namespace, req.Workflow, 0, req.Input, x.AdmissionWorkBudget)
	if err != nil {
		return runapi.InputError(rest.FieldPath{}, err)
	}
	def, err := h.Definitions.Get(x.Context(), x.NamespacedKey(req.Workflow), spec.Version)
	if err != nil {
		return err
	}

	if req.rollsBack && !def.HasCompensation() {
		return rest.InvalidField("invalid_value", "/on_budget_exceeded",
			"cannot be rollback, because the workflow's steps have no compensate fields")
	}
	if !def.CanRunPerTarget() {
		startCommand := job.Mention("workflow run " + req.Workflow).MentionsIn(x.Namespace)
		return rest.InvalidField("invalid_value", "/workflow",
			fmt.Sprintf("has its own agents step, so it is already a rollout; start it with %s", startCommand))
	}
	return nil
}

func (h *Handler) startRollout(x *rest.Exchange, body rest.Body[api.RolloutRequest]) (*api.Run, error) {
	req, err := readRequest(x, body.RawJSON)
	if err != nil {
		return nil, err
	}
	name, source, err := req.definition()
	if err != nil {
		return nil, err
	}
	input, err := json.Marshal(req)
	if err != nil {
		return nil, fmt.Errorf("encode the rollout's input: %w", err)
	}

	x.Audit.Subject = rest.AuditText("rollout of " + cmp.Or(req.Workflow, "a command"))
	x.Audit.AddArgument("match", req.Agents.Match)

	start := &command.StartRun{IdempotencyKey: req.idempotencyKey}
	if start.IdempotencyKey != "" {
		hash := sha256.Sum256(append([]byte(name+"\n"), jsonscan.Canonical(input)...))
		start.BodyHash = hash[:]
	}

	started, err := h.RunAlreadyStarted(x, start.IdempotencyKey)
	if err != nil {
		return nil, err
	}
	// A repeated request needs no checks. Its command has no spec, so it cannot start a new run.
	var rejection error
	if !started {
		rejection = h.prepareRun(x, req, start, name, source, input)
	}

	res, err := h.ProposeChecked(x, 0, start, rejection)
	if err != nil {
		return nil, err
	}
	return h.RunHandler.StartedRun(x, &res, 0)
}

// prepareRun checks the request, saves its workflow and sets start.Spec.
func (h *Handler) prepareRun(x *rest.Exchange, req *request, start *command.StartRun, name string, source, input []byte) error {
	if _, err := h.plan(x, req); err != nil {
		return err
	}
	if err := h.saveWorkflow(x, name, source); err != nil {
		return err
	}

	spec, err := h.Definitions.NewRolloutSpec(x.Context(), x.Principal, x.Namespace, name, input, x.AdmissionWorkBudget)
	if inputErr, ok := errors.AsType[*runs.RunInputError](err); ok {
		return rest.InvalidFields("invalid_value", inputErr.Fields)
	}
	if err != nil {
		return err
	}

	spec.Tags = append(spec.Tags, req.tags...)
	start.Spec = *spec
	return nil
}

// saveWorkflow makes source the latest version of the named workflow, unless it already is.
func (h *Handler) saveWorkflow(x *rest.Exchange, name string, source []byte) error {
	if row := h.Machine.Workflow(x.NamespacedKey(name)); row != nil {
		latest, err := h.Machine.WorkflowVersion(x.Context(), row.Key(), row.Version)
		if err != nil {
			return err
		}
		if latest != nil && bytes.Equal(latest.Source, source) {
			return nil
		}
	}

	if def, problems := h.Definitions.Parse(x.Context(), source); def == nil {
		return fmt.Errorf("parse the generated workflow %s: %s: %s", name, problems[0].Path, problems[0].Message)
	}
	set := &command.SetWorkflow{Name: name, Description: description, Source: source}
	_, err := h.ProposeItem(x.Context(), x, command.Item{Command: set})
	// ProposeItem has marked the request as committed. Undo that, because the request takes effect only when
	// its run starts. Until then, an error must still tell the client that it is safe to retry.
	x.Committed = false
	return err
}

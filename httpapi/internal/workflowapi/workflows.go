package workflowapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/runapi"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// Handler serves the routes for workflow definitions.
type Handler struct {
	Backend     *backend.Backend
	Machine     *fsm.Machine
	Admitter    *admission.Admitter
	Definitions *runs.DefinitionCache
	RunHandler  *runapi.Handler
	// MatchingAgentIDs implements the method of workflow.AgentDirectory for a namespace.
	MatchingAgentIDs func(namespace, selector string) (ids, undecided []string)
}

func nonNilProblems(problems []api.WorkflowProblem) []api.WorkflowProblem {
	return append([]api.WorkflowProblem{}, problems...) // never nil, so that it encodes as []
}

// definitionMediaTypes are the media types accepted for workflow definitions, including older names
// for YAML.
var definitionMediaTypes = []string{rest.MediaYAML, rest.MediaJSON, "text/yaml", "application/x-yaml", "text/plain"}

// definitionSchema describes a workflow definition as a request body in the OpenAPI document.
type definitionSchema struct{}

// Schema implements huma.SchemaProvider.
func (definitionSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Description: "A workflow definition in YAML or JSON. See /docs/reference/workflow-syntax for the syntax " +
		"and GET /v1/schemas/workflow.json for a JSON Schema."}
}

// Resource returns the routes and documentation for workflow definitions.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag:    "workflows",
		Doc:    "Manage workflows, which are versioned definitions of steps that run in sequence, in parallel or in loops.",
		Routes: slices.Concat(h.workflowReadRoutes(), h.workflowWriteRoutes(), h.workflowPlanRoutes(), []rest.Route{h.workflowDiffRoute()}),
		SchemaAliases: map[reflect.Type]reflect.Type{
			reflect.TypeFor[job.RunCounts](): reflect.TypeFor[rest.StateCountsSchema](),
		},
	}
}

func (h *Handler) workflowReadRoutes() []rest.Route {
	okResponses := []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The workflow. The ETag starts with its revision.", JSONBodyType: reflect.TypeFor[api.Workflow]()}}
	return []rest.Route{
		{
			Method: http.MethodGet, Path: "/v1/workflows", OperationID: "listWorkflows", Tag: "workflows", Permission: access.View,
			Summary: "List workflows",
			Params: slices.Concat([]rest.Param{
				{Name: "prefix", Kind: "string", Doc: "Return only workflows whose name starts with this prefix."},
			}, rest.PageParams(), backend.ConsistencyParams()),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "A page of workflows, sorted by name. The Link header with rel=next points to the next page.", JSONBodyType: reflect.TypeFor[api.WorkflowList]()}},
			CurlExample:      `$ORRERY/v1/workflows`,
			Handle:           h.listWorkflows,
		},
		{
			Method: http.MethodGet, Path: "/v1/workflows/{name}", OperationID: "getWorkflow", Tag: "workflows", Permission: access.View,
			Summary: "Get a workflow",
			Params: slices.Concat([]rest.Param{
				{Name: "version", Kind: "integer", Doc: "The version of the definition to return. Defaults to the latest version."},
			}, backend.ConsistencyParams(), []rest.Param{rest.IfNoneMatchParam()}),
			SuccessResponses: append(okResponses, rest.NotModifiedResponse()), ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `$ORRERY/v1/workflows/deploy-app`,
			Handle:      h.getWorkflow,
		},
		{
			Method: http.MethodGet, Path: "/v1/workflows/{name}/versions", OperationID: "listWorkflowVersions", Tag: "workflows", Permission: access.View,
			Summary:          "List a workflow's versions",
			Params:           backend.ConsistencyParams(),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The 100 most recent versions, newest first.", JSONBodyType: reflect.TypeFor[api.WorkflowVersions]()}}, ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `$ORRERY/v1/workflows/deploy-app/versions`,
			Handle:      h.listVersions,
		},
		{
			Method: http.MethodPost, Path: "/v1/workflows/validate", OperationID: "validateWorkflow", Tag: "workflows", Permission: access.View,
			Summary:           "Validate a workflow definition",
			Params:            []rest.Param{{Name: "input", Kind: "string", Doc: "A run input, as JSON. If set, the response includes a plan of the steps that a run would execute."}},
			RequestBodyType:   reflect.TypeFor[definitionSchema](),
			RequestMediaTypes: definitionMediaTypes,
			SuccessResponses:  []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The validation result. An invalid definition also returns 200, with valid set to false. Nothing is saved.", JSONBodyType: reflect.TypeFor[api.WorkflowValidation]()}},
			ErrorStatuses:     []int{http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType},
			CurlExample:       `$ORRERY/v1/workflows/validate -H 'Content-Type: application/yaml' --data-binary @deploy.yaml`,
			Handle:            h.validateWorkflow,
		},
	}
}

func (h *Handler) workflowWriteRoutes() []rest.Route {
	errorStatuses := []int{http.StatusBadRequest, http.StatusConflict, http.StatusPreconditionFailed, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType}
	match := rest.Param{Name: "If-Match", In: "header", Kind: "string", Doc: "Apply the change only if the workflow has this revision, taken from the ETag of an earlier response. " +
		"Use * to match any revision. Returns 412 on a mismatch.", Example: `"1234"`}
	return []rest.Route{
		{
			Method: http.MethodPut, Path: "/v1/workflows/{name}", OperationID: "putWorkflow", Tag: "workflows", Permission: access.Operate,
			Summary: "Create or update a workflow",
			Description: "Saves the definition as the workflow's next version. Sending an identical definition has no effect, unless it would run as another identity. " +
				"The version runs as its `run_as` identity, or else as you. Returns 403 if that identity lacks a permission that a step or trigger needs. " +
				"Runs in progress keep the version with which they started.",
			Params: []rest.Param{
				match,
				{Name: "If-None-Match", In: "header", Kind: "string", Doc: "Set to * to create the workflow only if it does not exist. Returns 412 if it exists.", Enum: []string{"*"}},
				rest.RequestIDParam(),
			},
			RequestBodyType: reflect.TypeFor[definitionSchema](), RequestMediaTypes: definitionMediaTypes,
			SuccessResponses: []rest.ResponseSpec{
				{Status: http.StatusCreated, Doc: "The workflow was created.", JSONBodyType: reflect.TypeFor[api.Workflow]()},
				{Status: http.StatusOK, Doc: "The updated workflow.", JSONBodyType: reflect.TypeFor[api.Workflow]()},
			},
			ErrorStatuses: errorStatuses,
			CurlExample:   `-X PUT $ORRERY/v1/workflows/deploy-app -H 'Content-Type: application/yaml' --data-binary @deploy.yaml`,
			Handle:        h.putWorkflow,
		},
		{
			Method: http.MethodDelete, Path: "/v1/workflows/{name}", OperationID: "deleteWorkflow", Tag: "workflows", Permission: access.Operate,
			Summary: "Delete a workflow",
			Description: "Deletes the workflow and all of its versions. Finished runs are kept. " +
				"Returns 409 if the workflow has active runs, including runs that were started as child runs. " +
				"Also returns 409 if a finished run of this workflow may still be rolled back, because it has a failed compensation, or its parent run is unfinished or has a failed compensation.",
			Params:           []rest.Param{match, rest.RequestIDParam()},
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The workflow was deleted."}}, ErrorStatuses: []int{http.StatusNotFound, http.StatusConflict, http.StatusPreconditionFailed},
			CurlExample: `-X DELETE $ORRERY/v1/workflows/deploy-app`,
			Handle:      h.deleteWorkflow,
		},
	}
}

func (h *Handler) listWorkflows(response *rest.Response, r *http.Request, q *rest.Query) error {
	prefix, limit, scope := q.NonEmptyString("prefix", job.MaxNameBytes), int(q.Integer("limit", 50, 1, rest.MaxPageItems)), q.CursorScope("workflows")
	after := q.ParseNameCursor(scope)
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	list := api.WorkflowList{Workflows: []*api.Workflow{}}
	for _, row := range h.Machine.Workflows() {
		if row.Namespace != response.Namespace || row.Name <= after || !strings.HasPrefix(row.Name, prefix) {
			continue
		}
		if model.IsGeneratedWorkflow(row.Name) {
			continue
		}
		if n := len(list.Workflows); n == limit {
			list.NextCursor = response.LinkNextNamePage(r, list.Workflows[n-1].Name, scope)
			break
		}
		list.Workflows = append(list.Workflows, &api.Workflow{Workflow: *row.Public()})
	}
	return response.WriteJSON(http.StatusOK, &list)
}

// workflowFromRequest returns the workflow that the URL path names.
func (h *Handler) workflowFromRequest(response *rest.Response, r *http.Request, q *rest.Query) (*model.Workflow, error) {
	name, err := rest.ParsePathName(r, "name", "a workflow")
	if err == nil {
		err = h.Backend.PrepareJSONRead(response, r, q)
	}
	if err != nil {
		return nil, err
	}
	row := h.Machine.Workflow(response.NamespacedKey(name))
	if row == nil {
		return nil, fsm.ErrNoWorkflow(name)
	}
	return row, nil
}

func (h *Handler) getWorkflow(response *rest.Response, r *http.Request, q *rest.Query) error {
	version := int(q.Integer("version", 0, 1, job.HighestWorkflowVersion))
	row, err := h.workflowFromRequest(response, r, q)
	if err != nil {
		return err
	}
	return h.writeWorkflow(response, r, http.StatusOK, row, version)
}

// writeWorkflow responds with a workflow and the given version of its definition. Version 0 means
// the latest.
func (h *Handler) writeWorkflow(response *rest.Response, r *http.Request, status int, row *model.Workflow, version int) error {
	if version == 0 {
		version = row.Version
	}
	v, err := h.loadWorkflowVersion(r, row, version)
	if err != nil {
		return err
	}
	body := &api.Workflow{Workflow: *row.Public(), Source: string(v.Source)}
	body.Version = version
	if d, err := h.Definitions.Get(r.Context(), row.Key(), version); err == nil {
		body.Steps, body.Input = d.Graph(), api.JSONObject(d.InputSchema())
	}
	applied, _ := h.Machine.AppliedPosition()
	response.RaiseIndexHeader(applied)
	response.SetETagRevision(row.Rev)
	return response.WriteJSON(status, body)
}

func (h *Handler) listVersions(response *rest.Response, r *http.Request, q *rest.Query) error {
	row, err := h.workflowFromRequest(response, r, q)
	if err != nil {
		return err
	}
	list := api.WorkflowVersions{Versions: []*job.WorkflowVersion{}}
	for n := row.Version; n > 0 && len(list.Versions) < 100; n = row.VersionBefore(n) {
		v, err := h.Machine.WorkflowVersion(r.Context(), row.Key(), n)
		if err != nil {
			return err
		}
		if v != nil {
			list.Versions = append(list.Versions, v.Public())
		}
	}
	return response.WriteJSON(http.StatusOK, &list)
}

// readDefinitionSource returns a copy of a request body that holds a workflow definition.
func (h *Handler) readDefinitionSource(response *rest.Response, r *http.Request) ([]byte, error) {
	if _, err := rest.CheckContentType(r, definitionMediaTypes...); err != nil {
		return nil, err
	}
	b, err := response.ReadBody(r, job.MaxDefinitionBytes)
	if err != nil {
		return nil, err
	}
	defer rest.PutBuffer(b)
	return bytes.Clone(b.Bytes()), nil
}

func (h *Handler) validateWorkflow(response *rest.Response, r *http.Request, q *rest.Query) error {
	input, dryRun := q.String("input")
	if err := q.Err(); err != nil {
		return err
	}
	source, err := h.readDefinitionSource(response, r)
	if err != nil {
		return err
	}
	d, problems := h.parseDefinition(r.Context(), response.Namespace, source)
	check := api.WorkflowValidation{Valid: d != nil, Problems: nonNilProblems(problems)}
	if d != nil {
		check.Steps, check.Input = d.Graph(), api.JSONObject(d.InputSchema())
	}
	if d != nil && dryRun {
		if check.Plan, err = h.planForInput(r.Context(), response, d, []byte(input)); err != nil {
			return err
		}
	}
	return response.WriteJSON(http.StatusOK, &check)
}

// parseDefinition parses a new definition and validates its payloads for built-in handlers. It returns
// either the definition or its problems.
func (h *Handler) parseDefinition(ctx context.Context, namespace string, source []byte) (*workflow.Definition, []api.WorkflowProblem) {
	d, problems := h.Definitions.Parse(ctx, source)
	if d != nil {
		problems = d.BuiltinPayloadProblems(func(jobType string) bool { return h.Admitter.HasSchema(namespace, jobType) })
	}
	if len(problems) > 0 {
		return nil, problems
	}
	return d, nil
}

// errInvalidDefinition converts the problems in a definition to an API error. The list must not be
// empty.
func errInvalidDefinition(problems []api.WorkflowProblem) error {
	var fields []job.FieldError
	for _, p := range problems[:min(len(problems), rest.MaxFieldErrors)] {
		text := p.Message
		if p.Line > 0 {
			text = fmt.Sprintf("line %d, column %d: %s", p.Line, p.Column, p.Message)
		}
		fields = append(fields, job.FieldError{Pointer: p.Path, Detail: text})
	}
	e := rest.InvalidFields("invalid_workflow", fields)
	e.Cause.Message = fields[0].Detail
	if n := len(problems) - 1; n > 0 {
		e.Cause.Message += " (and " + strconv.Itoa(n) + " more)"
	}
	return e
}

func (h *Handler) putWorkflow(response *rest.Response, r *http.Request, _ *rest.Query) error {
	name, err := rest.ParsePathName(r, "name", "a workflow")
	if err != nil {
		return err
	}
	precondition, err := rest.ReadPrecondition(r)
	if err != nil {
		return err
	}
	source, err := h.readDefinitionSource(response, r)
	if err != nil {
		return err
	}
	d, problems := h.parseDefinition(r.Context(), response.Namespace, source)
	if d == nil {
		return errInvalidDefinition(problems)
	}
	if d.Name != "" && d.Name != name {
		return rest.InvalidField("invalid_workflow", "workflow", fmt.Sprintf("%q differs from the name in the URL, %q; the names must match", d.Name, name))
	}
	runAs, rejection := h.authorizeDefinition(r.Context(), response, d)
	set := command.SetWorkflow{
		Name: name, Description: d.Description, Source: source, HasTriggers: len(d.Triggers) > 0,
		Precondition: precondition, RunAs: runAs,
	}
	if d.RunAs == "" && !response.Principal.HasStoredIdentity() && h.Backend.CheckCommandSupported(r.Context(), &set) != nil {
		set.RunAs = "" // some nodes cannot store an identity yet, and "" has the same permissions
	}
	res, err := h.proposeWorkflowChange(response, r, name, precondition, new(set), rejection)
	if errors.Is(err, command.ErrDiskFull) && !set.HasTriggers && !precondition.MustExist && !precondition.MustNotExist {
		// The disk is full. The cluster still accepts an update that removes a workflow's triggers,
		// but only with the MustExist precondition, which rules out creating a workflow. If the
		// stored workflow has triggers, retry with that precondition.
		if old := h.Machine.Workflow(response.NamespacedKey(name)); old != nil && old.HasTriggers {
			set.Precondition.MustExist = true
			res, err = h.proposeWorkflowChange(response, r, name, precondition, &set, rejection)
		}
	}
	if err != nil {
		return err
	}
	status := http.StatusOK
	if !res.Existing {
		status = http.StatusCreated
		response.Header().Set("Location", response.NamespacedURL("/v1/workflows/"+url.PathEscape(name)))
	}
	row := h.Machine.Workflow(response.NamespacedKey(name))
	if row == nil {
		return fsm.ErrNoWorkflow(name)
	}
	return h.writeWorkflow(response, r, status, row, 0)
}

// authorizeDefinition returns an error unless the client may save d. It returns the identity that the
// new version runs as.
func (h *Handler) authorizeDefinition(ctx context.Context, response *rest.Response, d *workflow.Definition) (string, error) {
	for {
		runAs, denied := h.Definitions.AuthorizeDefinition(response.Principal, response.Namespace, d, h.Admitter.WithBudget(budget.New(ctx, admission.MaxRequestCost)))
		if denied == nil {
			return runAs, h.RunHandler.CheckWebhooksUnique(ctx, response.Principal, response.Namespace, d)
		}
		if response.CaughtUpWithLeader {
			return "", denied
		}
		if err := h.Backend.CatchUpOnce(ctx, response); err != nil { // the identity may have just changed through another node
			return "", err
		}
	}
}

func (h *Handler) deleteWorkflow(response *rest.Response, r *http.Request, _ *rest.Query) error {
	name, err := rest.ParsePathName(r, "name", "a workflow")
	if err == nil {
		err = response.RequireEmptyBody(r)
	}
	if err != nil {
		return err
	}
	precondition, err := rest.ReadPrecondition(r)
	if err != nil {
		return err
	}
	c := &command.DeleteWorkflow{Name: name, Precondition: precondition}
	if _, err := h.proposeWorkflowChange(response, r, name, precondition, c, nil); err != nil {
		if e, ok := errors.AsType[*job.Error](err); ok && e.Code == "workflow_has_active_runs" {
			return h.addOpenRunsHint(r.Context(), e, model.KeyOf(response.Namespace, name))
		}
		return err
	}
	response.WriteHeader(http.StatusNoContent)
	return nil
}

// addOpenRunsHint returns e with a hint that lists the IDs of a few active runs of the workflow. A
// user may be unable to find these runs otherwise, because GET /v1/runs omits child runs by
// default. If no active run is found, addOpenRunsHint returns e unchanged.
func (h *Handler) addOpenRunsHint(ctx context.Context, e *job.Error, key model.Key) *job.Error {
	const examples = 5
	open, err := h.Machine.Query().OpenRunSummaries(ctx, key, examples)
	if err != nil || len(open) == 0 {
		return e
	}
	names := make([]string, len(open))
	for i, run := range open {
		root := run
		for root.Parent != nil {
			parent, err := h.Machine.WorkflowRun(ctx, root.Parent.Run)
			if err != nil {
				break
			}
			root = parent
		}
		if names[i] = "run " + run.ID.String(); root != run {
			names[i] += " (part of run " + root.ID.String() + ")"
		}
	}
	if len(names) == 1 {
		return e.WithHint("cancel %s or wait until it finishes; terminate a run whose compensations or finally steps do not finish", names[0])
	}
	return e.WithHint("cancel them or wait until they finish; they include %s; terminate a run whose compensations or finally steps do not finish", strings.Join(names, ", "))
}

// proposeWorkflowChange proposes c and converts a failed precondition to a 412 error. The last
// argument is the error from the handler's own checks, or nil. See backend.Backend.ProposeChecked.
func (h *Handler) proposeWorkflowChange(response *rest.Response, r *http.Request, name string, precondition command.Precondition, c command.Command, rejection error) (command.Result, error) {
	res, err := h.Backend.ProposeChecked(response, r, 0, c, rejection)
	p, ok := rest.ProblemFromError(err)
	if !ok || p.Code != "revision_conflict" && !(precondition.MustExist && p.Code == "workflow_not_found") {
		return res, err
	}
	if err := h.Machine.WaitApplied(r.Context(), res.Index); err != nil {
		return res, err
	}
	f := &rest.HTTPError{StatusOverride: http.StatusPreconditionFailed}
	row := h.Machine.Workflow(response.NamespacedKey(name))
	if row == nil {
		f.Cause = job.Errorf(job.Conflict, "precondition_failed", "workflow %q not found", name).WithHint("omit If-Match to create it")
		return res, f
	}
	f.CurrentRevision = row.Rev
	f.Cause = job.Errorf(job.Conflict, "precondition_failed", "workflow %s exists with revision %d", name, row.Rev).
		WithHint("fetch the workflow again and reapply your change")
	return res, f
}

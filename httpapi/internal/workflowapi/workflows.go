package workflowapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/runapi"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// Handler serves the routes for workflow definitions.
type Handler struct {
	*backend.Backend
	Admitter    *admission.Admitter
	Definitions *runs.DefinitionCache
	RunHandler  *runapi.Handler
	// MatchingAgentIDs implements the method of workflow.AgentDirectory for a namespace.
	MatchingAgentIDs func(namespace, selector string) (ids, undecided []string)
}

// definitionMediaTypes are the media types accepted for workflow definitions, including older names
// for YAML.
var definitionMediaTypes = []string{rest.MediaYAML, rest.MediaJSON, "text/yaml", "application/x-yaml", "text/plain"}

// definitionSchema describes a workflow definition as a request body in the OpenAPI document.
type definitionSchema struct{}

// Schema implements huma.SchemaProvider.
func (definitionSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{
		Type:                 huma.TypeObject,
		AdditionalProperties: true,
		Description: "A workflow definition in YAML or JSON. See /docs/reference/workflow-syntax for the syntax " +
			"and GET /v1/schemas/workflow.json for a JSON Schema.",
	}
}

// Resource returns the routes and documentation for workflow definitions.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag:    "workflows",
		Doc:    "Manage workflows, which are versioned definitions of steps that run in sequence, in parallel or in loops.",
		Routes: slices.Concat(h.workflowRoutes(), h.workflowPlanRoutes(), []rest.Route{h.workflowDiffRoute()}),
		SchemaAliases: map[reflect.Type]reflect.Type{
			reflect.TypeFor[job.RunCounts](): reflect.TypeFor[rest.StateCountsSchema](),
		},
	}
}

func (h *Handler) workflowRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "GET /v1/workflows",
			OperationID: "listWorkflows",
			Permission:  access.View,
			Summary:     "List workflows",
			Params:      []rest.Param{{Name: "prefix", Doc: "Return only workflows whose name starts with this prefix."}, rest.NameTextParam},
			Paged:       true,
			Returns:     "A page of the workflows that you may view, sorted by name. The Link header with rel=next points to the next page.",
			CurlExample: `$ORRERY/v1/workflows`,
			Handler:     rest.Out(h.listWorkflows),
		},
		{
			Pattern:     "GET /v1/workflows/{name}",
			OperationID: "getWorkflow",
			Permission:  access.View,
			Summary:     "Get a workflow",
			Params: []rest.Param{{
				Name: "version",
				Kind: "integer",
				Doc:  "The version of the definition to return. Defaults to the latest version.",
			}},
			Cacheable:   true,
			Returns:     "The workflow. The ETag starts with its revision.",
			CurlExample: `$ORRERY/v1/workflows/deploy-app`,
			Handler:     rest.Out(h.getWorkflow),
		},
		{
			Pattern:     "GET /v1/workflows/{name}/versions",
			OperationID: "listWorkflowVersions",
			Permission:  access.View,
			Summary:     "List a workflow's versions",
			Paged:       true,
			Returns:     "A page of versions, newest first.",
			CurlExample: `$ORRERY/v1/workflows/deploy-app/versions`,
			Handler:     rest.Out(h.listVersions),
		},
		{
			Pattern:           "POST /v1/workflows/validate",
			OperationID:       "validateWorkflow",
			Permission:        access.View,
			Summary:           "Validate a workflow definition",
			Params:            []rest.Param{{Name: "input", Doc: "A run input, as JSON. If set, the response includes a plan of the steps that a run would execute."}},
			RequestBodyType:   reflect.TypeFor[definitionSchema](),
			RequestMediaTypes: definitionMediaTypes,
			Returns:           "The validation result. An invalid definition also returns 200, with valid set to false. Nothing is saved.",
			CurlExample:       `$ORRERY/v1/workflows/validate -H 'Content-Type: application/yaml' --data-binary @deploy.yaml`,
			Handler:           rest.Out(h.validateWorkflow),
		},
		{
			Pattern:     "PUT /v1/workflows/{name}",
			OperationID: "putWorkflow",
			Permission:  access.Operate,
			Summary:     "Create or update a workflow",
			Description: "Saves the definition as the workflow's next version. Sending an identical definition has no effect, unless it would run as another identity. " +
				"The version runs as its `run_as` identity, or else as you. Returns 403 if that identity lacks a permission that a step or trigger needs. " +
				"Runs in progress keep the version with which they started.",
			RequestBodyType:   reflect.TypeFor[putSchema](),
			Revision:          h.revision,
			RequestMediaTypes: definitionMediaTypes,
			Returns:           "The updated workflow.",
			Created:           "The workflow was created.",
			CurlExample:       `-X PUT $ORRERY/v1/workflows/deploy-app -H 'Content-Type: application/yaml' --data-binary @deploy.yaml`,
			Handler:           rest.Out(h.putWorkflow),
		},
		{
			Pattern:     "DELETE /v1/workflows/{name}",
			OperationID: "deleteWorkflow",
			Permission:  access.Operate,
			Summary:     "Delete a workflow",
			Description: "Deletes the workflow and all of its versions. Finished runs are kept. " +
				"Returns 409 if the workflow has active runs, including runs that were started as child runs. " +
				"Also returns 409 if a finished run of this workflow may still be rolled back, because it has a failed compensation, or its parent run is unfinished or has a failed compensation.",
			Revision:    h.revision,
			Returns:     "The workflow was deleted.",
			CurlExample: `-X DELETE $ORRERY/v1/workflows/deploy-app`,
			Handler:     rest.Do(h.deleteWorkflow),
		},
	}
}

func (h *Handler) listWorkflows(x *rest.Exchange) (*api.WorkflowList, error) {
	matches := x.Query.NameMatcher()
	filter := func(row *model.Workflow) (string, bool) {
		selected := row.Namespace == x.Namespace && matches(row.Name) && !model.IsGeneratedWorkflow(row.Name)
		return row.Name, selected && x.Principal.Can(access.View, access.Target{Namespace: row.Namespace, Workflow: row.Name})
	}
	view := func(row *model.Workflow) *api.Workflow { return &api.Workflow{Workflow: *row.Public()} }

	workflows, next := rest.List(x, "workflows", h.Machine.Workflows(), filter, view)
	return &api.WorkflowList{Workflows: workflows, NextCursor: next}, nil
}

// workflowFromRequest returns the workflow that the URL path names.
func (h *Handler) workflowFromRequest(x *rest.Exchange) (*model.Workflow, error) {
	if row := h.Machine.Workflow(x.Key()); row != nil {
		return row, nil
	}
	return nil, fsm.ErrNoWorkflow(x.Name)
}

func (h *Handler) getWorkflow(x *rest.Exchange) (*api.Workflow, error) {
	row, err := h.workflowFromRequest(x)
	if err != nil {
		return nil, err
	}
	version := int(x.Query.Integer("version", int64(row.Version), 1, job.HighestWorkflowVersion))
	stored, err := h.loadWorkflowVersion(x, row, version)
	if err != nil {
		return nil, err
	}

	view := &api.Workflow{Workflow: *row.Public(), Source: string(stored.Source)}
	view.Version = version
	if access.Resolve(h.Machine, stored.RunAs).HasStoredIdentity() {
		view.RunAs = stored.RunAs
	}
	if def, err := h.Definitions.Get(x.Context(), row.Key(), version); err == nil {
		view.Steps = def.Graph()
		view.Input = api.JSONObject(def.InputSchema())
	}

	h.ReportAppliedIndex(x)
	x.SetETagRevision(row.Rev)
	return view, nil
}

func (h *Handler) listVersions(x *rest.Exchange) (*api.WorkflowVersions, error) {
	page := x.Query.ParsePage(x.Request.URL.Path)
	row, err := h.workflowFromRequest(x)
	if err != nil {
		return nil, err
	}

	list := api.WorkflowVersions{Versions: []*job.WorkflowVersion{}}
	version := row.Version
	if page.AfterNumber > 0 && page.AfterNumber <= int64(version) {
		version = row.VersionBefore(int(page.AfterNumber))
	}

	for ; version > 0; version = row.VersionBefore(version) {
		stored, err := h.Machine.WorkflowVersion(x.Context(), row.Key(), version)
		if err != nil {
			return nil, err
		}
		if stored == nil {
			continue
		}
		if len(list.Versions) == page.Limit {
			list.NextCursor = x.LinkNextNumberPage(int64(list.Versions[page.Limit-1].Version), page.CursorScope)
			break
		}
		list.Versions = append(list.Versions, stored.Public())
	}
	return &list, nil
}

func (h *Handler) validateWorkflow(x *rest.Exchange) (*api.WorkflowValidation, error) {
	input, dryRun := x.Query.String("input")
	if err := x.Query.Err(); err != nil {
		return nil, err
	}
	source, _, err := x.ReadBytes(job.MaxDefinitionBytes, definitionMediaTypes...)
	if err != nil {
		return nil, err
	}

	def, problems := h.parseDefinition(x, source)
	validation := api.WorkflowValidation{Valid: def != nil, Problems: append([]api.WorkflowProblem{}, problems...)}
	if def != nil {
		validation.Steps = def.Graph()
		validation.Input = api.JSONObject(def.InputSchema())
	}
	if def != nil && dryRun {
		validation.Plan, err = h.planForInput(x, def, []byte(input))
		if err != nil {
			return nil, err
		}
	}
	return &validation, nil
}

// parseDefinition parses a new definition and validates its payloads for built-in handlers. It returns
// either the definition or its problems.
func (h *Handler) parseDefinition(x *rest.Exchange, source []byte) (*workflow.Definition, []api.WorkflowProblem) {
	def, problems := h.Definitions.Parse(x.Context(), source)
	if def != nil {
		problems = def.BuiltinPayloadProblems(func(jobType string) bool { return h.Admitter.HasSchema(x.Namespace, jobType) })
		if len(def.ShellOperatorProblems(nil)) > 0 {
			problems = append(problems, def.ShellOperatorProblems(h.latestDefinition(x, cmp.Or(x.Name, def.Name)))...)
		}
	}
	if len(problems) > 0 {
		return nil, problems
	}
	return def, nil
}

// latestDefinition returns the latest version of a workflow. It returns nil if there is none or it cannot be read,
// and the rules for new input then apply to every command.
func (h *Handler) latestDefinition(x *rest.Exchange, name string) *workflow.Definition {
	row := h.Machine.Workflow(x.NamespacedKey(name))
	if row == nil {
		return nil
	}
	def, _ := h.Definitions.Get(x.Context(), row.Key(), row.Version)
	return def
}

// errInvalidDefinition converts the problems in a definition to an API error. The list must not be
// empty.
func errInvalidDefinition(problems []api.WorkflowProblem) error {
	var fields []job.FieldError
	for _, p := range sliceutil.First(problems, rest.MaxFieldErrors) {
		field := job.FieldError{Pointer: p.Path, Detail: p.Message, Line: p.Line}
		if p.Line > 0 {
			field.Message = p.Message
			field.Detail = fmt.Sprintf("line %d, column %d: %s", p.Line, p.Column, p.Message)
		}
		fields = append(fields, field)
	}

	err := rest.InvalidFields("invalid_workflow", fields)
	err.Cause.Message = fields[0].Detail
	if n := len(problems) - 1; n > 0 {
		err.Cause.Message += " (and " + strconv.Itoa(n) + " more)"
	}
	return err
}

// saveWorkflow saves a definition as the next version. identity is the run_as identity that the request
// specifies outside the definition, or "". If both specify one, they must agree.
func (h *Handler) saveWorkflow(x *rest.Exchange, source []byte, identity string) (*api.Workflow, error) {
	def, problems := h.parseDefinition(x, source)
	if def == nil {
		return nil, errInvalidDefinition(problems)
	}
	if def.Name != "" && def.Name != x.Name {
		return nil, rest.InvalidField("invalid_workflow", "workflow",
			fmt.Sprintf("%q differs from the name in the URL, %q; the names must match", def.Name, x.Name))
	}
	def.RunAs = cmp.Or(def.RunAs, identity)
	if identity != "" && identity != def.RunAs {
		return nil, rest.InvalidField("invalid_value", "/run_as",
			fmt.Sprintf("differs from the definition's run_as, %q; omit it", def.RunAs))
	}

	// The definition is stored as text, so no command shows that an older leader could not parse it.
	if def.UsesOrdering {
		if err := h.CheckCommandSupported(x.Context(), &command.Submit{Spec: model.Spec{OrderingKey: "any"}}); err != nil {
			return nil, err
		}
	}
	if def.UsesVersion3Options {
		feature := cluster.Feature{Name: `the option "resources" or "without"`, Version: max(gate.Resources, gate.Declarations)}
		if err := h.CheckFeatureSupported(x.Context(), feature); err != nil {
			return nil, err
		}
	}

	runAs, rejection := h.authorizeDefinition(x, def)
	set := command.SetWorkflow{
		Name:         x.Name,
		Description:  def.Description,
		Source:       source,
		HasTriggers:  len(def.Triggers) > 0,
		Precondition: x.Precondition,
		RunAs:        runAs,
	}

	// A rejection is passed on to Commit, because an earlier try of this request may have succeeded.
	err := h.Commit(x, new(set), rejection)
	if errors.Is(err, command.ErrDiskFull) && !set.HasTriggers && x.Precondition == (command.Precondition{}) {
		// The disk is full. The cluster still accepts an update that removes a workflow's triggers,
		// but only with the MustExist precondition, which rules out creating a workflow. If the
		// stored workflow has triggers, retry with that precondition.
		if old := h.Machine.Workflow(x.Key()); old != nil && old.HasTriggers {
			set.Precondition.MustExist = true
			err = h.Commit(x, &set, rejection)
		}
	}
	if err != nil {
		return nil, err
	}
	return h.getWorkflow(x)
}

// authorizeDefinition returns an error unless the client may save def. It returns the identity that the
// new version runs as.
func (h *Handler) authorizeDefinition(x *rest.Exchange, def *workflow.Definition) (string, error) {
	if err := h.CatchUpOnce(x); err != nil { // the identity may have just changed through another node
		return "", err
	}

	admitter := h.Admitter.WithBudget(budget.New(x.Context(), admission.MaxRequestCost))
	runAs, denied := h.Definitions.AuthorizeDefinition(x.Principal, x.Namespace, def, admitter)
	if denied != nil {
		return "", denied
	}
	return runAs, h.RunHandler.CheckWebhooksUnique(x.Context(), x.Principal, x.Namespace, def)
}

func (h *Handler) deleteWorkflow(x *rest.Exchange) error {
	err := h.Commit(x, &command.DeleteWorkflow{Name: x.Name, Precondition: x.Precondition}, nil)
	if e, ok := errors.AsType[*job.Error](err); ok && e.Code == "workflow_has_active_runs" {
		return h.addOpenRunsHint(x.Context(), e, x.Key())
	}
	return err
}

// addOpenRunsHint returns conflict with a hint that lists the IDs of a few active runs of the workflow. A
// user may be unable to find these runs otherwise, because GET /v1/runs omits child runs by
// default. If no active run is found, addOpenRunsHint returns conflict unchanged.
func (h *Handler) addOpenRunsHint(ctx context.Context, conflict *job.Error, key model.Key) *job.Error {
	const examples = 5
	open, err := h.Machine.Query().OpenRunSummaries(ctx, key, examples)
	if err != nil || len(open) == 0 {
		return conflict
	}

	names := make([]string, len(open))
	for i, run := range open {
		root := h.rootRun(ctx, run)
		names[i] = "run " + run.ID.String()
		if root != run {
			names[i] += " (part of run " + root.ID.String() + ")"
		}
	}

	if len(names) == 1 {
		return conflict.WithHint("cancel %s or wait until it finishes; terminate a run whose compensations or finally steps do not finish", names[0])
	}
	return conflict.WithHint("cancel them or wait until they finish; they include %s; terminate a run whose compensations or finally steps do not finish",
		strings.Join(names, ", "))
}

// rootRun returns the outermost ancestor of run that can be read, which may be run itself.
func (h *Handler) rootRun(ctx context.Context, run *model.Run) *model.Run {
	for run.Parent != nil {
		parent, err := h.Machine.WorkflowRun(ctx, run.Parent.Run)
		if err != nil {
			break
		}
		run = parent
	}
	return run
}

// revision implements rest.Route.Revision.
func (h *Handler) revision(x *rest.Exchange) uint64 {
	if row := h.Machine.Workflow(x.Key()); row != nil {
		return row.Rev
	}
	return 0
}

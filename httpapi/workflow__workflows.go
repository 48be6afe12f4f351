package httpapi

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
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// workflowHandler serves the routes for workflow definitions.
type workflowHandler struct {
	backend     *Backend
	machine     *fsm.Machine
	definitions *runs.Definitions
	runs        *runHandler
}

func workflowProblems(problems []workflow.Problem) []api.WorkflowProblem {
	list := make([]api.WorkflowProblem, len(problems))
	for i, p := range problems {
		list[i] = api.WorkflowProblem(p)
	}
	return list
}

// definitionMediaTypes are the media types of definitions. YAML has had several.
var definitionMediaTypes = []string{mediaYAML, mediaJSON, "text/yaml", "application/x-yaml", "text/plain"}

// definitionSchema is what the OpenAPI document says of the body.
type definitionSchema struct{}

// Schema implements huma.SchemaProvider.
func (definitionSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Description: "A definition: docs/workflows.md, and GET /v1/schemas/workflow.json for editors."}
}

// workflowResource is all of the API that is about workflows.
func (h *workflowHandler) workflowResource() resource {
	return resource{
		tag:    "workflows",
		doc:    "Definitions of steps that are done one after the other, side by side, or for many items.",
		routes: slices.Concat(h.workflowReadRoutes(), h.workflowWriteRoutes(), h.workflowPlanRoutes(), []route{h.workflowDiffRoute()}),
		schemaAliases: map[reflect.Type]reflect.Type{
			reflect.TypeFor[job.RunCounts](): reflect.TypeFor[stateCountsSchema](),
		},
		fieldDocs: fieldDocs{
			"Workflow": {
				"namespace":   "Where it is, and its runs with it; absent for the default one.",
				"name":        "Runs name it.",
				"description": "For people.",
				"version":     "Of the newest definition, which is the one that runs.",
				"revision":    "Changes with every new definition. The ETag begins with it.",
				"created_at":  "When its first definition was set.",
				"updated_at":  "When the newest one was.",
				"updated_by":  "The name of the token with which that was done; absent when there was none.",
				"triggered":   "Whether something begins runs of it by itself.",
				"runs":        "How many runs it has in each state; states without any are left out.",
			},
			"WorkflowVersion": {
				"namespace": "Where it is; absent for the default one.", "name": "That of the workflow.", "version": "Counts from 1, and skips ahead after a restore or recovery.",
				"created_at": "When it was set.", "created_by": "The name of the token with which that was done; absent when there was none.",
			},
			"WorkflowProblem": {
				"line": "Where it is, from 1.", "column": "From 1, in characters.", "path": "The place in the definition.", "message": "What is wrong there.",
			},
			"PlannedStep": {
				"id": "Names the step.", "will": "run, skip, fail, or maybe when that depends on what other steps give.",
				"reason": "Why, unless it runs.", "items": "For how many items it is done; absent when that is not known.",
			},
			"WorkflowStep": {
				"id": "Names the step.", "kind": "What sort of step it is.", "name": "What it does: the type of the job, the workflow, the signal.",
				"needs": "The steps for which it waits.", "within": "The step that it is a part of.", "branch": "Which part of that.",
				"each": "It is done for many items.", "undo": "It can be undone.", "finally": "It is done last, whatever became of the run.",
				"signal": "The signal for which it waits.", "approval": "What it asks people for.",
			},
			"Approval": {
				"by": "The names of the tokens that may answer.", "roles": "The roles that may; without both it is everybody who may submit.",
				"count": "How many have to approve.", "form": "The JSON Schema of what is to be filled in.",
			},
		},
	}
}

func (h *workflowHandler) workflowReadRoutes() []route {
	one := []responseSpec{{status: http.StatusOK, doc: "The workflow. ETag begins with its revision.", body: reflect.TypeFor[api.Workflow]()}}
	return []route{
		{
			method: http.MethodGet, path: "/v1/workflows", operationID: "listWorkflows", tag: "workflows", permission: access.View,
			summary: "List workflows, by name",
			params: slices.Concat([]param{
				{name: "prefix", kind: "string", doc: "Only workflows whose name begins so."},
			}, pageParams(), consistencyParams()),
			responses: []responseSpec{{status: http.StatusOK, doc: "One page. The Link header with rel=next is where the next one is.", body: reflect.TypeFor[api.WorkflowList]()}},
			curl:      `$ORRERY/v1/workflows`,
			handle:    h.listWorkflows,
		},
		{
			method: http.MethodGet, path: "/v1/workflows/{name}", operationID: "getWorkflow", tag: "workflows", permission: access.View,
			summary: "Get a workflow with its newest definition, or with an older one",
			params: slices.Concat([]param{
				{name: "version", kind: "integer", doc: "That of the definition; the newest by default."},
			}, consistencyParams(), []param{ifNoneMatchParam()}),
			responses: append(one, notModifiedResponse()), errorStatuses: []int{http.StatusNotFound},
			curl:   `$ORRERY/v1/workflows/deploy-app`,
			handle: h.getWorkflow,
		},
		{
			method: http.MethodGet, path: "/v1/workflows/{name}/versions", operationID: "listWorkflowVersions", tag: "workflows", permission: access.View,
			summary:   "List the definitions that a workflow has had",
			params:    consistencyParams(),
			responses: []responseSpec{{status: http.StatusOK, doc: "The newest hundred.", body: reflect.TypeFor[api.WorkflowVersions]()}}, errorStatuses: []int{http.StatusNotFound},
			curl:   `$ORRERY/v1/workflows/deploy-app/versions`,
			handle: h.listVersions,
		},
		{
			method: http.MethodPost, path: "/v1/workflows/validate", operationID: "validateWorkflow", tag: "workflows", permission: access.View,
			summary:       "Say what is wrong with a definition, without setting it",
			params:        []param{{name: "input", kind: "string", doc: "The input of a run as JSON, for a dry run of the definition."}},
			body:          reflect.TypeFor[definitionSchema](),
			bodyTypes:     definitionMediaTypes,
			responses:     []responseSpec{{status: http.StatusOK, doc: "What there is to say.", body: reflect.TypeFor[api.WorkflowCheck]()}},
			errorStatuses: []int{http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType},
			curl:          `$ORRERY/v1/workflows/validate -H 'Content-Type: application/yaml' --data-binary @deploy.yaml`,
			handle:        h.validateWorkflow,
		},
	}
}

func (h *workflowHandler) workflowWriteRoutes() []route {
	refusals := []int{http.StatusBadRequest, http.StatusConflict, http.StatusPreconditionFailed, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType}
	match := param{name: "If-Match", in: "header", kind: "string", doc: "Only when the workflow has this revision, as in the ETag of an answer; * means any.", example: `"1234"`}
	return []route{
		{
			method: http.MethodPut, path: "/v1/workflows/{name}", operationID: "putWorkflow", tag: "workflows", permission: access.Operate,
			summary: "Set the definition of a workflow",
			doc:     "It becomes the next version; the same text again changes nothing. Runs under way keep the version with which they began.",
			params: []param{
				match,
				{name: "If-None-Match", in: "header", kind: "string", doc: "* creates only: a workflow that is there is not changed.", enum: []string{"*"}},
				requestIDParam(),
			},
			body: reflect.TypeFor[definitionSchema](), bodyTypes: definitionMediaTypes,
			responses: []responseSpec{
				{status: http.StatusCreated, doc: "There was none of this name before.", body: reflect.TypeFor[api.Workflow]()},
				{status: http.StatusOK, doc: "The workflow as it is now.", body: reflect.TypeFor[api.Workflow]()},
			},
			errorStatuses: refusals,
			curl:          `-X PUT $ORRERY/v1/workflows/deploy-app -H 'Content-Type: application/yaml' --data-binary @deploy.yaml`,
			handle:        h.putWorkflow,
		},
		{
			method: http.MethodDelete, path: "/v1/workflows/{name}", operationID: "deleteWorkflow", tag: "workflows", permission: access.Operate,
			summary:   "Remove a workflow with all versions",
			doc:       "It must have no open runs, including child runs of other runs. Finished runs are kept.",
			params:    []param{match, requestIDParam()},
			responses: []responseSpec{{status: http.StatusNoContent, doc: "It is there no more."}}, errorStatuses: []int{http.StatusNotFound, http.StatusConflict, http.StatusPreconditionFailed},
			curl:   `-X DELETE $ORRERY/v1/workflows/deploy-app`,
			handle: h.deleteWorkflow,
		},
	}
}

func (h *workflowHandler) listWorkflows(w *response, r *http.Request, q *query) error {
	prefix, limit, scope := q.nonEmptyString("prefix", job.MaxName), int(q.integer("limit", 50, 1, maxPageSize)), q.cursorScope("workflows")
	after := q.nameCursor(scope)
	if err := h.backend.prepareRead(w, r, q); err != nil {
		return err
	}
	list := api.WorkflowList{Workflows: []*api.Workflow{}}
	for _, row := range h.machine.Workflows() {
		if row.Namespace != w.namespace || row.Name <= after || !strings.HasPrefix(row.Name, prefix) {
			continue
		}
		if n := len(list.Workflows); n == limit {
			list.NextCursor = w.linkNextNamePage(r, list.Workflows[n-1].Name, scope)
			break
		}
		list.Workflows = append(list.Workflows, &api.Workflow{Workflow: *row})
	}
	return w.writeJSON(http.StatusOK, &list)
}

// requestedWorkflow returns the workflow that a request to read names.
func (h *workflowHandler) requestedWorkflow(w *response, r *http.Request, q *query) (*job.Workflow, error) {
	name, err := pathName(r, "name", "a workflow")
	if err == nil {
		err = h.backend.prepareRead(w, r, q)
	}
	if err != nil {
		return nil, err
	}
	row := h.machine.Workflow(w.namespacedKey(name))
	if row == nil {
		if err := h.backend.catchUp(r.Context()); err != nil {
			return nil, err
		}
		if row = h.machine.Workflow(w.namespacedKey(name)); row == nil {
			return nil, fsm.ErrNoWorkflow(name)
		}
	}
	return row, nil
}

func (h *workflowHandler) getWorkflow(w *response, r *http.Request, q *query) error {
	version := int(q.integer("version", 0, 1, job.HighestVersion))
	row, err := h.requestedWorkflow(w, r, q)
	if err != nil {
		return err
	}
	return h.writeWorkflow(w, r, http.StatusOK, row, version)
}

// writeWorkflow answers with a workflow and one of its definitions; the newest for version 0.
func (h *workflowHandler) writeWorkflow(w *response, r *http.Request, status int, row *job.Workflow, version int) error {
	if version == 0 {
		version = row.Version
	}
	v, err := h.workflowVersion(r, row, version)
	if err != nil {
		return err
	}
	x := &api.Workflow{Workflow: *row, Source: string(v.Source)}
	x.Version = version
	if d, err := h.definitions.Get(r.Context(), row.Key(), version); err == nil {
		x.Steps, x.Input = d.Graph(), api.JSONObject(d.InputSchema())
	}
	applied, _ := h.machine.Applied()
	w.raiseIndex(applied)
	w.setRevision(row.Rev)
	return w.writeJSON(status, x)
}

func (h *workflowHandler) listVersions(w *response, r *http.Request, q *query) error {
	row, err := h.requestedWorkflow(w, r, q)
	if err != nil {
		return err
	}
	list := api.WorkflowVersions{Versions: []*job.WorkflowVersion{}}
	for n := row.Version; n > 0 && len(list.Versions) < 100; n = row.VersionBefore(n) {
		v, err := h.machine.Definition(r.Context(), row.Key(), n)
		if err != nil {
			return err
		}
		if v != nil {
			v = new(*v)
			v.Source = nil // the list does not include it, and 100 of them can take 50 MB
			list.Versions = append(list.Versions, v)
		}
	}
	return w.writeJSON(http.StatusOK, &list)
}

// readDefinition reads a body that is a definition. What it returns shares no memory with buffers.
func (h *workflowHandler) readDefinition(w *response, r *http.Request) ([]byte, error) {
	if _, err := checkContentType(r, definitionMediaTypes...); err != nil {
		return nil, err
	}
	b, err := w.readBody(r, job.MaxDefinition)
	if err != nil {
		return nil, err
	}
	defer putBuffer(b)
	return bytes.Clone(b.Bytes()), nil
}

func (h *workflowHandler) validateWorkflow(w *response, r *http.Request, q *query) error {
	input, dry := q.string("input")
	if err := q.err(); err != nil {
		return err
	}
	source, err := h.readDefinition(w, r)
	if err != nil {
		return err
	}
	d, problems := h.definitions.Parse(r.Context(), source)
	check := api.WorkflowCheck{Valid: d != nil, Problems: workflowProblems(problems)}
	if d != nil {
		check.Steps, check.Input = d.Graph(), api.JSONObject(d.InputSchema())
	}
	if d != nil && dry {
		if check.Plan, err = planForInput(r.Context(), d, []byte(input)); err != nil {
			return err
		}
	}
	return w.writeJSON(http.StatusOK, &check)
}

// errInvalidDefinition refuses a definition that is wrong.
func errInvalidDefinition(problems []workflow.Problem) error {
	var fields []job.FieldError
	for _, p := range problems[:min(len(problems), maxFieldErrors)] {
		text := p.Message
		if p.Line > 0 {
			text = fmt.Sprintf("line %d, column %d: %s", p.Line, p.Column, p.Message)
		}
		fields = append(fields, job.FieldError{Pointer: p.Path, Detail: text})
	}
	f := errInvalidFields("invalid_workflow", fields)
	f.cause.Message = fields[0].Detail
	if n := len(problems) - 1; n > 0 {
		f.cause.Message += " (and " + strconv.Itoa(n) + " more)"
	}
	return f
}

func (h *workflowHandler) putWorkflow(w *response, r *http.Request, _ *query) error {
	name, err := pathName(r, "name", "a workflow")
	if err != nil {
		return err
	}
	when, err := readPrecondition(r)
	if err != nil {
		return err
	}
	source, err := h.readDefinition(w, r)
	if err != nil {
		return err
	}
	d, problems := h.definitions.Parse(r.Context(), source)
	if d == nil {
		return errInvalidDefinition(problems)
	}
	if d.Name != "" && d.Name != name {
		return errInvalidFields("invalid_workflow", []job.FieldError{{Pointer: "workflow", Detail: fmt.Sprintf("is %s, and the address names %s", d.Name, name)}})
	}
	if err := h.runs.checkWebhooksUnique(r.Context(), w.namespace, d); err != nil {
		return err
	}
	set := command.SetWorkflow{
		Name: name, Description: d.Description, Source: source, Triggered: len(d.Triggers) > 0, TriggerBytes: d.TriggerBytes(),
		Precondition: when,
	}
	res, err := h.proposeWorkflowChange(w, r, name, when, new(set))
	if errors.Is(err, command.ErrDiskFull) && !set.Triggered && !when.Exists && !when.Absent {
		// Removing triggers is allowed at every disk level, if the command cannot create a workflow.
		if old := h.machine.Workflow(w.namespacedKey(name)); old != nil && old.HasTriggers {
			set.Precondition.Exists = true
			res, err = h.proposeWorkflowChange(w, r, name, when, &set)
		}
	}
	if err != nil {
		return err
	}
	status := http.StatusOK
	if !res.Existing {
		status = http.StatusCreated
		w.Header().Set("Location", w.namespacedURL("/v1/workflows/"+url.PathEscape(name)))
	}
	row := h.machine.Workflow(w.namespacedKey(name))
	if row == nil {
		return fsm.ErrNoWorkflow(name)
	}
	return h.writeWorkflow(w, r, status, row, 0)
}

func (h *workflowHandler) deleteWorkflow(w *response, r *http.Request, _ *query) error {
	name, err := pathName(r, "name", "a workflow")
	if err == nil {
		err = w.requireEmptyBody(r)
	}
	if err != nil {
		return err
	}
	when, err := readPrecondition(r)
	if err != nil {
		return err
	}
	c := &command.DeleteWorkflow{Name: name, Precondition: when}
	if _, err := h.proposeWorkflowChange(w, r, name, when, c); err != nil {
		if e, ok := errors.AsType[*job.Error](err); ok && e.Code == "runs_open" {
			return h.withOpenRuns(r.Context(), e, job.KeyOf(w.namespace, name))
		}
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// withOpenRuns adds a few open runs of a workflow to the hint of e, because run lists omit child
// runs. It returns e unchanged if it finds none.
func (h *workflowHandler) withOpenRuns(ctx context.Context, e *job.Error, workflow job.Key) *job.Error {
	const examples = 5
	open, err := h.machine.OpenRuns(ctx, workflow, examples)
	if err != nil || len(open) == 0 {
		return e
	}
	names := make([]string, len(open))
	for i, run := range open {
		root := run
		for root.Parent != nil {
			parent, err := h.machine.WorkflowRun(ctx, root.Parent.Run)
			if err != nil {
				break
			}
			root = parent
		}
		if names[i] = run.ID.String(); root != run {
			names[i] += " (part of run " + root.ID.String() + ")"
		}
	}
	return e.WithHint("cancel them or wait until they finish; open runs include %s", strings.Join(names, ", "))
}

// proposeWorkflowChange proposes a command about a workflow, on the request's condition.
func (h *workflowHandler) proposeWorkflowChange(w *response, r *http.Request, name string, when command.Condition, c command.Command) (command.Result, error) {
	res, err := h.backend.proposeCommand(w, r, c)
	e, ok := publicProblem(err)
	if !ok || e.Code != "revision_conflict" && !(when.Exists && e.Code == "workflow_not_found") {
		return res, err
	}
	if err := h.machine.WaitApplied(r.Context(), res.Index); err != nil {
		return res, err
	}
	f := &httpError{status: http.StatusPreconditionFailed}
	row := h.machine.Workflow(w.namespacedKey(name))
	if row == nil {
		f.cause = job.Errorf(job.Conflict, "precondition_failed", "there is no workflow %q", name).WithHint("leave If-Match out to make it")
		return res, f
	}
	f.revision = row.Rev
	f.cause = job.Errorf(job.Conflict, "precondition_failed", "workflow %s is there with the revision %d", name, row.Rev).
		WithHint("read it again, and repeat your change on what it is now")
	return res, f
}

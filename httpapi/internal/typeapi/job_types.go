package typeapi

import (
	"errors"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// Handler serves /v1/types.
type Handler struct {
	Backend  *backend.Backend
	Machine  *fsm.Machine
	Admitter *admission.Admitter
}

// Resource returns the routes and documentation for job types.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag:    "types",
		Doc:    "Define a job type's payload schema, defaults, error rules and retention. Definitions are optional: you can submit jobs of any type.",
		Routes: slices.Concat(h.typeRoutes(), h.typePauseRoutes()),
		SchemaAliases: map[reflect.Type]reflect.Type{
			reflect.TypeFor[api.PayloadSchema](): reflect.TypeFor[payloadSchemaOpenAPIType](),
		},
	}
}

func (h *Handler) typeRoutes() []rest.Route {
	okResponses := []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The job type. The ETag starts with its revision.", JSONBodyType: reflect.TypeFor[api.JobType]()}}
	errorStatuses := []int{http.StatusBadRequest, http.StatusPreconditionFailed, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType}
	return []rest.Route{
		{
			Method: http.MethodGet, Path: "/v1/types", OperationID: "listTypes", Tag: "types", Permission: access.View,
			Summary: "List job types",
			Params: slices.Concat([]rest.Param{
				{Name: "prefix", Kind: "string", Doc: "Only types whose name starts with this prefix."},
				{Name: "paused", Kind: "boolean", Doc: "If true, only paused types. If false, only types that are not paused."},
			}, rest.PageParams(), backend.ConsistencyParams()),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "A page of defined or paused types, sorted by name. The Link header with rel=next has the URL of the next page.", JSONBodyType: reflect.TypeFor[api.JobTypeList]()}},
			CurlExample:      `$ORRERY/v1/types`,
			Handle:           h.listTypes,
		},
		{
			Method: http.MethodGet, Path: "/v1/types/{name}", OperationID: "getType", Tag: "types", Permission: access.View,
			Summary:          "Get a job type",
			Params:           append(backend.ConsistencyParams(), rest.IfNoneMatchParam()),
			SuccessResponses: append(slices.Clone(okResponses), rest.NotModifiedResponse()), ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `$ORRERY/v1/types/email.send`,
			Handle:      h.getType,
		},
		{
			Method: http.MethodPut, Path: "/v1/types/{name}", OperationID: "putType", Tag: "types", Permission: access.Operate,
			Summary: "Create or replace a job type",
			Description: "Omitted fields are cleared, but a pause remains in effect. The schema and defaults apply to new jobs, " +
				"including jobs that existing schedules create from now on. The error rules and retention policy also apply to existing jobs.",
			Params: []rest.Param{
				typeIfMatchParam(),
				{Name: "If-None-Match", In: "header", Kind: "string", Doc: "Set to * to create the type only if it does not exist. Returns 412 if it exists.", Enum: []string{"*"}},
				rest.RequestIDParam(),
			},
			RequestBodyType:  reflect.TypeFor[api.JobTypeDefinition](),
			SuccessResponses: append([]rest.ResponseSpec{{Status: http.StatusCreated, Doc: "The job type was created.", JSONBodyType: reflect.TypeFor[api.JobType]()}}, okResponses...),
			ErrorStatuses:    errorStatuses,
			CurlExample:      `-X PUT $ORRERY/v1/types/email.send --json '{"schema":{"type":"object","required":["to"]},"defaults":{"timeout":"30s"},"error_rules":[{"match":"smtp: 4*","action":"snooze","delay":"5m"}]}'`,
			Handle:           h.putType,
		},
		{
			Method: http.MethodDelete, Path: "/v1/types/{name}", OperationID: "deleteType", Tag: "types", Permission: access.Operate,
			Summary:          "Delete a job type",
			Description:      "Deletes the definition and clears any pause. Existing jobs are not deleted, and you can still submit jobs of this type.",
			Params:           []rest.Param{typeIfMatchParam(), rest.RequestIDParam()},
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The job type was deleted."}}, ErrorStatuses: []int{http.StatusNotFound, http.StatusPreconditionFailed},
			CurlExample: `-X DELETE $ORRERY/v1/types/email.send`,
			Handle:      h.deleteType,
		},
	}
}

func (h *Handler) typePauseRoutes() []rest.Route {
	okResponses := []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The updated job type.", JSONBodyType: reflect.TypeFor[api.JobType]()}}
	return []rest.Route{
		{
			Method: http.MethodPost, Path: "/v1/types/{name}/pause", OperationID: "pauseType", Tag: "types", Permission: access.Operate,
			Summary: "Pause a job type",
			Description: "Stops dispatching jobs of this type until you resume it or the pause expires. Running jobs continue. " +
				"You can pause a type that has no jobs yet. If the type is already paused, the request replaces the reason and expiry.",
			Params:          []rest.Param{typeIfMatchParam(), rest.RequestIDParam()},
			RequestBodyType: reflect.TypeFor[api.PauseRequest](), BodyOptional: true,
			SuccessResponses: okResponses, ErrorStatuses: []int{http.StatusPreconditionFailed},
			CurlExample: `$ORRERY/v1/types/email.send/pause --json '{"reason":"wrong template","for":"2h"}'`,
			Handle:      h.Backend.PauseHandler(true, h.setTypePaused),
		},
		{
			Method: http.MethodPost, Path: "/v1/types/{name}/resume", OperationID: "resumeType", Tag: "types", Permission: access.Operate,
			Summary:          "Resume a job type",
			Params:           []rest.Param{typeIfMatchParam(), rest.RequestIDParam()},
			SuccessResponses: okResponses, ErrorStatuses: []int{http.StatusNotFound, http.StatusPreconditionFailed},
			CurlExample: `-X POST $ORRERY/v1/types/email.send/resume`,
			Handle:      h.Backend.PauseHandler(false, h.setTypePaused),
		},
	}
}

func typeIfMatchParam() rest.Param {
	return rest.Param{Name: "If-Match", In: "header", Kind: "string", Doc: "Apply the request only if the type has this revision, taken from the ETag of an earlier response. * matches any revision. " +
		"Otherwise the response is 412, and its ETag has the current revision.", Example: `"1234"`}
}

// typeView returns the API form of a job type, including the number of online agents that handle
// it.
func (h *Handler) typeView(row *model.Type) *api.JobType {
	t := &api.JobType{Type: *row.Public()}
	for _, a := range h.Machine.Agents() {
		if a.Namespace == row.Namespace && !a.Status.Offline() && slices.ContainsFunc(a.Capabilities, func(c job.Capability) bool { return c.Type == row.Name }) {
			t.Agents++
		}
	}
	return t
}

func (h *Handler) listTypes(response *rest.Response, r *http.Request, q *rest.Query) error {
	prefix, limit, scope := q.NonEmptyString("prefix", job.MaxNameBytes), int(q.Integer("limit", 50, 1, rest.MaxPageItems)), q.CursorScope("types")
	_, filterByPaused := q.String("paused")
	paused := q.Boolean("paused", false)
	after := q.ParseNameCursor(scope)
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	list, size := api.JobTypeList{Types: []*api.JobType{}}, 0
	for _, row := range h.Machine.Types() {
		if row.Namespace != response.Namespace || row.Name <= after || !strings.HasPrefix(row.Name, prefix) || filterByPaused && row.Paused != paused {
			continue
		}
		if n := len(list.Types); n == limit || size >= rest.MaxPageBytes {
			list.NextCursor = response.LinkNextNamePage(r, list.Types[n-1].Name, scope)
			break
		}
		list.Types = append(list.Types, h.typeView(row))
		size += row.Msgsize()
	}
	return response.WriteJSON(http.StatusOK, &list)
}

func (h *Handler) getType(response *rest.Response, r *http.Request, q *rest.Query) error {
	name, err := rest.ParsePathName(r, "name", "a job type")
	if err != nil {
		return err
	}
	if err := h.Backend.EnsureReadConsistency(r.Context(), response, q); err != nil {
		return err
	}
	return h.writeType(response, http.StatusOK, name)
}

// writeType responds with the current state of a job type.
func (h *Handler) writeType(r *rest.Response, status int, name string) error {
	row := h.Machine.Type(r.NamespacedKey(name))
	if row == nil {
		return fsm.ErrNoType(name)
	}
	applied, _ := h.Machine.AppliedPosition()
	r.RaiseIndexHeader(applied)
	r.SetETagRevision(row.Rev)
	return r.WriteJSON(status, h.typeView(row))
}

func (h *Handler) putType(response *rest.Response, r *http.Request, _ *rest.Query) error {
	spec, err := h.readTypeSpec(response, r)
	if err != nil {
		return err
	}
	res, name, err := h.proposeTypeChange(response, r, func(name string, precondition command.Precondition) command.Command {
		return &command.SetJobType{Name: name, Precondition: precondition, Spec: *spec}
	})
	if err != nil {
		return err
	}
	status := http.StatusOK
	if !res.Existing {
		status = http.StatusCreated
		response.Header().Set("Location", response.NamespacedURL("/v1/types/"+url.PathEscape(name)))
	}
	return h.writeType(response, status, name)
}

func (h *Handler) deleteType(response *rest.Response, r *http.Request, _ *rest.Query) error {
	if err := response.RequireEmptyBody(r); err != nil {
		return err
	}
	_, _, err := h.proposeTypeChange(response, r, func(name string, precondition command.Precondition) command.Command {
		return &command.DeleteJobType{Name: name, Precondition: precondition}
	})
	if err == nil {
		response.WriteHeader(http.StatusNoContent)
	}
	return err
}

func (h *Handler) setTypePaused(response *rest.Response, r *http.Request, p backend.PauseRequest) error {
	_, name, err := h.proposeTypeChange(response, r, func(name string, precondition command.Precondition) command.Command {
		return &command.PauseJobType{Name: name, Precondition: precondition, Paused: p.Paused, Reason: p.Reason, Until: p.Until}
	})
	if err != nil {
		return err
	}
	return h.writeType(response, http.StatusOK, name)
}

// proposeTypeChange proposes a command for the job type in the path, with the request's If-Match or
// If-None-Match precondition.
func (h *Handler) proposeTypeChange(response *rest.Response, r *http.Request, newCommand func(name string, precondition command.Precondition) command.Command) (res command.Result, name string, err error) {
	if name, err = rest.ParsePathName(r, "name", "a job type"); err != nil {
		return res, name, err
	}
	precondition, err := rest.ReadPrecondition(r)
	if err != nil {
		return res, name, err
	}
	res, err = h.Backend.ProposeCommand(response, r, newCommand(name, precondition))
	if rest.IsRevisionConflict(err) || precondition.MustExist && errors.Is(err, job.ErrTypeNotFound) {
		if err := h.Machine.WaitApplied(r.Context(), res.Index); err != nil {
			return res, name, err
		}
		err = typePreconditionError(name, h.Machine.Type(response.NamespacedKey(name)), precondition)
	}
	return res, name, err
}

// typePreconditionError returns the 412 error for a failed precondition. row is nil if the type is
// not defined.
func typePreconditionError(name string, row *model.Type, precondition command.Precondition) error {
	e := &rest.HTTPError{StatusOverride: http.StatusPreconditionFailed}
	switch {
	case row == nil:
		e.Cause = job.Errorf(job.Conflict, "precondition_failed", "job type %q is not defined", name).WithHint("omit If-Match to create it")
		return e
	case precondition.MustNotExist:
		e.Cause = job.Errorf(job.Conflict, "precondition_failed", "job type %s already exists", name).WithHint("omit If-None-Match to replace it")
	default:
		e.Cause = job.Errorf(job.Conflict, "precondition_failed", "job type %s has been modified: its revision is %d, not %d", name, row.Rev, precondition.ExpectedRev).
			WithHint("fetch the job type again and reapply your change")
	}
	e.CurrentRevision = row.Rev
	return e
}

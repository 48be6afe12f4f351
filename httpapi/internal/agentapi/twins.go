package agentapi

import (
	"bytes"
	"fmt"
	"net/http"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/jsonscan"
	"github.com/orrery-io/orrery/internal/model"
)

// twinStateSchema describes a twin's desired or reported state in the OpenAPI document.
type twinStateSchema struct{}

// Schema implements huma.SchemaProvider.
func (twinStateSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{
		Type:        huma.TypeObject,
		Description: "Any JSON object of up to 32 KiB. Null fields are not stored.",
		Examples:    []any{map[string]any{"fan": map[string]any{"speed": 3}}},
	}
}

// TwinResource returns the routes and documentation for twins.
func (h *Handler) TwinResource() rest.Resource {
	return rest.Resource{
		Tag: "twins", Doc: "Manage the desired and reported state of agents. Twins remain available while their agents are offline.",
		Routes: h.twinRoutes(),
	}
}

func (h *Handler) twinRoutes() []rest.Route {
	routes := []rest.Route{
		{
			Method: http.MethodGet, Path: "/v1/twins", OperationID: "listTwins", Tag: "twins", Permission: access.View,
			Summary: "List twins",
			Params: slices.Concat([]rest.Param{
				{Name: "differs", Kind: "boolean", Doc: "If true, return only twins that have not converged. " +
					"If false, return only twins that have converged."},
			}, rest.PageParams(), backend.ConsistencyParams()),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "A page of twins without their state documents, sorted by agent ID. The Link header with rel=next points to the next page.", JSONBodyType: reflect.TypeFor[api.TwinList]()}},
			CurlExample:      `"$ORRERY/v1/twins?differs=true"`,
			Handle:           h.listTwins,
		},
		{
			Method: http.MethodPatch, Path: "/v1/twins", OperationID: "patchTwins", Tag: "twins", Permission: access.Operate,
			Summary: "Update the desired state of multiple agents",
			Description: "Applies a JSON merge patch to the desired state of every agent that currently matches the selector. " +
				"Use id=* to match all known agents. Twins are updated in batches of up to 100, and each batch is atomic. " +
				"You can safely retry the request, because twins that already have the patched values do not change.",
			Params:          []rest.Param{SelectorParam, {Name: "dry_run", Kind: "boolean", DefaultValue: false, Doc: "Return the matching agents without changing their twins."}, rest.RequestIDParam()},
			RequestBodyType: reflect.TypeFor[twinStateSchema](), RequestMediaTypes: []string{rest.MediaMergePatch, rest.MediaJSON},
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The matching agents and the number of twins that changed.", JSONBodyType: reflect.TypeFor[api.AgentActionResult]()}},
			ErrorStatuses:    []int{http.StatusNotFound, http.StatusConflict, http.StatusUnsupportedMediaType},
			CurlExample:      `-X PATCH "$ORRERY/v1/twins?selector=env=prod" --json '{"fan":{"speed":3}}'`,
			Handle:           h.bulkAgentActionHandler(h.decodeDesiredStatePatch, MaxTwinsPerCommand),
		},
		{
			Method: http.MethodGet, Path: "/v1/agents/{id}/twin", OperationID: "getTwin", Tag: "twins", Permission: access.View,
			Summary:          "Get an agent's twin",
			Params:           append(backend.ConsistencyParams(), rest.IfNoneMatchParam()),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The twin. The ETag starts with the version of the desired state.", JSONBodyType: reflect.TypeFor[api.Twin]()}, rest.NotModifiedResponse()},
			ErrorStatuses:    []int{http.StatusNotFound},
			CurlExample:      `$ORRERY/v1/agents/pump-7/twin`,
			Handle:           rest.WithPathParam(PathAgentID, h.getTwin),
		},
		{
			Method: http.MethodDelete, Path: "/v1/agents/{id}/twin", OperationID: "deleteTwin", Tag: "twins", Permission: access.Operate,
			Summary:          "Delete an agent's twin",
			Description:      "Deletes the desired and reported state. The agent itself is not affected, and its next report creates a new twin.",
			Params:           []rest.Param{rest.RequestIDParam()},
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The twin was deleted."}},
			ErrorStatuses:    []int{http.StatusNotFound},
			CurlExample:      `-X DELETE $ORRERY/v1/agents/pump-7/twin`,
			Handle:           rest.WithPathParam(PathAgentID, h.deleteTwin),
		},
	}
	for _, side := range []model.TwinSide{model.TwinDesired, model.TwinReported} {
		routes = append(routes, h.twinStateRoutes(side)...)
	}
	return routes
}

// twinStateRoutes returns the PATCH and PUT routes for the desired or the reported state.
func (h *Handler) twinStateRoutes(side model.TwinSide) []rest.Route {
	path, name, subject := "/v1/agents/{id}/twin/"+side.String(), "Desired", "an agent's desired state"
	doc := "The state is stored even if the agent is offline or has never connected. A connected agent receives it immediately."
	if side == model.TwinReported {
		name, subject = "Reported", "an agent's reported state"
		doc = "Agents normally report state over their WebSocket connection. Use this endpoint for agents that have no WebSocket connection."
	}
	params := []rest.Param{
		{Name: "If-Match", In: "header", Kind: "string", Doc: "Update the state only if it has this version. Use * to match any version. Returns 412 on a mismatch.", Example: `"1234"`},
		{Name: "If-None-Match", In: "header", Kind: "string", Doc: "Set to * to create the state only if it does not exist. Returns 412 if it exists.", Enum: []string{"*"}},
		rest.RequestIDParam(),
	}
	responses := []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The updated twin. The ETag starts with the version of the state that you updated.", JSONBodyType: reflect.TypeFor[api.Twin]()}}
	errorStatuses := []int{http.StatusPreconditionFailed, http.StatusUnsupportedMediaType}
	return []rest.Route{
		{
			Method: http.MethodPatch, Path: path, OperationID: "patch" + name, Tag: "twins", Permission: access.Operate,
			Summary: "Update " + subject,
			Description: "Applies a JSON merge patch (RFC 7396). Only the fields in the patch change, and null removes a field. " +
				"Concurrent patches to different fields do not overwrite each other. " + doc,
			Params: params, RequestBodyType: reflect.TypeFor[twinStateSchema](), RequestMediaTypes: []string{rest.MediaMergePatch, rest.MediaJSON}, SuccessResponses: responses, ErrorStatuses: errorStatuses,
			CurlExample: `-X PATCH $ORRERY` + rest.FillPathParams(path, "/v1/agents/pump-7/twin/"+side.String()) + ` --json '{"fan":{"speed":3}}'`,
			Handle:      h.twinUpdateHandler(side, false),
		},
		{
			Method: http.MethodPut, Path: path, OperationID: "put" + name, Tag: "twins", Permission: access.Operate,
			Summary: "Replace " + subject, Description: doc,
			Params: params, RequestBodyType: reflect.TypeFor[twinStateSchema](), SuccessResponses: responses, ErrorStatuses: errorStatuses,
			CurlExample: `-X PUT $ORRERY` + rest.FillPathParams(path, "/v1/agents/pump-7/twin/"+side.String()) + ` --json '{"fan":{"speed":3}}'`,
			Handle:      h.twinUpdateHandler(side, true),
		},
	}
}

func (h *Handler) listTwins(response *rest.Response, r *http.Request, q *rest.Query) error {
	_, hasFilter := q.String("differs")
	differs := q.Boolean("differs", false)
	limit, scope := int(q.Integer("limit", 50, 1, rest.MaxPageItems)), q.CursorScope("twins")
	after := q.ParseNameCursor(scope)
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	list := api.TwinList{Twins: []api.TwinSummary{}}
	for _, t := range h.Machine.Twins() {
		if t.Namespace != response.Namespace || t.Agent <= after {
			continue
		}
		line := api.TwinSummary{
			Agent: t.Agent, DesiredVersion: t.Desired.Version, ReportedVersion: t.Reported.Version, ObservedVersion: t.ObservedVersion,
			Differs: t.Difference() != nil, Error: t.Error, UpdatedAt: max(t.Desired.UpdatedAt, t.Reported.UpdatedAt),
		}
		if hasFilter && line.Differs != differs {
			continue
		}
		if n := len(list.Twins); n == limit {
			list.NextCursor = response.LinkNextNamePage(r, list.Twins[n-1].Agent, scope)
			break
		}
		list.Twins = append(list.Twins, line)
	}
	return response.WriteJSON(http.StatusOK, &list)
}

func (h *Handler) getTwin(response *rest.Response, r *http.Request, q *rest.Query, id string) error {
	if err := h.Backend.EnsureReadConsistency(r.Context(), response, q); err != nil {
		return err
	}
	return h.respondWithTwin(response, id, model.TwinDesired)
}

// respondWithTwin responds with the agent's twin. The ETag holds the version of either the desired
// state or the reported state, depending on the side argument.
func (h *Handler) respondWithTwin(r *rest.Response, id string, side model.TwinSide) error {
	t := h.Machine.Twin(r.NamespacedKey(id))
	if t == nil {
		return fsm.ErrNoTwin(id)
	}
	r.SetETagRevision(t.Side(side).Version)
	return r.WriteJSON(http.StatusOK, &api.Twin{Twin: *t.Public(), Difference: t.Difference()})
}

// twinUpdateHandler returns a handler that updates either the desired or the reported state, as
// selected by side. The handler replaces the state if replace is true, and patches it otherwise.
func (h *Handler) twinUpdateHandler(side model.TwinSide, replace bool) rest.HandlerFunc {
	types := []string{rest.MediaMergePatch, rest.MediaJSON}
	if replace {
		types = types[1:]
	}
	return func(response *rest.Response, r *http.Request, _ *rest.Query) error {
		id, err := PathAgentID(r)
		if err != nil {
			return err
		}
		precondition, err := rest.ReadPrecondition(r)
		if err != nil {
			return err
		}
		c := &command.ChangeTwin{
			Agents: []model.Key{response.NamespacedKey(id)}, Side: side, Replace: replace,
			Precondition: precondition,
		}
		if c.Patch, err = h.readTwinStateBody(response, r, types); err != nil {
			return err
		}
		res, err := h.Backend.ProposeCommand(response, r, c)
		if rest.IsRevisionConflict(err) || precondition.MustExist && job.KindOf(err) == job.NotFound {
			if err := h.Machine.WaitApplied(r.Context(), res.Index); err != nil {
				return err
			}
			return twinPreconditionError(id, h.Machine.Twin(response.NamespacedKey(id)), side, precondition.ExpectedRev)
		}
		if err != nil {
			return err
		}
		return h.respondWithTwin(response, id, side)
	}
}

// MaxTwinsPerCommand limits the number of twins that one command patches, so that the command does
// not block the state machine for long. The state machine merges the patch into each twin in turn.
// For the largest documents, each merge takes milliseconds.
const MaxTwinsPerCommand = 100

// decodeDesiredStatePatch decodes a patch to the desired state of multiple agents.
func (h *Handler) decodeDesiredStatePatch(response *rest.Response, r *http.Request) (func(ids []string) command.Command, error) {
	patch, err := h.readTwinStateBody(response, r, []string{rest.MediaMergePatch, rest.MediaJSON})
	return func(ids []string) command.Command {
		c := &command.ChangeTwin{Side: model.TwinDesired, Patch: patch}
		for _, id := range ids {
			c.Agents = append(c.Agents, model.Key(id))
		}
		return c
	}, err
}

// readTwinStateBody reads and validates a request body that holds either a complete twin state or a
// patch.
func (h *Handler) readTwinStateBody(response *rest.Response, r *http.Request, types []string) (job.JSON, error) {
	b, err := response.ReadJSONBody(r, rest.MaxSmallBodyBytes, types...)
	if err != nil {
		return nil, err
	}
	defer rest.PutBuffer(b)
	if problem := model.ValidateTwinState(b.Bytes()); problem != "" {
		return nil, rest.BadRequest("invalid_twin", "twin state %s", problem)
	}
	return bytes.Clone(jsonscan.Trim(b.Bytes())), nil
}

// twinPreconditionError returns the 412 error for a failed If-Match or If-None-Match condition. If
// the twin does not exist, t is nil. The last argument is the version from the If-Match header, or
// 0 if the request specified no version.
func twinPreconditionError(id string, t *model.Twin, side model.TwinSide, expected uint64) error {
	e := &rest.HTTPError{StatusOverride: http.StatusPreconditionFailed}
	if t == nil || t.Side(side).Version == 0 {
		e.Cause = job.Errorf(job.Conflict, "precondition_failed", "agent %s has no %s state", id, side).WithHint("omit If-Match to create it")
		return e
	}
	e.CurrentRevision = t.Side(side).Version
	mismatch := ""
	if expected != 0 && expected != e.CurrentRevision {
		mismatch = fmt.Sprintf(", not %d", expected)
	}
	e.Cause = job.Errorf(job.Conflict, "precondition_failed", "the %s state of agent %s has version %d%s", side, id, e.CurrentRevision, mismatch).
		WithHint("fetch the twin again and reapply your change")
	return e
}

func (h *Handler) deleteTwin(response *rest.Response, r *http.Request, _ *rest.Query, id string) error {
	return h.Backend.ProposeAndWriteNoContent(response, r, &command.DeleteTwin{Agent: response.NamespacedKey(id)})
}

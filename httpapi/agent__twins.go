package httpapi

import (
	"bytes"
	"net/http"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/jsonscan"
)

// twinStateSchema is what the OpenAPI document says of a document of a twin.
type twinStateSchema struct{}

// Schema implements huma.SchemaProvider.
func (twinStateSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{
		Type:        huma.TypeObject,
		Description: "Any JSON object, of at most 32 KiB. Fields that are null are not kept.",
		Examples:    []any{map[string]any{"fan": map[string]any{"speed": 3}}},
	}
}

// twinResource is all of the API that is about twins.
func (h *agentHandler) twinResource() resource {
	return resource{
		tag: "twins", doc: "What agents should be, and what they say they are: also while they are away.",
		routes: h.twinRoutes(),
		fieldDocs: fieldDocs{
			"Twin": {
				"namespace": "That of the agent; absent for the default one.",
				"agent":     "The agent's id.",
				"desired":   "What the agent should be.",
				"reported":  "What it says it is.",
				"seen":      "The version of the desired state that the agent had when it reported last.",
				"error":     "Why the agent could not be as that version asks for; absent when it could.",
			},
			"TwinState": {
				"version":    "Grows with each change, and is never used twice: for If-Match. Absent when there is no such state.",
				"state":      "A JSON object.",
				"updated_at": "When it was changed last.",
				"updated_by": "The name of the token with which that was done; absent for the agent itself.",
			},
		},
	}
}

func (h *agentHandler) twinRoutes() []route {
	routes := []route{
		{
			method: http.MethodGet, path: "/v1/twins", operationID: "listTwins", tag: "twins", permission: access.View,
			summary: "List twins, without their states",
			params: slices.Concat([]param{
				{name: "differs", kind: "boolean", doc: "Only those whose agent has, or has not, reported all of its desired state."},
			}, pageParams(), consistencyParams()),
			responses: []responseSpec{{status: http.StatusOK, doc: "One page, by agent. The Link header with rel=next is where the next one is.", body: reflect.TypeFor[api.TwinList]()}},
			curl:      `"$ORRERY/v1/twins?differs=true"`,
			handle:    h.listTwins,
		},
		{
			method: http.MethodPatch, path: "/v1/twins", operationID: "patchTwins", tag: "twins", permission: access.Operate,
			summary: "Change parts of what many agents should be",
			doc: "For all agents that the selector takes at this moment, in steps of 100: those of a step change together. A JSON merge patch as for one agent. " +
				"When an answer is missing the request can be repeated; what is as it should be stays. id=* takes every agent that is known.",
			params: []param{selectorParam, {name: "dry_run", kind: "boolean", defaultValue: false, doc: "Only say which agents it would be."}, requestIDParam()},
			body:   reflect.TypeFor[twinStateSchema](), bodyTypes: []string{mediaMergePatch, mediaJSON},
			responses:     []responseSpec{{status: http.StatusOK, doc: "Which they were.", body: reflect.TypeFor[api.AgentActionResult]()}},
			errorStatuses: []int{http.StatusUnsupportedMediaType},
			curl:          `-X PATCH "$ORRERY/v1/twins?selector=env=prod" --json '{"fan":{"speed":3}}'`,
			handle:        h.bulkAgentAction(h.decodeDesiredPatch, twinsPerCommand),
		},
		{
			method: http.MethodGet, path: "/v1/agents/{id}/twin", operationID: "getTwin", tag: "twins", permission: access.View,
			summary:       "See what an agent should be, and what it says it is",
			params:        append(consistencyParams(), ifNoneMatchParam()),
			responses:     []responseSpec{{status: http.StatusOK, doc: "The twin. ETag begins with the version of the desired state.", body: reflect.TypeFor[api.Twin]()}, notModifiedResponse()},
			errorStatuses: []int{http.StatusNotFound},
			curl:          `$ORRERY/v1/agents/pump-7/twin`,
			handle:        h.getTwin,
		},
		{
			method: http.MethodDelete, path: "/v1/agents/{id}/twin", operationID: "deleteTwin", tag: "twins", permission: access.Operate,
			summary:       "Forget what an agent should be, and what it says it is",
			doc:           "The agent stays as it is. What it reports later makes a new twin.",
			params:        []param{requestIDParam()},
			responses:     []responseSpec{{status: http.StatusNoContent, doc: "It is gone."}},
			errorStatuses: []int{http.StatusNotFound},
			curl:          `-X DELETE $ORRERY/v1/agents/pump-7/twin`,
			handle:        h.deleteTwin,
		},
	}
	for _, side := range []job.TwinSide{job.TwinDesired, job.TwinReported} {
		routes = append(routes, h.twinSideRoutes(side)...)
	}
	return routes
}

// twinSideRoutes change one of the two states.
func (h *agentHandler) twinSideRoutes(side job.TwinSide) []route {
	path, name, what := "/v1/agents/{id}/twin/"+side.String(), "Desired", "what an agent should be"
	doc := "It is recorded for an agent that is away, too, or was never there. A connected one is told at once."
	if side == job.TwinReported {
		name, what = "Reported", "what is known of an agent"
		doc = "Agents report over their own connection; this is for those that have none."
	}
	params := []param{
		{name: "If-Match", in: "header", kind: "string", doc: "Only when this state has this version; * means any.", example: `"1234"`},
		{name: "If-None-Match", in: "header", kind: "string", doc: "* only when there is no such state yet.", enum: []string{"*"}},
		requestIDParam(),
	}
	answers := []responseSpec{{status: http.StatusOK, doc: "The twin as it is now. ETag begins with the version of the state that was changed.", body: reflect.TypeFor[api.Twin]()}}
	refusals := []int{http.StatusPreconditionFailed, http.StatusUnsupportedMediaType}
	return []route{
		{
			method: http.MethodPatch, path: path, operationID: "patch" + name, tag: "twins", permission: access.Operate,
			summary: "Change parts of " + what,
			doc:     "A JSON merge patch (RFC 7396): only what is named changes, and null takes a field away. Patches of different fields never undo each other. " + doc,
			params:  params, body: reflect.TypeFor[twinStateSchema](), bodyTypes: []string{mediaMergePatch, mediaJSON}, responses: answers, errorStatuses: refusals,
			curl:   `-X PATCH $ORRERY` + fillPathParams(path, "/v1/agents/pump-7/twin/"+side.String()) + ` --json '{"fan":{"speed":3}}'`,
			handle: h.twinUpdateHandler(side, false),
		},
		{
			method: http.MethodPut, path: path, operationID: "put" + name, tag: "twins", permission: access.Operate,
			summary: "Say anew " + what, doc: doc,
			params: params, body: reflect.TypeFor[twinStateSchema](), responses: answers, errorStatuses: refusals,
			curl:   `-X PUT $ORRERY` + fillPathParams(path, "/v1/agents/pump-7/twin/"+side.String()) + ` --json '{"fan":{"speed":3}}'`,
			handle: h.twinUpdateHandler(side, true),
		},
	}
}

func (h *agentHandler) listTwins(w *response, r *http.Request, q *query) error {
	_, asked := q.string("differs")
	differs := q.boolean("differs", false)
	limit, scope := int(q.integer("limit", 50, 1, maxPageSize)), q.cursorScope("twins")
	after := q.nameCursor(scope)
	if err := h.backend.prepareRead(w, r, q); err != nil {
		return err
	}
	list := api.TwinList{Twins: []api.TwinSummary{}}
	for _, t := range h.machine.Twins() {
		if t.Namespace != w.namespace || t.Agent <= after {
			continue
		}
		line := api.TwinSummary{
			Agent: t.Agent, Desired: t.Desired.Version, Reported: t.Reported.Version, Seen: t.SeenVersion,
			Differs: t.Difference() != nil, Error: t.Error, Changed: max(t.Desired.UpdatedAt, t.Reported.UpdatedAt),
		}
		if asked && line.Differs != differs {
			continue
		}
		if n := len(list.Twins); n == limit {
			list.NextCursor = w.linkNextNamePage(r, list.Twins[n-1].Agent, scope)
			break
		}
		list.Twins = append(list.Twins, line)
	}
	return w.writeJSON(http.StatusOK, &list)
}

func (h *agentHandler) getTwin(w *response, r *http.Request, q *query) error {
	id, err := pathName(r, "id", "an agent")
	if err != nil {
		return err
	}
	if err := h.backend.ensureFresh(r.Context(), w, q); err != nil {
		return err
	}
	return h.writeTwin(w, id, job.TwinDesired)
}

// writeTwin answers with a twin, and with the version of one of its states.
func (h *agentHandler) writeTwin(w *response, id string, side job.TwinSide) error {
	t := h.machine.Twin(w.namespacedKey(id))
	if t == nil {
		return fsm.ErrNoTwin(id)
	}
	w.setRevision(t.Side(side).Version)
	return w.writeJSON(http.StatusOK, &api.Twin{Twin: *t, Difference: t.Difference()})
}

// twinUpdateHandler returns the handler that patches or replaces a state.
func (h *agentHandler) twinUpdateHandler(side job.TwinSide, replace bool) handlerFunc {
	types := []string{mediaMergePatch, mediaJSON}
	if replace {
		types = types[1:]
	}
	return func(w *response, r *http.Request, _ *query) error {
		id, err := pathName(r, "id", "an agent")
		if err != nil {
			return err
		}
		when, err := readPrecondition(r)
		if err != nil {
			return err
		}
		c := &command.ChangeTwin{
			Agents: []job.Key{w.namespacedKey(id)}, Side: side, Replace: replace,
			Precondition: when,
		}
		if c.Patch, err = h.readTwinState(w, r, types); err != nil {
			return err
		}
		res, err := h.backend.proposeCommand(w, r, c)
		if isRevisionConflict(err) || when.Exists && job.KindOf(err) == job.NotFound {
			if err := h.machine.WaitApplied(r.Context(), res.Index); err != nil {
				return err
			}
			return twinPreconditionError(id, h.machine.Twin(w.namespacedKey(id)), side)
		}
		if err != nil {
			return err
		}
		return h.writeTwin(w, id, side)
	}
}

// twinsPerCommand limits the twins that one command patches. Apply merges the patch into each of
// them, which takes milliseconds for the largest documents.
const twinsPerCommand = 100

// decodeDesiredPatch reads a patch of what many agents should be.
func (h *agentHandler) decodeDesiredPatch(w *response, r *http.Request) (func(ids []string) command.Command, error) {
	patch, err := h.readTwinState(w, r, []string{mediaMergePatch, mediaJSON})
	return func(ids []string) command.Command {
		c := &command.ChangeTwin{Side: job.TwinDesired, Patch: patch}
		for _, id := range ids {
			c.Agents = append(c.Agents, job.Key(id))
		}
		return c
	}, err
}

// readTwinState reads a body that is a state of a twin, or a patch of one.
func (h *agentHandler) readTwinState(w *response, r *http.Request, types []string) (job.JSON, error) {
	b, err := w.readJSON(r, maxSmallBody, types...)
	if err != nil {
		return nil, err
	}
	defer putBuffer(b)
	if wrong := job.ValidateTwinState(b.Bytes()); wrong != "" {
		return nil, errInvalid("invalid_twin", "the state %s", wrong)
	}
	return bytes.Clone(jsonscan.Trim(b.Bytes())), nil
}

// twinPreconditionError refuses a change of a state that has not the version that a request wants.
func twinPreconditionError(id string, t *job.Twin, side job.TwinSide) error {
	f := &httpError{status: http.StatusPreconditionFailed}
	if t == nil || t.Side(side).Version == 0 {
		f.cause = job.Errorf(job.Conflict, "precondition_failed", "agent %s has no %s state", id, side).WithHint("leave If-Match out to make one")
		return f
	}
	f.revision = t.Side(side).Version
	f.cause = job.Errorf(job.Conflict, "precondition_failed", "the %s state of agent %s has version %d", side, id, f.revision).
		WithHint("read it again, and repeat your change on what it is now")
	return f
}

func (h *agentHandler) deleteTwin(w *response, r *http.Request, _ *query) error {
	id, err := pathName(r, "id", "an agent")
	if err != nil {
		return err
	}
	if err := w.requireEmptyBody(r); err != nil {
		return err
	}
	if _, err := h.backend.proposeCommand(w, r, &command.DeleteTwin{Agent: w.namespacedKey(id)}); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

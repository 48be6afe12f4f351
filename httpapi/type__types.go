package httpapi

import (
	"errors"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// typeHandler serves /v1/types.
type typeHandler struct {
	backend  *Backend
	machine  *fsm.Machine
	admitter *admission.Admitter
}

// errorActionSchema is what can follow an error.
type errorActionSchema struct{}

// Schema implements huma.SchemaProvider.
func (errorActionSchema) Schema(huma.Registry) *huma.Schema {
	return enumSchema(enumNames(job.ErrorRetry, job.ErrorSnooze))
}

// typeResource is all of the API that is about types of jobs.
func (h *typeHandler) typeResource() resource {
	return resource{
		tag:    "types",
		doc:    "What can be said of a type of jobs: what its payload looks like, defaults, what follows its errors. A type of which nothing is said is as good as any.",
		routes: slices.Concat(h.typeRoutes(), h.typePauseRoutes()),
		schemaAliases: map[reflect.Type]reflect.Type{
			reflect.TypeFor[job.ErrorAction]():   reflect.TypeFor[errorActionSchema](),
			reflect.TypeFor[api.PayloadSchema](): reflect.TypeFor[jsonSchemaSchema](),
		},
		fieldDocs: fieldDocs{
			"JobType": {
				"namespace":    "Where it is; absent for the default one.",
				"name":         "The type, as jobs name it.",
				"description":  "For people.",
				"schema":       "The JSON Schema of the payload.",
				"defaults":     "What its jobs get that don't say it themselves.",
				"errors":       "What follows certain failures.",
				"retention":    "How long its jobs are kept after they ended; what is absent is left to their queue.",
				"revision":     "Changes with everything here. The ETag begins with it.",
				"created_at":   "When something was said of it first.",
				"updated_at":   "When it was changed last.",
				"updated_by":   "The name of the token with which its definition was changed last; absent when there was none.",
				"paused":       "Whether none of its jobs is given to an agent.",
				"pause_reason": "Why it is paused.",
				"paused_at":    "Since when it has been paused.",
				"paused_by":    "The name of the token with which it was paused; absent when there was none.",
				"paused_until": "When it goes on by itself; absent when it doesn't.",
			},
			"Defaults":    submissionDocs(false, nil),
			"ErrorPolicy": errorPolicyDocs(),
			"Retention":   retentionDocs(),
		},
	}
}

func (h *typeHandler) typeRoutes() []route {
	one := []responseSpec{{status: http.StatusOK, doc: "The type as it is now. ETag begins with its revision.", body: reflect.TypeFor[api.JobType]()}}
	refusals := []int{http.StatusBadRequest, http.StatusPreconditionFailed, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType}
	return []route{
		{
			method: http.MethodGet, path: "/v1/types", operationID: "listTypes", tag: "types", permission: access.View,
			summary: "List the types of which something is said, by name",
			params: slices.Concat([]param{
				{name: "prefix", kind: "string", doc: "Only types whose name begins so."},
				{name: "paused", kind: "boolean", doc: "Only types that are paused, or only those that are not."},
			}, pageParams(), consistencyParams()),
			responses: []responseSpec{{status: http.StatusOK, doc: "One page. The Link header with rel=next is where the next one is.", body: reflect.TypeFor[api.JobTypeList]()}},
			curl:      `$ORRERY/v1/types`,
			handle:    h.listTypes,
		},
		{
			method: http.MethodGet, path: "/v1/types/{name}", operationID: "getType", tag: "types", permission: access.View,
			summary:   "Get what is said of a type",
			params:    append(consistencyParams(), ifNoneMatchParam()),
			responses: append(slices.Clone(one), notModifiedResponse()), errorStatuses: []int{http.StatusNotFound},
			curl:   `$ORRERY/v1/types/email.send`,
			handle: h.getType,
		},
		{
			method: http.MethodPut, path: "/v1/types/{name}", operationID: "putType", tag: "types", permission: access.Operate,
			summary: "Describe a type, or describe it anew",
			doc: "What the body leaves out is said no longer; a pause stays. Schema and defaults count for jobs that are submitted from now on, and for the next ones of schedules; " +
				"errors and retention for all that are there.",
			params: []param{
				typeIfMatchParam(),
				{name: "If-None-Match", in: "header", kind: "string", doc: "* creates only: of a type of which something is said nothing is changed.", enum: []string{"*"}},
				requestIDParam(),
			},
			body:          reflect.TypeFor[api.JobTypeDefinition](),
			responses:     append([]responseSpec{{status: http.StatusCreated, doc: "Nothing was said of it before.", body: reflect.TypeFor[api.JobType]()}}, one...),
			errorStatuses: refusals,
			curl:          `-X PUT $ORRERY/v1/types/email.send --json '{"schema":{"type":"object","required":["to"]},"defaults":{"timeout":"30s"},"errors":[{"match":"smtp: 4*","do":"snooze","delay":"5m"}]}'`,
			handle:        h.putType,
		},
		{
			method: http.MethodDelete, path: "/v1/types/{name}", operationID: "deleteType", tag: "types", permission: access.Operate,
			summary:   "Forget what is said of a type",
			doc:       "Its jobs stay, and there can be new ones. A pause of the type ends.",
			params:    []param{typeIfMatchParam(), requestIDParam()},
			responses: []responseSpec{{status: http.StatusNoContent, doc: "Nothing is said of it any more."}}, errorStatuses: []int{http.StatusNotFound, http.StatusPreconditionFailed},
			curl:   `-X DELETE $ORRERY/v1/types/email.send`,
			handle: h.deleteType,
		},
	}
}

func (h *typeHandler) typePauseRoutes() []route {
	one := []responseSpec{{status: http.StatusOK, doc: "The type as it is now.", body: reflect.TypeFor[api.JobType]()}}
	return []route{
		{
			method: http.MethodPost, path: "/v1/types/{name}/pause", operationID: "pauseType", tag: "types", permission: access.Operate,
			summary: "Pause a type",
			doc:     "No job of the type is given to an agent until it is resumed, or until the time that is given; what runs goes on. There need not be such jobs yet. Of one that is paused already, reason and end are changed.",
			params:  []param{typeIfMatchParam(), requestIDParam()},
			body:    reflect.TypeFor[api.PauseRequest](), bodyOptional: true,
			responses: one, errorStatuses: []int{http.StatusPreconditionFailed},
			curl:   `$ORRERY/v1/types/email.send/pause --json '{"reason":"wrong template","for":"2h"}'`,
			handle: h.pauseType,
		},
		{
			method: http.MethodPost, path: "/v1/types/{name}/resume", operationID: "resumeType", tag: "types", permission: access.Operate,
			summary:   "Resume a type",
			params:    []param{typeIfMatchParam(), requestIDParam()},
			responses: one, errorStatuses: []int{http.StatusNotFound, http.StatusPreconditionFailed},
			curl:   `-X POST $ORRERY/v1/types/email.send/resume`,
			handle: h.resumeType,
		},
	}
}

func typeIfMatchParam() param {
	return param{name: "If-Match", in: "header", kind: "string", doc: "Only when the type has this revision, as in the ETag of an answer; * means any. The ETag of a 412 tells the revision that it has.", example: `"1234"`}
}

// typeView makes the public form of a row.
func (h *typeHandler) typeView(row *job.Type) *api.JobType {
	x := &api.JobType{Type: *row}
	for _, g := range h.machine.Agents() {
		if g.Namespace == row.Namespace && !g.Status.Offline() && slices.ContainsFunc(g.Capabilities, func(c job.Capability) bool { return c.Type == row.Name }) {
			x.Agents++
		}
	}
	return x
}

func (h *typeHandler) listTypes(w *response, r *http.Request, q *query) error {
	prefix, limit, scope := q.nonEmptyString("prefix", job.MaxName), int(q.integer("limit", 50, 1, maxPageSize)), q.cursorScope("types")
	_, only := q.string("paused")
	paused := q.boolean("paused", false)
	after := q.nameCursor(scope)
	if err := h.backend.prepareRead(w, r, q); err != nil {
		return err
	}
	list, size := api.JobTypeList{Types: []*api.JobType{}}, 0
	for _, row := range h.machine.Types() {
		if row.Namespace != w.namespace || row.Name <= after || !strings.HasPrefix(row.Name, prefix) || only && row.Paused != paused {
			continue
		}
		if n := len(list.Types); n == limit || size >= maxPageBytes {
			list.NextCursor = w.linkNextNamePage(r, list.Types[n-1].Name, scope)
			break
		}
		list.Types = append(list.Types, h.typeView(row))
		size += row.Msgsize()
	}
	return w.writeJSON(http.StatusOK, &list)
}

func (h *typeHandler) getType(w *response, r *http.Request, q *query) error {
	name, err := pathName(r, "name", "a type")
	if err != nil {
		return err
	}
	if err := h.backend.ensureFresh(r.Context(), w, q); err != nil {
		return err
	}
	if h.machine.Type(w.namespacedKey(name)) == nil {
		if err := h.backend.catchUp(r.Context()); err != nil {
			return err
		}
	}
	return h.writeType(w, http.StatusOK, name)
}

// writeType answers with a type as it is now.
func (h *typeHandler) writeType(w *response, status int, name string) error {
	row := h.machine.Type(w.namespacedKey(name))
	if row == nil {
		return fsm.ErrNoType(name)
	}
	applied, _ := h.machine.Applied()
	w.raiseIndex(applied)
	w.setRevision(row.Rev)
	return w.writeJSON(status, h.typeView(row))
}

func (h *typeHandler) putType(w *response, r *http.Request, _ *query) error {
	c := new(command.SetType)
	spec, err := h.readType(w, r)
	if err != nil {
		return err
	}
	c.Spec = *spec
	res, name, err := h.proposeTypeChange(w, r, func(name string, when command.Condition) command.Command {
		c.Name, c.Precondition = name, when
		return c
	})
	if err != nil {
		return err
	}
	status := http.StatusOK
	if !res.Existing {
		status = http.StatusCreated
		w.Header().Set("Location", w.namespacedURL("/v1/types/"+url.PathEscape(name)))
	}
	return h.writeType(w, status, name)
}

func (h *typeHandler) deleteType(w *response, r *http.Request, _ *query) error {
	if err := w.requireEmptyBody(r); err != nil {
		return err
	}
	_, _, err := h.proposeTypeChange(w, r, func(name string, when command.Condition) command.Command {
		return &command.DeleteType{Name: name, Precondition: when}
	})
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}

func (h *typeHandler) pauseType(w *response, r *http.Request, _ *query) error {
	p, err := h.backend.readPause(w, r)
	if err != nil {
		return err
	}
	return h.setTypePaused(w, r, &command.PauseType{Paused: true, Reason: p.reason, Until: p.until})
}

func (h *typeHandler) resumeType(w *response, r *http.Request, _ *query) error {
	if err := w.requireEmptyBody(r); err != nil {
		return err
	}
	return h.setTypePaused(w, r, new(command.PauseType))
}

func (h *typeHandler) setTypePaused(w *response, r *http.Request, c *command.PauseType) error {
	_, name, err := h.proposeTypeChange(w, r, func(name string, when command.Condition) command.Command {
		c.Name, c.Precondition = name, when
		return c
	})
	if err != nil {
		return err
	}
	return h.writeType(w, http.StatusOK, name)
}

// proposeTypeChange proposes a command about the type that a request names, on the request's
// condition.
func (h *typeHandler) proposeTypeChange(w *response, r *http.Request, make func(name string, when command.Condition) command.Command) (res command.Result, name string, err error) {
	if name, err = pathName(r, "name", "a type"); err != nil {
		return res, name, err
	}
	when, err := readPrecondition(r)
	if err != nil {
		return res, name, err
	}
	res, err = h.backend.proposeCommand(w, r, make(name, when))
	if isRevisionConflict(err) || when.Exists && errors.Is(err, job.ErrTypeNotFound) {
		if err := h.machine.WaitApplied(r.Context(), res.Index); err != nil {
			return res, name, err
		}
		err = typePreconditionError(name, h.machine.Type(w.namespacedKey(name)), when)
	}
	return res, name, err
}

// typePreconditionError refuses a change of a type that is not as the request wants it.
func typePreconditionError(name string, row *job.Type, when command.Condition) error {
	f := &httpError{status: http.StatusPreconditionFailed}
	switch {
	case row == nil:
		f.cause = job.Errorf(job.Conflict, "precondition_failed", "nothing is said of the type %q", name).WithHint("leave If-Match out to describe it")
		return f
	case when.Absent:
		f.cause = job.Errorf(job.Conflict, "precondition_failed", "something is said of the type %s already", name).WithHint("leave If-None-Match out to replace it")
	default:
		f.cause = job.Errorf(job.Conflict, "precondition_failed", "type %s was changed meanwhile: its revision is %d, not %d", name, row.Rev, when.Rev).
			WithHint("read it again, and repeat your change on what it is now")
	}
	f.revision = row.Rev
	return f
}

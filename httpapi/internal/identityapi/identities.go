package identityapi

import (
	"net/http"
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/textutil"
)

// Handler serves /v1/identities, /v1/tokens and /v1/auth.
type Handler struct {
	Backend *backend.Backend
	Machine *fsm.Machine
}

// Resource returns the routes and documentation for access control.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "access", Clusterwide: true,
		Doc:    "Manage identities, their roles and their tokens.",
		Routes: slices.Concat(h.identityRoutes(), h.tokenRoutes(), h.selfRoutes()),
	}
}

func (h *Handler) identityRoutes() []rest.Route {
	one := rest.ResponseSpec{Status: http.StatusOK, Doc: "The identity.", JSONBodyType: reflect.TypeFor[job.Identity]()}
	return []rest.Route{
		{
			Method: http.MethodGet, Path: "/v1/identities", OperationID: "listIdentities", Tag: "access", Permission: access.Admin,
			Summary:          "List identities",
			Params:           slices.Concat(rest.PageParams(), backend.ConsistencyParams()),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "A page of identities.", JSONBodyType: reflect.TypeFor[api.IdentityList]()}},
			CurlExample:      `$ORRERY/v1/identities`,
			Handle:           h.listIdentities,
		},
		{
			Method: http.MethodPut, Path: "/v1/identities/{name}", OperationID: "putIdentity", Tag: "access", Permission: access.Admin,
			Summary:     "Create or replace an identity",
			Description: "A change of roles applies to the identity's existing tokens. It also ends their streams and agent connections, which must reconnect.",
			Params: []rest.Param{
				{Name: "If-Match", In: "header", Kind: "string", Doc: "Apply the request only if the identity has this revision."},
				{Name: "If-None-Match", In: "header", Kind: "string", Doc: "With the value *, apply the request only if the identity does not exist."},
				rest.RequestIDParam(),
			},
			RequestBodyType:  reflect.TypeFor[api.IdentityRequest](),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusCreated, Doc: "The identity was created.", JSONBodyType: one.JSONBodyType}, one},
			ErrorStatuses:    []int{http.StatusNotFound, http.StatusPreconditionFailed},
			CurlExample:      `-X PUT $ORRERY/v1/identities/ci --json '{"roles":[{"role":"submitter","namespace":"default"}]}'`,
			Handle:           rest.WithPathParam(pathIdentity, h.putIdentity),
		},
		{
			Method: http.MethodGet, Path: "/v1/identities/{name}", OperationID: "getIdentity", Tag: "access", Permission: access.Admin,
			Summary:          "Get an identity",
			Params:           backend.ConsistencyParams(),
			SuccessResponses: []rest.ResponseSpec{one}, ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `$ORRERY/v1/identities/ci`,
			Handle:      rest.WithPathParam(pathIdentity, h.getIdentity),
		},
		{
			Method: http.MethodDelete, Path: "/v1/identities/{name}", OperationID: "deleteIdentity", Tag: "access", Permission: access.Admin,
			Summary:          "Delete an identity",
			Description:      "Also revokes its tokens. Its existing jobs still run, but schedules and workflows that run as the identity can no longer submit jobs.",
			Params:           []rest.Param{rest.RequestIDParam()},
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The identity was deleted."}}, ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `-X DELETE $ORRERY/v1/identities/ci`,
			Handle:      rest.WithPathParam(pathIdentity, h.deleteIdentity),
		},
	}
}

func pathIdentity(r *http.Request) (string, error) {
	name := r.PathValue("name")
	if len(name) > access.MaxNameBytes {
		return "", rest.BadRequest("invalid_name", "an identity's name can be at most %d bytes long", access.MaxNameBytes)
	}
	return name, nil
}

// page returns the requested page of a list that is sorted by key, and the cursor for the next page.
func page[T any](response *rest.Response, r *http.Request, q *rest.Query, list string, all []T, key func(T) string) (_ []T, cursor string) {
	scope := q.CursorScope(list)
	limit, after := int(q.Integer("limit", 50, 1, rest.MaxPageItems)), q.ParseNameCursor(scope)
	all = slices.DeleteFunc(all, func(x T) bool { return key(x) <= after })
	if len(all) <= limit || limit < 1 {
		return all, ""
	}
	return all[:limit], response.LinkNextNamePage(r, key(all[limit-1]), scope)
}

func (h *Handler) listIdentities(response *rest.Response, r *http.Request, q *rest.Query) error {
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	rows, cursor := page(response, r, q, "identities", h.Machine.Identities(), func(x *model.Identity) string { return x.Name })
	if err := q.Err(); err != nil {
		return err
	}
	return response.WriteJSON(http.StatusOK, &api.IdentityList{Identities: append([]*job.Identity{}, model.ToPublicSlice(rows)...), NextCursor: cursor})
}

func (h *Handler) getIdentity(response *rest.Response, r *http.Request, q *rest.Query, name string) error {
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	return h.writeIdentity(response, http.StatusOK, name)
}

func (h *Handler) writeIdentity(response *rest.Response, status int, name string) error {
	row := h.Machine.Identity(name)
	if row == nil {
		return fsm.ErrNoIdentity(name)
	}
	return response.WriteJSON(status, row.Public())
}

func descriptionField(to *string) rest.Field {
	return rest.FuncField("description", func(d *rest.Decoder, p rest.FieldPath, value []byte) {
		if *to = d.String(p, value); len(*to) > job.MaxDescriptionBytes {
			d.AddErrorf("invalid_value", p, "is %d bytes long; the limit is %d", len(*to), job.MaxDescriptionBytes)
		}
	})
}

// patternsField decodes a list that narrows a role. It rejects an empty list, so that a client whose
// computed list happens to be empty does not grant the whole namespace by accident.
func patternsField(name string, to *[]string) rest.Field {
	return rest.FuncField(name, func(d *rest.Decoder, p rest.FieldPath, value []byte) {
		if *to = d.Strings(p, value, access.MaxPatternsPerBinding); len(*to) == 0 && value[0] == '[' {
			d.AddErrorf("invalid_value", p, "is empty; list at least one name, or omit the field")
		}
	})
}

func decodeBinding(d *rest.Decoder, p rest.FieldPath, raw []byte) (b model.RoleBinding) {
	before := len(d.FieldErrors)
	d.Object(p, raw, rest.Fields{
		rest.StringField("role", &b.Role), rest.StringField("namespace", &b.Namespace),
		patternsField("queues", &b.Queues), patternsField("types", &b.Types), patternsField("workflows", &b.Workflows),
		patternsField("secrets", &b.Secrets),
	})
	if len(d.FieldErrors) == before {
		for _, e := range rest.PrefixFieldErrorPointers(p, access.ValidateBinding(&b)) {
			d.AddError("invalid_value", e)
		}
	}
	return b
}

func (h *Handler) putIdentity(response *rest.Response, r *http.Request, _ *rest.Query, name string) (err error) {
	c := &command.SetIdentity{Name: name}
	if c.Precondition, err = rest.ReadPrecondition(r); err != nil {
		return err
	}
	err = response.DecodeBody(r, rest.MaxSmallBodyBytes, false, append(rest.Fields{
		descriptionField(&c.Description),
		rest.ArrayField("roles", "roles", access.MaxBindings, func(d *rest.Decoder, p rest.FieldPath, raw []byte) {
			c.Roles = append(c.Roles, decodeBinding(d, p, raw))
		}),
	}, rest.ReadOnlyFields("name", "groups", "revision", "created_at", "created_by")...))
	if err != nil {
		return err
	}
	// Single sign-on and enrollment create identities with reserved names. An administrator may change
	// those identities, but not create them.
	if problem := access.ValidateName(name); problem != "" {
		if h.Machine.Identity(name) == nil {
			return rest.BadRequest("invalid_name", "%q is not a valid identity name: it %s", textutil.Excerpt(rest.AuditText(name)), problem)
		}
		c.Precondition.MustExist = true
	}
	res, err := h.Backend.ProposeCommand(response, r, c)
	switch {
	case rest.IsRevisionConflict(err):
		cause := *res.Err
		cause.Code = "precondition_failed"
		return &rest.HTTPError{Cause: &cause, StatusOverride: http.StatusPreconditionFailed}
	case err != nil:
		return err
	case res.Existing:
		return h.writeIdentity(response, http.StatusOK, name)
	}
	return h.writeIdentity(response, http.StatusCreated, name)
}

func (h *Handler) deleteIdentity(response *rest.Response, r *http.Request, _ *rest.Query, name string) error {
	return h.Backend.ProposeAndWriteNoContent(response, r, &command.DeleteIdentity{Name: name})
}

package limitapi

import (
	"context"
	"errors"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/textutil"
)

// Scheduler is the part of the scheduler that this package uses.
type Scheduler interface {
	// KeyUsage returns the usage of the keys that start with prefix. The limit argument is the
	// maximum number of entries to return. The second result is the total number of matching keys,
	// including any that were left out.
	KeyUsage(ctx context.Context, namespace, prefix string, limit int) (uses []api.KeyUsage, all int, err error)
}

// Handler serves /v1/limits.
type Handler struct {
	Backend   *backend.Backend
	Machine   *fsm.Machine
	Scheduler Scheduler
}

// Resource returns the routes and documentation for limits.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "limits", Doc: "Manage concurrency limits, rate limits and fair-queue weights for jobs that share a key.",
		Routes: slices.Concat(h.limitRoutes(), h.limitPauseRoutes()),
	}
}

func limitIfMatchParam() rest.Param {
	return rest.Param{Name: "If-Match", In: "header", Kind: "string", Doc: "Apply the request only if the limit has this revision, taken from the ETag of an earlier response. Otherwise the response is 412.", Example: `"1234"`}
}

func (h *Handler) limitRoutes() []rest.Route {
	okResponses := []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The limit. The ETag starts with its revision.", JSONBodyType: reflect.TypeFor[api.Limit]()}}
	return []rest.Route{
		{
			Method: http.MethodGet, Path: "/v1/limits", OperationID: "listLimits", Tag: "limits", Permission: access.View,
			Summary:     "List limits",
			Description: "Returns every key that has a declared limit or is paused. Also returns the undeclared keys that have the most waiting jobs.",
			Params: append([]rest.Param{
				{Name: "prefix", Kind: "string", Doc: "Only keys that start with this prefix.", Example: "tenant:"},
				{Name: "max_keys", Kind: "integer", DefaultValue: 100, Doc: "The maximum number of undeclared keys to return, from 0 to 1000."},
			}, backend.ConsistencyParams()...),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The limits, sorted by key.", JSONBodyType: reflect.TypeFor[api.LimitList]()}},
			CurlExample:      `"$ORRERY/v1/limits?prefix=tenant:"`,
			Handle:           h.listLimits,
		},
		{
			Method: http.MethodGet, Path: "/v1/limits/{key}", OperationID: "getLimit", Tag: "limits", Permission: access.View,
			Summary:          "Get a limit and its usage",
			Params:           append(backend.ConsistencyParams(), rest.IfNoneMatchParam()),
			SuccessResponses: append(slices.Clone(okResponses), rest.NotModifiedResponse()), ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `$ORRERY/v1/limits/tenant:acme`,
			Handle:      rest.WithPathParam(pathLimitKey, h.getLimit),
		},
		{
			Method: http.MethodPut, Path: "/v1/limits/{key}", OperationID: "putLimit", Tag: "limits", Permission: access.Operate,
			Summary: "Create or replace a limit",
			Description: "A declared limit overrides the limits set on jobs. It takes effect immediately, including for jobs that are already waiting. " +
				"A key that ends with * is a pattern, which applies the limit separately to each key with that prefix.",
			Params:           []rest.Param{limitIfMatchParam(), rest.RequestIDParam()},
			RequestBodyType:  reflect.TypeFor[api.LimitRequest](),
			SuccessResponses: append([]rest.ResponseSpec{{Status: http.StatusCreated, Doc: "The limit was created.", JSONBodyType: reflect.TypeFor[api.Limit]()}}, okResponses...),
			ErrorStatuses:    []int{http.StatusPreconditionFailed, http.StatusUnprocessableEntity, http.StatusUnsupportedMediaType},
			CurlExample:      `-X PUT $ORRERY/v1/limits/tenant:acme --json '{"concurrency":10,"rate":{"n":100,"per":"1m"}}'`,
			Handle:           rest.WithPathParam(pathLimitKey, h.putLimit),
		},
		{
			Method: http.MethodPatch, Path: "/v1/limits/{key}", OperationID: "patchLimit", Tag: "limits", Permission: access.Operate,
			Summary: "Update a limit",
			Description: "Omitted fields are unchanged. Set a field to null to remove it, so that the value set on the jobs applies again. " +
				"If no limit is declared for the key, the request creates one.",
			Params:          []rest.Param{limitIfMatchParam(), rest.RequestIDParam()},
			RequestBodyType: reflect.TypeFor[limitPatchSchema](), RequestMediaTypes: []string{rest.MediaMergePatch, rest.MediaJSON},
			SuccessResponses: append([]rest.ResponseSpec{{Status: http.StatusCreated, Doc: "The limit was created.", JSONBodyType: reflect.TypeFor[api.Limit]()}}, okResponses...),
			ErrorStatuses:    []int{http.StatusConflict, http.StatusPreconditionFailed, http.StatusUnprocessableEntity, http.StatusUnsupportedMediaType},
			CurlExample:      `-X PATCH $ORRERY/v1/limits/tenant:acme --json '{"weight":3}'`,
			Handle:           h.patchLimit,
		},
		{
			Method: http.MethodDelete, Path: "/v1/limits/{key}", OperationID: "deleteLimit", Tag: "limits", Permission: access.Operate,
			Summary:          "Delete a limit",
			Description:      "The limits set on individual jobs apply again. A pause remains in effect.",
			Params:           []rest.Param{limitIfMatchParam(), rest.RequestIDParam()},
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The limit was deleted."}}, ErrorStatuses: []int{http.StatusNotFound, http.StatusPreconditionFailed},
			CurlExample: `-X DELETE $ORRERY/v1/limits/tenant:acme`,
			Handle:      rest.WithPathParam(pathLimitKey, h.deleteLimit),
		},
	}
}

func (h *Handler) listLimits(response *rest.Response, r *http.Request, q *rest.Query) error {
	prefix, _ := q.String("prefix")
	maxKeys := int(q.Integer("max_keys", 100, 0, 1000))
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	list := api.LimitList{Limits: []api.Limit{}}
	uses, all, err := h.Scheduler.KeyUsage(r.Context(), response.Namespace, prefix, maxKeys)
	if err != nil && !errors.Is(err, job.ErrNotLeader) {
		return err // if there is no leader (ErrNotLeader), continue and list the limits without their usage
	}
	list.OmittedKeyCount = all - len(uses)
	var declared []*model.Limit
	size := 0
	for _, l := range h.Machine.Limits() {
		if l.Namespace == response.Namespace && strings.HasPrefix(l.Key, prefix) {
			declared, size = append(declared, l), size+l.Msgsize()+rest.EstimateJSONStringSize(l.Description)-len(l.Description)
		}
	}
	if err := response.ReserveEncodingMemory(r, size); err != nil {
		return err
	}
	for _, l := range declared {
		view := api.Limit{Limit: *l.Public(), Declared: l.Declared()}
		if i := slices.IndexFunc(uses, func(u api.KeyUsage) bool { return u.Key == l.Key }); i >= 0 {
			view.Usage = new(uses[i])
			uses = slices.Delete(uses, i, i+1)
		}
		list.Limits = append(list.Limits, view)
	}
	for _, u := range uses {
		list.Limits = append(list.Limits, api.Limit{Limit: job.Limit{Namespace: response.Namespace, Key: u.Key}, Usage: &u})
	}
	slices.SortFunc(list.Limits, func(a, b api.Limit) int { return strings.Compare(a.Key, b.Key) })
	return response.WriteJSON(http.StatusOK, &list)
}

// pathLimitKey returns the key or key pattern in the URL path.
func pathLimitKey(r *http.Request) (string, error) {
	key := r.PathValue("key")
	if key == "system" {
		return "", rest.BadRequest("invalid_name", "the key \"system\" is reserved, because /v1/limits/system lists the fixed system limits; use another key")
	}
	if fieldErrs := model.ValidateLimit(&model.Limit{Key: key}); len(fieldErrs) > 0 {
		return "", rest.BadRequest("invalid_name", "%q is not a valid limit key: it %s", textutil.Excerpt(key), fieldErrs[0].Detail)
	}
	return key, nil
}

func (h *Handler) getLimit(response *rest.Response, r *http.Request, q *rest.Query, key string) error {
	if err := h.Backend.EnsureReadConsistency(r.Context(), response, q); err != nil {
		return err
	}
	return h.writeLimit(r.Context(), response, http.StatusOK, key)
}

func (h *Handler) writeLimit(ctx context.Context, r *rest.Response, status int, key string) error {
	view, err := h.limitView(ctx, r, key)
	if err != nil {
		return err
	}
	if !view.Declared && view.Paused == nil && view.Usage == nil {
		return fsm.ErrNoLimit(key)
	}
	r.SetETagRevision(view.Rev)
	return r.WriteJSON(status, view)
}

// limitView returns the declared limit and the current usage of a key. An unknown key is not an
// error: its view simply has no limit and no usage.
func (h *Handler) limitView(ctx context.Context, r *rest.Response, key string) (*api.Limit, error) {
	view := &api.Limit{Limit: job.Limit{Namespace: r.Namespace, Key: key}}
	if l, ok := h.Machine.Limit(model.KeyOf(r.Namespace, key)); ok {
		view.Limit, view.Declared = *l.Public(), l.Declared()
	}
	uses, _, err := h.Scheduler.KeyUsage(ctx, r.Namespace, key, 1000)
	if err != nil && !errors.Is(err, job.ErrNotLeader) {
		return nil, err
	}
	if i := slices.IndexFunc(uses, func(u api.KeyUsage) bool { return u.Key == key }); i >= 0 {
		view.Usage = &uses[i]
	}
	return view, nil
}

// parseLimitIfMatch returns the revision in the If-Match header, or zero if any revision is
// acceptable.
func parseLimitIfMatch(r *http.Request) (uint64, error) {
	match := r.Header.Values("If-Match")
	if len(match) == 0 || len(match) == 1 && strings.TrimSpace(match[0]) == "*" {
		return 0, nil
	}
	rev, ok := rest.ParseETag(strings.TrimSpace(match[0]))
	if !ok || len(match) > 1 || rev == 0 {
		return 0, rest.InvalidHeader("If-Match", `must be * or a single ETag, such as "1234" (including the quotes)`)
	}
	return rev, nil
}

func (h *Handler) putLimit(response *rest.Response, r *http.Request, _ *rest.Query, key string) error {
	rev, err := parseLimitIfMatch(r)
	if err != nil {
		return err
	}
	c := &command.SetLimit{Limit: model.Limit{Key: key}, ExpectedRev: rev}
	err = response.DecodeBody(r, rest.MaxSmallBodyBytes, false, limitFields(&c.Limit))
	if err != nil {
		return err
	}
	if err := validateLimit(&c.Limit); err != nil {
		return err
	}
	res, err := h.Backend.ProposeCommand(response, r, c)
	if err != nil {
		return preconditionError(err, c.ExpectedRev)
	}
	return h.writeSavedLimit(r.Context(), response, key, &res)
}

// limitFields returns the rest.Fields that decode a request body into l.
func limitFields(l *model.Limit) rest.Fields {
	return rest.Fields{
		rest.StringField("description", &l.Description),
		rest.IntField("concurrency", &l.Concurrency, 1, job.MaxLimitUnits),
		rest.FuncField("rate", func(d *rest.Decoder, p rest.FieldPath, value []byte) {
			l.Rate = new(job.RateLimit)
			d.Object(p, value, submission.RateLimitFields(l.Rate))
		}),
		rest.IntField("weight", &l.Weight, 1, job.MaxFairnessWeight),
	}
}

func validateLimit(l *model.Limit) error {
	if fieldErrs := model.ValidateLimit(l); len(fieldErrs) > 0 {
		return rest.InvalidFields("invalid_value", fieldErrs)
	}
	return nil
}

// writeSavedLimit responds with the limit that a SetLimit command has created or replaced.
func (h *Handler) writeSavedLimit(ctx context.Context, r *rest.Response, key string, res *command.Result) error {
	status := http.StatusCreated
	if res.Existing {
		status = http.StatusOK
	}
	return h.writeLimit(ctx, r, status, key)
}

func (h *Handler) deleteLimit(response *rest.Response, r *http.Request, _ *rest.Query, key string) error {
	if err := response.RequireEmptyBody(r); err != nil {
		return err
	}
	rev, err := parseLimitIfMatch(r)
	if err != nil {
		return err
	}
	c := &command.DeleteLimit{Key: key, ExpectedRev: rev}
	if _, err := h.Backend.ProposeCommand(response, r, c); err != nil {
		return preconditionError(err, c.ExpectedRev)
	}
	response.WriteHeader(http.StatusNoContent)
	return nil
}

// preconditionError converts a revision conflict to a 412 error if rev, the revision from the
// If-Match header, is not zero. It returns other errors unchanged.
func preconditionError(err error, rev uint64) error {
	if rev != 0 && rest.IsRevisionConflict(err) {
		e, _ := errors.AsType[*job.Error](err)
		return &rest.HTTPError{Cause: e, StatusOverride: http.StatusPreconditionFailed}
	}
	return err
}

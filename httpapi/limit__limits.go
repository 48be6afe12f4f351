package httpapi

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
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/scheduler"
)

// limitScheduler is the part of the scheduler that this package uses.
type limitScheduler interface {
	// KeyUses returns the usage of up to most keys with the given prefix, and the total number of such
	// keys.
	KeyUses(ctx context.Context, namespace, prefix string, most int) (uses []scheduler.KeyUse, all int, err error)
}

// limitHandler serves /v1/limits.
type limitHandler struct {
	backend   *Backend
	machine   *fsm.Machine
	scheduler limitScheduler
}

// limitResource is all of the API that is about limits.
func (h *limitHandler) limitResource() resource {
	return resource{
		tag: "limits", doc: "What jobs share that name the same key: how many run at once, how many start per time, and the turns of tenants.",
		routes: slices.Concat(h.limitRoutes(), h.limitPauseRoutes()),
		fieldDocs: fieldDocs{
			"Limit": {
				"namespace":   "Where it is; absent for the default one.",
				"key":         "A key, or a pattern that ends with * for all keys that begin so, each counted for itself.",
				"description": "What it is for.",
				"concurrency": "How many units may run at once.",
				"rate":        "How many units may start per time.",
				"weight":      "How many turns those have whose fairness key it is, where others have one.",
				"paused":      "Why nothing starts that names the key; absent while it may.",
				"revision":    "Grows with each change; the ETag begins with it.",
				"updated_at":  "When it was declared or changed last; absent when nothing is declared.",
				"updated_by":  "The name of the token with which that was done.",
			},
			"RateLimit": {
				"n":     "How many units may start every per.",
				"per":   "The time for n.",
				"burst": "How many may start at once after a pause; by default they are spread evenly.",
			},
			"Concurrency": {
				"key":       "What those share that count together.",
				"key_from":  keyFromDoc,
				"limit":     "How many units may run at once; without it, what is declared for the key.",
				"units":     "How much of it the job takes; 1 by default.",
				"when_full": "What becomes of the job when its turn comes while the limit is full; queue by default.",
			},
			"Rate": {
				"key":       "What those share that count together.",
				"key_from":  keyFromDoc,
				"n":         "How many units may start every per; without it, what is declared for the key.",
				"per":       "The time for n.",
				"burst":     "How many may start at once after a pause; by default they are spread evenly.",
				"units":     "How much of it the job takes; 1 by default.",
				"when_full": "queue, the default, or drop.",
			},
			"KeyUse": {
				"key":         "The key.",
				"concurrency": "How many units may run at once: what is declared, else what the newest jobs say.",
				"rate":        "How many units may start per time, likewise.",
				"running":     "Units that count against its concurrency.",
				"waiting":     "Jobs that wait because one of its limits is full.",
				"more":        "There are others that wait, which nobody has counted.",
				"starts_in":   "When the next job may start, by its rate.",
				"turns":       "How it stands as a tenant, by queue.",
			},
			"TenantUse": {
				"queue":  "Where it takes turns.",
				"weight": "How many turns it has where others have one.",
				"jobs":   "How many of its jobs agents have.",
			},
		},
	}
}

func limitIfMatchParam() param {
	return param{name: "If-Match", in: "header", kind: "string", doc: "Only when the limit has this revision, as in the ETag of an answer.", example: `"1234"`}
}

func (h *limitHandler) limitRoutes() []route {
	one := []responseSpec{{status: http.StatusOK, doc: "The limit as it is now. ETag begins with the revision.", body: reflect.TypeFor[api.Limit]()}}
	return []route{
		{
			method: http.MethodGet, path: "/v1/limits", operationID: "listLimits", tag: "limits", permission: access.View,
			summary: "List limits, and the keys that jobs name",
			doc:     "All that are declared or paused, and of the other keys in use those for which most jobs wait.",
			params: append([]param{
				{name: "prefix", kind: "string", doc: "Only keys that begin with it.", example: "tenant:"},
				{name: "keys", kind: "integer", defaultValue: 100, doc: "How many keys that are not declared at most, 0 to 1000."},
			}, consistencyParams()...),
			responses: []responseSpec{{status: http.StatusOK, doc: "By key.", body: reflect.TypeFor[api.LimitList]()}},
			curl:      `"$ORRERY/v1/limits?prefix=tenant:"`,
			handle:    h.listLimits,
		},
		{
			method: http.MethodGet, path: "/v1/limits/{key}", operationID: "getLimit", tag: "limits", permission: access.View,
			summary:   "See a limit, and what is going on with its key",
			params:    append(consistencyParams(), ifNoneMatchParam()),
			responses: append(slices.Clone(one), notModifiedResponse()), errorStatuses: []int{http.StatusNotFound},
			curl:   `$ORRERY/v1/limits/tenant:acme`,
			handle: h.getLimit,
		},
		{
			method: http.MethodPut, path: "/v1/limits/{key}", operationID: "putLimit", tag: "limits", permission: access.Operate,
			summary:       "Declare a limit, or change it",
			doc:           "It wins over what jobs carry, and is in force at once, for those that wait already too. A key that ends with * is a pattern: each key that begins so has the limit for itself.",
			params:        []param{limitIfMatchParam(), requestIDParam()},
			body:          reflect.TypeFor[api.LimitRequest](),
			responses:     append([]responseSpec{{status: http.StatusCreated, doc: "It was declared.", body: reflect.TypeFor[api.Limit]()}}, one...),
			errorStatuses: []int{http.StatusPreconditionFailed, http.StatusUnprocessableEntity, http.StatusUnsupportedMediaType},
			curl:          `-X PUT $ORRERY/v1/limits/tenant:acme --json '{"concurrency":10,"rate":{"n":100,"per":"1m"}}'`,
			handle:        h.putLimit,
		},
		{
			method: http.MethodPatch, path: "/v1/limits/{key}", operationID: "patchLimit", tag: "limits", permission: access.Operate,
			summary: "Change parts of a limit",
			doc:     "What is named is declared, null leaves it to the jobs again, and the rest stays. A limit that is not declared yet begins with what is named.",
			params:  []param{limitIfMatchParam(), requestIDParam()},
			body:    reflect.TypeFor[limitPatchSchema](), bodyTypes: []string{mediaMergePatch, mediaJSON},
			responses:     append([]responseSpec{{status: http.StatusCreated, doc: "It was declared.", body: reflect.TypeFor[api.Limit]()}}, one...),
			errorStatuses: []int{http.StatusConflict, http.StatusPreconditionFailed, http.StatusUnprocessableEntity, http.StatusUnsupportedMediaType},
			curl:          `-X PATCH $ORRERY/v1/limits/tenant:acme --json '{"weight":3}'`,
			handle:        h.patchLimit,
		},
		{
			method: http.MethodDelete, path: "/v1/limits/{key}", operationID: "deleteLimit", tag: "limits", permission: access.Operate,
			summary:   "Take back a declared limit",
			doc:       "What jobs carry themselves counts again. A pause stays.",
			params:    []param{limitIfMatchParam(), requestIDParam()},
			responses: []responseSpec{{status: http.StatusNoContent, doc: "It is gone."}}, errorStatuses: []int{http.StatusNotFound, http.StatusPreconditionFailed},
			curl:   `-X DELETE $ORRERY/v1/limits/tenant:acme`,
			handle: h.deleteLimit,
		},
	}
}

func (h *limitHandler) listLimits(w *response, r *http.Request, q *query) error {
	prefix, _ := q.string("prefix")
	most := int(q.integer("keys", 100, 0, 1000))
	if err := h.backend.prepareRead(w, r, q); err != nil {
		return err
	}
	list := api.LimitList{Limits: []api.Limit{}}
	uses, all, err := h.scheduler.KeyUses(r.Context(), w.namespace, prefix, most)
	if err != nil && !errors.Is(err, job.ErrNotLeader) {
		return err // without a leader nothing runs or waits for a limit
	}
	list.More = all - len(uses)
	var declared []*job.Limit
	size := 0
	for _, l := range h.machine.Limits() {
		if l.Namespace == w.namespace && strings.HasPrefix(l.Key, prefix) {
			declared, size = append(declared, l), size+l.Msgsize()+jsonStringSize(l.Description)-len(l.Description)
		}
	}
	if err := w.reserveResponse(r, size); err != nil {
		return err
	}
	for _, l := range declared {
		view := api.Limit{Limit: *l, Declared: l.Declared()}
		if i := slices.IndexFunc(uses, func(u scheduler.KeyUse) bool { return u.Key == l.Key }); i >= 0 {
			view.Use = new(uses[i])
			uses = slices.Delete(uses, i, i+1)
		}
		list.Limits = append(list.Limits, view)
	}
	for _, u := range uses {
		list.Limits = append(list.Limits, api.Limit{Limit: job.Limit{Namespace: w.namespace, Key: u.Key}, Use: &u})
	}
	slices.SortFunc(list.Limits, func(a, b api.Limit) int { return strings.Compare(a.Key, b.Key) })
	return w.writeJSON(http.StatusOK, &list)
}

// pathLimitKey reads a key or a pattern from the path.
func pathLimitKey(r *http.Request) (string, error) {
	key := r.PathValue("key")
	if key == "system" {
		return "", errInvalid("invalid_name", "system is no key of a limit here: /v1/limits/system has the limits that nobody can change")
	}
	if faults := (&job.Limit{Key: key}).Validate(); len(faults) > 0 {
		return "", errInvalid("invalid_name", "%q is not the key of a limit: it %s", textutil.Excerpt(key), faults[0].Detail)
	}
	return key, nil
}

func (h *limitHandler) getLimit(w *response, r *http.Request, q *query) error {
	key, err := pathLimitKey(r)
	if err != nil {
		return err
	}
	if err := h.backend.ensureFresh(r.Context(), w, q); err != nil {
		return err
	}
	return h.writeLimit(r.Context(), w, http.StatusOK, key)
}

func (h *limitHandler) writeLimit(ctx context.Context, w *response, status int, key string) error {
	view, err := h.limitView(ctx, w, key)
	if err != nil {
		return err
	}
	if !view.Declared && view.Paused == nil && view.Use == nil {
		return fsm.ErrNoLimit(key)
	}
	w.setRevision(view.Rev)
	return w.writeJSON(status, view)
}

// limitView is what there is to say of a key, were it nothing.
func (h *limitHandler) limitView(ctx context.Context, w *response, key string) (*api.Limit, error) {
	view := &api.Limit{Limit: job.Limit{Namespace: w.namespace, Key: key}}
	if l, ok := h.machine.Limit(job.KeyOf(w.namespace, key)); ok {
		view.Limit, view.Declared = *l, l.Declared()
	}
	uses, _, err := h.scheduler.KeyUses(ctx, w.namespace, key, 1000)
	if err != nil && !errors.Is(err, job.ErrNotLeader) {
		return nil, err
	}
	if i := slices.IndexFunc(uses, func(u scheduler.KeyUse) bool { return u.Key == key }); i >= 0 {
		view.Use = &uses[i]
	}
	return view, nil
}

// limitIfMatch reads If-Match; zero means any revision.
func limitIfMatch(r *http.Request) (uint64, error) {
	match := r.Header.Values("If-Match")
	if len(match) == 0 || len(match) == 1 && strings.TrimSpace(match[0]) == "*" {
		return 0, nil
	}
	rev, ok := parseETag(strings.TrimSpace(match[0]))
	if !ok || len(match) > 1 || rev == 0 {
		return 0, errInvalidHeader("If-Match", `must be * or one revision as in an ETag, such as "1234" with its quotes`)
	}
	return rev, nil
}

func (h *limitHandler) putLimit(w *response, r *http.Request, _ *query) error {
	key, err := pathLimitKey(r)
	if err != nil {
		return err
	}
	c := &command.SetLimit{Limit: job.Limit{Key: key}}
	if c.Rev, err = limitIfMatch(r); err != nil {
		return err
	}
	err = w.decodeBody(r, maxSmallBody, false, limitFields, func(d *decoder, p fieldPath, name string, value []byte) {
		decodeLimitField(d, p, name, value, &c.Limit)
	})
	if err != nil {
		return err
	}
	return h.setLimit(w, r, c, c.Rev)
}

// limitFields are the names of what is declared.
var limitFields = []string{"description", "concurrency", "rate", "weight"}

func decodeLimitField(d *decoder, p fieldPath, name string, value []byte, l *job.Limit) {
	switch name {
	case "description":
		l.Description = d.string(p, value)
	case "concurrency":
		l.Concurrency = int(d.integer(p, value, 1, job.MaxUnits))
	case "rate":
		l.Rate = new(decodePace(d, p, value))
	case "weight":
		l.Weight = int(d.integer(p, value, 1, job.MaxWeight))
	}
}

// setLimit records what is declared, and answers with it. rev is the revision that the
// request asked for, 0 for any.
func (h *limitHandler) setLimit(w *response, r *http.Request, c *command.SetLimit, rev uint64) error {
	if faults := c.Limit.Validate(); len(faults) > 0 {
		return errInvalidFields("invalid_value", faults)
	}
	res, err := h.proposeLimit(r, w, c, rev)
	if err != nil {
		return err
	}
	status := http.StatusCreated
	if res.Existing {
		status = http.StatusOK
	}
	return h.writeLimit(r.Context(), w, status, c.Limit.Key)
}

func (h *limitHandler) deleteLimit(w *response, r *http.Request, _ *query) error {
	key, err := pathLimitKey(r)
	if err != nil {
		return err
	}
	if err := w.requireEmptyBody(r); err != nil {
		return err
	}
	c := &command.DeleteLimit{Key: key}
	if c.Rev, err = limitIfMatch(r); err != nil {
		return err
	}
	if _, err := h.proposeLimit(r, w, c, c.Rev); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// proposeLimit records a change; a revision that was asked for and isn't there is a
// precondition that failed.
func (h *limitHandler) proposeLimit(r *http.Request, w *response, c command.Command, rev uint64) (command.Result, error) {
	res, err := h.backend.proposeCommand(w, r, c)
	if rev != 0 && isRevisionConflict(err) {
		e, _ := errors.AsType[*job.Error](err)
		return res, &httpError{cause: e, status: http.StatusPreconditionFailed}
	}
	return res, err
}

package limitapi

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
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
	*backend.Backend
	Scheduler Scheduler
}

// Resource returns the routes and documentation for limits.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag:    "limits",
		Doc:    "Manage concurrency limits, rate limits and fair-queue weights for jobs that share a key.",
		Routes: slices.Concat(h.limitRoutes(), h.limitPauseRoutes()),
	}
}

func (h *Handler) limitRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "GET /v1/limits",
			OperationID: "listLimits",
			Permission:  access.View,
			Summary:     "List limits",
			Description: "Returns every key that has a declared limit or is paused. Also returns the undeclared keys that have the most waiting jobs.",
			Params: []rest.Param{
				{Name: "prefix", Doc: "Only keys that start with this prefix.", Example: "tenant:"},
				{
					Name:         "max_keys",
					Kind:         "integer",
					DefaultValue: 100,
					Doc:          "The maximum number of undeclared keys to return, from 0 to 1000.",
				},
			},
			Returns:     "The limits, sorted by key.",
			CurlExample: `"$ORRERY/v1/limits?prefix=tenant:"`,
			Handler:     rest.Out(h.listLimits),
		},
		{
			Pattern:     "GET /v1/limits/{key}",
			OperationID: "getLimit",
			Permission:  access.View,
			Summary:     "Get a limit and its usage",
			Cacheable:   true,
			Returns:     "The limit. The ETag starts with its revision.",
			CurlExample: `$ORRERY/v1/limits/tenant:acme`,
			Handler:     rest.Out(h.getLimit),
		},
		{
			Pattern:     "PUT /v1/limits/{key}",
			OperationID: "putLimit",
			Permission:  access.Operate,
			Summary:     "Create or replace a limit",
			Description: "A declared limit overrides the limits set on jobs. It takes effect immediately, including for jobs that are already waiting. " +
				"A key that ends with * is a pattern, which applies the limit separately to each key with that prefix. " +
				"The key queue:NAME applies to all jobs of a queue. Only patterns that start with queue: match queues.",
			Revision:    h.revision,
			Returns:     "The limit. The ETag starts with its revision.",
			Created:     "The limit was created.",
			CurlExample: `-X PUT $ORRERY/v1/limits/tenant:acme --json '{"concurrency":10,"rate":{"n":100,"per":"1m"}}'`,
			Handler:     backend.Put(h.Backend, h.getLimit, h.putLimit),
		},
		{
			Pattern:     "PATCH /v1/limits/{key}",
			OperationID: "patchLimit",
			Permission:  access.Operate,
			Summary:     "Update a limit",
			Description: "Omitted fields are unchanged. Set a field to null to remove it, so that the value set on the jobs applies again. " +
				"If no limit is declared for the key, the request creates one, which starts with the values of the pattern that matches the key.",
			Revision:    h.revision,
			Returns:     "The limit. The ETag starts with its revision.",
			Created:     "The limit was created.",
			CurlExample: `-X PATCH $ORRERY/v1/limits/tenant:acme --json '{"weight":3}'`,
			MergePatch:  true,
			Handler:     rest.InOut(h.patchLimit),
		},
		{
			Pattern:     "DELETE /v1/limits/{key}",
			OperationID: "deleteLimit",
			Permission:  access.Operate,
			Summary:     "Delete a limit",
			Description: "The limits set on individual jobs apply again. A pause remains in effect.",
			Revision:    h.revision,
			Returns:     "The limit was deleted.",
			CurlExample: `-X DELETE $ORRERY/v1/limits/tenant:acme`,
			Handler:     rest.Do(h.deleteLimit),
		},
	}
}

func (h *Handler) listLimits(x *rest.Exchange) (*api.LimitList, error) {
	prefix, _ := x.Query.String("prefix")
	maxKeys := int(x.Query.Integer("max_keys", 100, 0, 1000))

	list := api.LimitList{Limits: []api.Limit{}}
	usages, keyCount, err := h.Scheduler.KeyUsage(x.Context(), x.Namespace, prefix, maxKeys)
	if err != nil && !errors.Is(err, job.ErrNotLeader) { // without a leader, list the limits without their usage
		return nil, err
	}
	list.OmittedKeyCount = keyCount - len(usages)

	var declared []*model.Limit
	size := 0
	for _, limit := range h.Machine.Limits() {
		if limit.Namespace == x.Namespace && strings.HasPrefix(limit.Key, prefix) {
			declared = append(declared, limit)
			// Count the description at its size in JSON, where escapes can make it longer than Msgsize assumes.
			size += limit.Msgsize() + rest.EstimateJSONStringSize(limit.Description) - len(limit.Description)
		}
	}
	if err := x.ReserveEncodingMemory(size); err != nil {
		return nil, err
	}

	// Each declared limit takes its entry out of usages, so the entries that remain belong to undeclared keys.
	for _, limit := range declared {
		view := api.Limit{Limit: *limit.Public(), Declared: limit.Declared()}
		if i := slices.IndexFunc(usages, func(usage api.KeyUsage) bool { return usage.Key == limit.Key }); i >= 0 {
			view.Usage = new(usages[i])
			usages = slices.Delete(usages, i, i+1)
		}
		list.Limits = append(list.Limits, view)
	}
	for _, usage := range usages {
		list.Limits = append(list.Limits, api.Limit{Limit: job.Limit{Namespace: x.Namespace, Key: usage.Key}, Usage: &usage})
	}
	slices.SortFunc(list.Limits, func(a, b api.Limit) int { return strings.Compare(a.Key, b.Key) })
	return &list, nil
}

func (h *Handler) getLimit(x *rest.Exchange) (*api.Limit, error) {
	view, err := h.limitView(x)
	if err != nil {
		return nil, err
	}
	if !view.Declared && view.Paused == nil && view.Usage == nil {
		return nil, fsm.ErrNoLimit(x.Name)
	}
	return view, nil
}

// limitView returns the declared limit and the current usage of a key. An unknown key is not an
// error: its view simply has no limit and no usage.
func (h *Handler) limitView(x *rest.Exchange) (*api.Limit, error) {
	view := &api.Limit{Limit: job.Limit{Namespace: x.Namespace, Key: x.Name}}
	if l, ok := h.Machine.Limit(x.Key()); ok {
		view.Limit = *l.Public()
		view.Declared = l.Declared()
	}

	// KeyUsage matches by prefix, so the result can include longer keys as well.
	usages, _, err := h.Scheduler.KeyUsage(x.Context(), x.Namespace, x.Name, 1000)
	if err != nil && !errors.Is(err, job.ErrNotLeader) {
		return nil, err
	}
	if i := slices.IndexFunc(usages, func(u api.KeyUsage) bool { return u.Key == x.Name }); i >= 0 {
		view.Usage = &usages[i]
	}

	x.SetETagRevision(view.Rev)
	return view, nil
}

func (h *Handler) putLimit(x *rest.Exchange, body rest.Body[api.LimitRequest]) (*api.Limit, error) {
	cmd, err := decodeLimit(x.Name, x.Precondition, body.RawJSON)
	if err != nil {
		return nil, err
	}
	return backend.Change(h.Backend, x, cmd, h.getLimit)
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

func (h *Handler) deleteLimit(x *rest.Exchange) error {
	return h.Commit(x, &command.DeleteLimit{Key: x.Name, ExpectedRev: x.Precondition.ExpectedRev}, nil)
}

// revision implements rest.Route.Revision.
func (h *Handler) revision(x *rest.Exchange) uint64 {
	if row, ok := h.Machine.Limit(x.Key()); ok {
		return row.Rev
	}
	return 0
}

// decodeLimit returns the command that saves a definition.
func decodeLimit(key string, precondition command.Precondition, body rest.RawJSON) (command.Command, error) {
	cmd := &command.SetLimit{Limit: model.Limit{Key: key}, Precondition: precondition}
	if err := body.Decode(limitFields(&cmd.Limit)); err != nil {
		return nil, err
	}
	if errs := model.ValidateLimit(&cmd.Limit); len(errs) > 0 {
		return nil, rest.InvalidFields("invalid_value", errs)
	}
	return cmd, nil
}

package auditapi

import (
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// Handler serves /v1/audit.
type Handler struct {
	*backend.Backend
}

// exportChunkEntries is the number of entries that an export holds in memory.
const exportChunkEntries = 100

var (
	results    = []string{job.AuditOK, job.AuditFailed, job.AuditDenied, job.AuditStarted, job.AuditUnknown}
	categories = []string{job.AuditAdmin, job.AuditChange, job.AuditExecution, job.AuditDenial}
)

// Resource returns the route and documentation for the audit log.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag:         "audit",
		Clusterwide: true,
		Doc:         "Find out who changed something, ran a command or was denied access.",
		Routes: []rest.Route{{
			Pattern:     "GET /v1/audit",
			OperationID: "listAuditEntries",
			Permission:  access.Authenticated,
			Summary:     "List or export audit entries",
			Description: "Returns the newest entries first. You need the admin permission in the namespace that you name, or in all namespaces (*) " +
				"if you name none. To export all matching entries, send Accept: application/x-ndjson.",
			Params: []rest.Param{
				{Name: "namespace", Doc: "Return only this namespace's entries. If omitted, entries for all namespaces and for cluster-wide actions are returned."},
				{Name: job.NamespaceHeader, In: "header", Doc: "The default for the namespace query parameter. To override it with all namespaces, use namespace=*."},
				{Name: "identity", Doc: "Only entries that have this name in identity or requested_by."},
				{Name: "action", Doc: "Only entries with this action.", Example: "deleteQueue"},
				{Name: "result", Doc: "Only entries with this result.", Enum: results},
				{Name: "category", Doc: "Only entries in this category.", Enum: categories},
				{Name: "target", Doc: "Only entries whose target starts with this path.", Example: "/v1/queues/"},
				{Name: "since", Kind: "moment", Doc: "Only entries at or after this time."},
				{Name: "until", Kind: "moment", Doc: "Only entries before this time."},
			},
			Paged: true,
			SuccessResponses: []rest.ResponseSpec{{
				Status:          http.StatusOK,
				Doc:             "A page of entries.",
				JSONBodyType:    reflect.TypeFor[api.AuditList](),
				DocsByMediaType: map[string]string{rest.MediaNDJSON: "All matching entries, one per line. The limit parameter does not apply."},
			}},
			CurlExample: `"$ORRERY/v1/audit?result=denied&since=24h"`,
			Handler:     rest.Raw(h.listEntries),
		}},
	}
}

// parseFilter returns the request's filter, if the client may read the entries that it selects.
func (h *Handler) parseFilter(x *rest.Exchange) (*query.AuditFilter, error) {
	q := x.Query
	now := h.Machine.Now()
	text := func(name string) string { return q.NonEmptyString(name, job.MaxAuditTextBytes) }
	filter := &query.AuditFilter{
		Namespace:    text("namespace"),
		Identity:     text("identity"),
		Action:       text("action"),
		TargetPrefix: text("target"),
		Result:       q.Choice("result", results...),
		Category:     q.Choice("category", categories...),
		Since:        max(q.Timestamp("since", now), now.Add(-job.AuditRetention)),
		Until:        q.Timestamp("until", now),
	}

	if filter.Namespace == "" {
		filter.Namespace = x.Request.Header.Get(job.NamespaceHeader)
	}
	if filter.Namespace == "" || filter.Namespace == access.AllNamespaces {
		filter.Namespace = ""
		return filter, x.Require(access.Admin, access.Cluster())
	}

	if problem := model.ValidateNamespace(filter.Namespace); problem != "" {
		return nil, rest.InvalidName(filter.Namespace, "a namespace", problem)
	}
	if !x.Principal.Can(access.Admin, access.Cluster()) {
		createdAt, _ := h.Machine.NamespaceCreatedAt(filter.Namespace)
		filter.Since = max(filter.Since, createdAt) // hide a deleted namespace that had the same name
	}
	return filter, x.Require(access.Admin, access.Target{Namespace: filter.Namespace})
}

func (h *Handler) listEntries(x *rest.Exchange) error {
	filter, err := h.parseFilter(x)
	if err != nil {
		return err
	}
	format, err := x.Negotiate(rest.MediaJSON, rest.MediaNDJSON)
	if err != nil {
		return err
	}

	page := x.Query.ParsePage("audit/" + filter.Namespace)
	if err := h.FlushForRead(x); err != nil {
		return err
	}
	if format == rest.MediaNDJSON {
		return h.export(x, filter, page.AfterID)
	}

	rows, next, err := h.Machine.Query().AuditEntries(x.Context(), filter, page.AfterID, page.Limit)
	if err != nil {
		return err
	}
	list := api.AuditList{Entries: sliceutil.Map(rows, (*model.AuditEntry).Public), NextCursor: x.LinkNextPage(next, page.CursorScope)}
	return x.WriteJSON(http.StatusOK, &list)
}

// export streams all matching entries. It aborts the response if it cannot finish, so that a partial
// export does not look complete.
func (h *Handler) export(x *rest.Exchange, filter *query.AuditFilter, before job.ID) error {
	if err := x.CheckAbortable(); err != nil {
		return err
	}
	ctx, stop, err := x.RegisterLongRequest()
	if err != nil {
		return err
	}
	defer stop()

	x.Stream(ctx, rest.MediaNDJSON, func(stream *rest.Stream) error {
		for {
			rows, next, err := h.Machine.Query().AuditEntries(ctx, filter, before, exportChunkEntries)
			if err != nil {
				return err
			}
			for _, row := range rows {
				if err := stream.WriteEvent("", "", row); err != nil {
					return err
				}
			}
			if next == 0 {
				return nil
			}
			before = next
		}
	})
	return nil
}

package httpapi

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// unauditedRejections lists the 401 and 403 error codes that are not recorded as denials, because they
// indicate neither an invalid credential nor a missing permission. For invalid_resources, each denied
// resource already has an entry. Browsers routinely present watch tokens that have expired.
var unauditedRejections = []string{"missing_token", "cross_origin", "host_not_allowed", "invalid_resources", "invalid_watch_token"}

// auditRequest runs after a request has finished. It records denials, and administrative actions that
// propose no command, such as backups. A command's audit entry is committed with the command instead.
func (a *API) auditRequest(x *rest.Exchange) {
	status, state := x.Status, &x.Audit
	if status == http.StatusUnauthorized || status == http.StatusForbidden {
		if !slices.Contains(unauditedRejections, state.ErrorCode) {
			a.backend.RecordDenial(x.Context(), a.denialEntry(x), state.ErrorCode)
		}
		return
	}

	if state.Recorded || x.Committed {
		return
	}
	if x.Route == nil || x.Route.Method == http.MethodGet {
		return
	}
	if permission := x.Route.Permission; permission != access.Admin && permission != access.Backup {
		return
	}

	entry := x.NewAuditEntry()
	switch {
	case status >= http.StatusOK && status < http.StatusBadRequest:
		entry.Result = job.AuditOK
	case status == 0, status >= rest.StatusClientGone && status != http.StatusServiceUnavailable:
		entry.Result = job.AuditUnknown
		entry.Detail = state.ErrorCode
	default:
		return // the request had no effect
	}
	a.backend.RecordAudit(x.Context(), entry)
}

// denialEntry describes a denied request. The entry's namespace decides who can read it, and a request
// with an invalid token is denied before its namespace has been resolved.
func (a *API) denialEntry(x *rest.Exchange) *model.AuditEntry {
	entry := x.NewAuditEntry()
	entry.Subject = cmp.Or(entry.Subject, rest.AuditText(x.Audit.Denial))
	if rt := x.Route; rt != nil && rt.Namespaced {
		entry.Namespace = cmp.Or(x.Request.URL.Query().Get("namespace"),
			x.Request.Header.Get(job.NamespaceHeader), job.DefaultNamespace)
		if entry.Namespace != job.DefaultNamespace && !a.machine.HasNamespace(entry.Namespace) {
			entry.Namespace = ""
		}
	}
	if id := x.Audit.EnrollingAgent; id != "" {
		entry.Namespace = model.NamespaceName(x.Namespace)
		entry.Target = rest.AuditText(entry.Target + "/" + id)
	}
	return entry
}

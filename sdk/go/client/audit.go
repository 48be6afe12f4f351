package client

import (
	"context"
	"iter"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// AuditOptions selects the entries that [AuditService.List] returns. A field with the zero value
// does not filter.
type AuditOptions struct {
	// Namespace overrides the client's namespace. Use "*" for all namespaces and cluster-wide actions,
	// which is also the default if the client has no namespace.
	Namespace                          string
	Identity, Action, Result, Category string
	// TargetPrefix selects entries whose target starts with this URL path.
	TargetPrefix string
	// Since is inclusive, and Until is exclusive.
	Since, Until time.Time
	// Limit is the maximum number of entries.
	Limit int
}

// List iterates over the audit log, newest first. The client needs the admin permission in the
// selected namespace.
func (s *AuditService) List(ctx context.Context, opts AuditOptions) iter.Seq2[*job.AuditEntry, error] {
	q := params{
		"namespace": opts.Namespace,
		"identity":  opts.Identity,
		"action":    opts.Action,
		"result":    opts.Result,
		"category":  opts.Category,
		"target":    opts.TargetPrefix,
		"since":     opts.Since,
		"until":     opts.Until,
	}.encode()
	return paginate(ctx, s.client, get("/v1/audit", q), opts.Limit, maxPageSize, func(l *api.AuditList) ([]*job.AuditEntry, string) {
		return l.Entries, l.NextCursor
	})
}

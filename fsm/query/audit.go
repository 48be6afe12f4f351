package query

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	sqlAudit            = `SELECT doc FROM audit INDEXED BY audit_id WHERE id < ? ORDER BY id DESC LIMIT ?`
	sqlAuditOfNamespace = `SELECT doc FROM audit INDEXED BY audit_namespace WHERE id < ? AND namespace = ? ORDER BY id DESC LIMIT ?`
)

// auditScanRows limits the rows that one query reads, because a query blocks snapshot installation.
const auditScanRows = 2000

// AuditFilter selects audit entries. A field with the zero value does not filter.
type AuditFilter struct {
	Namespace, Identity, Action, Result, Category, TargetPrefix string
	// Since is inclusive, and Until is exclusive.
	Since, Until job.Time
}

func (f *AuditFilter) matches(e *model.AuditEntry) bool {
	who := zeroOrEqual(f.Identity, e.Identity) || slices.Contains(e.RequestedBy, f.Identity)
	kind := zeroOrEqual(f.Action, e.Action) && zeroOrEqual(f.Result, e.Result) && zeroOrEqual(f.Category, e.Category)
	what := kind && strings.HasPrefix(e.Target, f.TargetPrefix)
	when := e.Time >= f.Since && (f.Until == 0 || e.Time < f.Until)
	return who && what && when
}

// AuditEntries returns up to limit matching entries as of the last flush, newest first. If before is
// not zero, it returns only entries with lower IDs.
func (rd *Reader) AuditEntries(ctx context.Context, f *AuditFilter, before job.ID, limit int) (list []*model.AuditEntry, err error) {
	before = cmp.Or(before, math.MaxInt64)
	for more := true; more; {
		query, args := sqlAudit, []any{before, auditScanRows}
		if f.Namespace != "" {
			query, args = sqlAuditOfNamespace, []any{before, f.Namespace, auditScanRows}
		}
		more = false
		err := rd.live.QueryRows(ctx, query, args, func(r database.RowScanner) (bool, error) {
			e, err := database.DecodeRow[model.AuditEntry](r)
			if err != nil {
				return false, err
			}
			if f.matches(e) {
				list = append(list, e)
			}
			before, more = e.ID, len(list) < limit && e.Time >= f.Since
			return more, nil
		})
		if err != nil {
			return nil, err
		}
	}
	return list, nil
}

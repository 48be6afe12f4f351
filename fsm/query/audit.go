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
	"github.com/orrery-io/orrery/internal/wording"
)

const (
	sqlAudit            = `SELECT doc FROM audit INDEXED BY audit_id WHERE id < ? ORDER BY id DESC LIMIT ?`
	sqlAuditOfNamespace = `SELECT doc FROM audit INDEXED BY audit_namespace WHERE id < ? AND namespace = ? ORDER BY id DESC LIMIT ?`
)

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
// not zero, it returns only entries with lower IDs. next is the value of before for the next page, or 0
// after the last one. If few entries match, a page may be short or empty.
func (rd *Reader) AuditEntries(
	ctx context.Context, f *AuditFilter, before job.ID, limit int,
) (entries []*model.AuditEntry, next job.ID, err error) {
	before = cmp.Or(before, math.MaxInt64)
	query, args := sqlAudit, []any{before, maxScannedRows + 1}
	if f.Namespace != "" {
		query = sqlAuditOfNamespace
		args = []any{before, f.Namespace, maxScannedRows + 1}
	}

	scanned := 0
	err = rd.live.QueryRows(ctx, query, args, func(r database.RowScanner) (bool, error) {
		entry, err := database.DecodeRow[model.AuditEntry](r)
		if err != nil || entry.Time < f.Since {
			return false, err
		}

		isMatch := f.matches(entry)
		switch {
		case scanned == maxScannedRows, isMatch && len(entries) == limit:
			next = before
		case isMatch:
			entries = append(entries, wording.AuditEntry(entry))
		}

		before = entry.ID
		scanned++
		return next == 0, nil
	})
	return entries, next, err
}

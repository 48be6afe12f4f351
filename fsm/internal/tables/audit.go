package tables

import (
	"context"
	"database/sql/driver"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/internal/model"
)

// newAuditTable creates the table of the audit log. Its rows are evicted after they are flushed.
func newAuditTable(s *Set, spec *Spec, e *tableEnv) stateTable {
	s.Audit = rowcache.New(rowcache.Config[model.Key, model.AuditEntry]{
		Hash: e.hashKey, MaxRows: 1,
		RowBytes: func(x *model.AuditEntry) int { return 200 + x.Msgsize() },
		IsCold:   func(*model.AuditEntry) bool { return true },
		Load: func(ctx context.Context, key model.Key) (*model.AuditEntry, error) {
			return loadDoc[model.AuditEntry](ctx, e.db, "audit entry", sqlGetAuditEntry, string(key))
		},
	})
	return newCachedTable(spec, s.Audit, rowEncoder[model.Key, model.AuditEntry]{
		keyColumns: textKeyColumn,
		appendValueColumns: func(tx *database.Tx, columns []driver.Value, x *model.AuditEntry) ([]driver.Value, error) {
			doc, err := tx.EncodeWithChecksum(x)
			return append(columns, int64(x.ID), x.Namespace, doc), err
		},
	})
}

const accessStateKey = "cluster"

// AccessState returns a copy of the only row of the table access_state, or the zero value.
func (s *Set) AccessState() model.AccessState {
	if row, _ := s.accessState.Peek(accessStateKey); row != nil {
		return *row
	}
	return model.AccessState{}
}

// SetAccessState replaces the row that AccessState returns.
func (s *Set) SetAccessState(row model.AccessState) { s.accessState.Put(accessStateKey, &row) }

package tables

import (
	"context"
	"database/sql/driver"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// MaxCachedBatches limits the number of cached batch rows. Their total size is also limited, to
// 1/16 of Config.MaxJobCacheBytes.
const MaxCachedBatches = 4096

// BatchTable is the table of batches. It caches recently used rows and counts all batches by state.
type BatchTable struct {
	*rowcache.Table[job.ID, model.Batch]
	stateTable
	CountsByState [job.BatchCancelled + 1]atomic.Int64
}

// AddToTotals adds b to the totals if sign is 1, and subtracts it if sign is -1.
func (t *BatchTable) AddToTotals(b *model.Batch, sign int64) {
	t.CountsByState[b.State].Add(sign)
}

func newBatchTable(s *Set, spec *Spec, e *tableEnv) stateTable {
	t := rowcache.New(rowcache.Config[job.ID, model.Batch]{
		Hash: hashID[job.ID], RowBytes: record.BatchSize, Load: e.loadBatch,
		MaxRows: MaxCachedBatches, MaxBytes: int64(e.cfg.MaxJobCacheBytes) / 16,
	})
	s.Batches = &BatchTable{Table: t, stateTable: newCachedTable(spec, t, rowEncoder[job.ID, model.Batch]{
		updateIndexes: indexBatches,
		keyColumns:    func(id job.ID) []driver.Value { return []driver.Value{int64(id), nil, nil, nil, nil}[:1] },
		appendValueColumns: func(tx *database.Tx, columns []driver.Value, row *model.Batch) ([]driver.Value, error) {
			doc, err := tx.EncodeWithChecksum(row)
			return append(columns, row.Namespace, int64(row.State), record.NullIfZero(int64(row.Parent)), doc), err
		},
	})}
	return s.Batches
}

// load computes CountsByState from the stored batches.
func (t *BatchTable) load(ctx context.Context, st *database.DB) error {
	return st.ForEachRow(ctx, "SELECT state, count(*) FROM batches GROUP BY state", func(r database.RowScanner) error {
		var state job.BatchState
		var n int64
		err := r.Scan(&state, &n)
		if err == nil && int(state) < len(t.CountsByState) {
			t.CountsByState[state].Add(n)
		}
		return err
	})
}

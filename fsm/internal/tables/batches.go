package tables

import (
	"context"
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
	CountsByState [job.BatchCancelled + 1]atomic.Int64
}

// AddToTotals adds b to the totals if sign is 1, and subtracts it if sign is -1.
func (t *BatchTable) AddToTotals(b *model.Batch, sign int64) {
	t.CountsByState[b.State].Add(sign)
}

func (s *Set) addBatchTable(cfg Config) {
	s.Batches = &BatchTable{Table: addCache(s, storage[job.ID, model.Batch]{
		Spec:       Spec{Name: "batches", KeyColumns: "id", indexColumns: "namespace, state, parent"},
		key:        idKey[job.ID],
		afterWrite: indexBatches,
		load:       s.countBatches,

		index: func(b *model.Batch) []any {
			return []any{b.Namespace, int64(b.State), record.NullIfZero(int64(b.Parent))}
		},
	}, rowcache.Config[job.ID, model.Batch]{
		Hash:     hashID[job.ID],
		RowBytes: record.BatchSize,
		MaxRows:  MaxCachedBatches,
		MaxBytes: int64(cfg.MaxJobCacheBytes) / 16,
	})}
}

func (s *Set) countBatches(ctx context.Context) error {
	return s.db.ForEachRow(ctx, "SELECT state, count(*) FROM batches GROUP BY state", func(r database.RowScanner) error {
		var state job.BatchState
		var n int64
		err := r.Scan(&state, &n)
		if err == nil && state <= job.BatchCancelled {
			s.Batches.CountsByState[state].Add(n)
		}
		return err
	})
}

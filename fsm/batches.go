package fsm

import (
	"context"
	"database/sql/driver"
	"sync/atomic"

	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/job"
)

// cachedBatches bounds the rows of batches that are kept in memory although SQLite has them.
// All in memory take at most a sixteenth of what jobs may.
const cachedBatches = 4096

// batchRows are batches. Only those that change or were asked for lately are in memory, and
// how many there are in each state.
type batchRows struct {
	*rowcache.Table[job.ID, job.Batch]
	rowKind
	counts [job.BatchCancelled + 1]atomic.Int64
}

func beginBatches(s *state, k *kind, m *memory) rowKind {
	t := rowcache.New(rowcache.Config[job.ID, job.Batch]{
		Hash: hashID[job.ID], Size: batchWeight, Load: m.load.batch,
		MaxRows: cachedBatches, MaxBytes: int64(m.cfg.CachedBytes) / 16,
	})
	s.batches = &batchRows{Table: t, rowKind: cached(k, t, rowWriter[job.ID, job.Batch]{
		key: func(id job.ID) []driver.Value { return []driver.Value{int64(id), nil, nil, nil, nil}[:1] },
		value: func(f *flush, columns []driver.Value, row *job.Batch) ([]driver.Value, error) {
			doc, err := f.encode(row)
			return append(columns, row.Namespace, int64(row.State), orNull(int64(row.Parent)), doc), err
		},
	})}
	return s.batches
}

// batchWeight counts a batch's text, and the headers of it.
func batchWeight(b *job.Batch) int { return 500 + b.Msgsize() }

// load counts the batches that there are.
func (r *batchRows) load(ctx context.Context, st *store) error {
	return st.each(ctx, "SELECT state, count(*) FROM batches GROUP BY state", func(x row) error {
		var state job.BatchState
		var n int64
		err := x.Scan(&state, &n)
		if err == nil && int(state) < len(r.counts) {
			r.counts[state].Add(n)
		}
		return err
	})
}

const sqlGetBatch = "SELECT doc FROM batches WHERE id = ?"

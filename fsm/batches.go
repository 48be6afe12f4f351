package fsm

import (
	"context"
	"database/sql/driver"
	"fmt"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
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
	// callbackBytes estimates the jobs that the callbacks of all batches may still create.
	callbackBytes atomic.Int64
}

// callbackOverhead allows for the defaults of a callback's type, which its template does not include.
const callbackOverhead = 4 << 10

// callbackBytes estimates the jobs that b may still create. A failed batch can succeed later.
func callbackBytes(b *job.Batch) (n int64) {
	if b.State == job.BatchSucceeded || b.State == job.BatchCancelled {
		return 0
	}
	for _, c := range [...]*job.Template{b.OnSuccess, b.OnFailure, b.OnComplete} {
		if c != nil && (b.State != job.BatchFailed || c == b.OnSuccess) {
			n += int64(c.Msgsize()) + callbackOverhead
		}
	}
	return n
}

// count adds b to the totals if sign is 1, and subtracts it if sign is -1.
func (r *batchRows) count(b *job.Batch, sign int64) {
	r.counts[b.State].Add(sign)
	r.callbackBytes.Add(sign * callbackBytes(b))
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
	query := fmt.Sprintf("SELECT doc FROM batches WHERE state IN (%d, %d, %d, %d)", job.BatchOpen, job.BatchRunning, job.BatchCancelling, job.BatchFailed)
	err := st.each(ctx, query, func(x row) error {
		doc, err := x.scanDoc()
		if err != nil {
			return err
		}
		b, err := decodeDoc[job.Batch](doc)
		if err == nil {
			r.callbackBytes.Add(callbackBytes(b))
		}
		return err
	})
	if err != nil {
		return err
	}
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

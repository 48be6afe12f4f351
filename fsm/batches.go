package fsm

import (
	"context"
	"database/sql/driver"
	"fmt"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
)

// maxCachedBatches bounds the rows of batches that are kept in memory although SQLite has them.
// All in memory take at most a sixteenth of what jobs may.
const maxCachedBatches = 4096

// batchTable are batches. Only those that change or were asked for lately are in memory, and
// how many there are in each state.
type batchTable struct {
	*rowcache.Table[job.ID, job.Batch]
	stateTable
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
func (r *batchTable) count(b *job.Batch, sign int64) {
	r.counts[b.State].Add(sign)
	r.callbackBytes.Add(sign * callbackBytes(b))
}

func newBatchTable(s *state, k *tableSpec, m *tableEnv) stateTable {
	t := rowcache.New(rowcache.Config[job.ID, job.Batch]{
		Hash: hashID[job.ID], Size: record.BatchSize, Load: m.load.batch,
		MaxRows: maxCachedBatches, MaxBytes: int64(m.cfg.CachedBytes) / 16,
	})
	s.batches = &batchTable{Table: t, stateTable: newCachedTable(k, t, rowWriter[job.ID, job.Batch]{
		key: func(id job.ID) []driver.Value { return []driver.Value{int64(id), nil, nil, nil, nil}[:1] },
		value: func(f *flushBatch, columns []driver.Value, row *job.Batch) ([]driver.Value, error) {
			doc, err := f.encode(row)
			return append(columns, row.Namespace, int64(row.State), record.NullIfZero(int64(row.Parent)), doc), err
		},
	})}
	return s.batches
}

// load counts the batches that there are.
func (r *batchTable) load(ctx context.Context, st *store) error {
	query := fmt.Sprintf("SELECT doc FROM batches WHERE state IN (%d, %d, %d, %d)", job.BatchOpen, job.BatchRunning, job.BatchCancelling, job.BatchFailed)
	err := st.eachRow(ctx, query, func(x resultRow) error {
		doc, err := x.scanDoc()
		if err != nil {
			return err
		}
		b, err := record.DecodeDoc[job.Batch](doc)
		if err == nil {
			r.callbackBytes.Add(callbackBytes(b))
		}
		return err
	})
	if err != nil {
		return err
	}
	return st.eachRow(ctx, "SELECT state, count(*) FROM batches GROUP BY state", func(x resultRow) error {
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

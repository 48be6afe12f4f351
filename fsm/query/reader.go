package query

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

// Reader runs queries on the state of one node. It is safe for concurrent use.
type Reader struct {
	live  *tables.LiveState
	flush func(context.Context) error

	// historySlots keeps history queries, which can take seconds, from occupying all read connections.
	historySlots chan struct{}
}

// NewReader returns a Reader for the given state. The flush function must make all applied entries
// visible in SQLite.
func NewReader(live *tables.LiveState, flush func(context.Context) error) *Reader {
	return &Reader{live: live, flush: flush, historySlots: make(chan struct{}, 2)}
}

// readLocked calls read with SwapMu held.
func readLocked[T any](rd *Reader, read func() (T, error)) (T, error) {
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()
	v, err := read()
	if err != nil {
		err = rd.live.HandleReadError(database.ExplainError(rd.live.DB.Path, err))
	}
	return v, err
}

// inReadTx calls f in a read transaction, with SwapMu held.
func (rd *Reader) inReadTx(ctx context.Context, f func(database.Queryer) error) error {
	_, err := readLocked(rd, func() (struct{}, error) { return struct{}{}, rd.live.DB.InReadTx(ctx, f) })
	return err
}

// collect returns the result of scan for every row of a query.
func collect[T any](
	ctx context.Context, rd *Reader, scan func(database.RowScanner, *T) error, query string, args ...any,
) ([]T, error) {
	return readLocked(rd, func() ([]T, error) { return database.Collect(ctx, rd.live.DB.ScanPool, scan, query, args...) })
}

func (rd *Reader) ids(ctx context.Context, query string, args ...any) ([]job.ID, error) {
	return collect(ctx, rd, database.Column[job.ID], query, args...)
}

// job returns the latest version of a job, or nil.
func (rd *Reader) job(ctx context.Context, id job.ID) (*model.Job, error) {
	row, err := readLocked(rd, func() (*model.Job, error) { return rd.live.Tables.Jobs.Get(ctx, id) })
	return wording.Job(row), err
}

// run returns the latest version of a run, or nil.
func (rd *Reader) run(ctx context.Context, id job.ID) (*model.Run, error) {
	row, err := readLocked(rd, func() (*model.Run, error) { return rd.live.Tables.Runs.Get(ctx, id) })
	return wording.Run(row), err
}

// zeroOrEqual and containsAll match one field of a filter.
func zeroOrEqual[T comparable](want, got T) bool { return cmp.Or(want, got) == got }

func containsAll(have, want []string) bool {
	return !slices.ContainsFunc(want, func(s string) bool { return !slices.Contains(have, s) })
}

// conditions builds the end of a WHERE clause.
type conditions struct {
	sql  string
	args []any
}

func (c *conditions) addIf(applies bool, sql string, args ...any) {
	if applies {
		c.sql += " AND " + sql
		c.args = append(c.args, args...)
	}
}

// addIn requires a column to have one of the values, if there are any.
func addIn[T any](c *conditions, column string, values []T) {
	c.addIf(len(values) > 0, column+" IN ("+strings.TrimSuffix(strings.Repeat("?,", len(values)), ",")+")")
	for _, v := range values {
		c.args = append(c.args, v)
	}
}

// batch returns the latest version of a batch, or nil.
func (rd *Reader) batch(ctx context.Context, id job.ID) (*model.Batch, error) {
	return readLocked(rd, func() (*model.Batch, error) { return rd.live.Tables.Batches.Get(ctx, id) })
}

func (rd *Reader) inDeletedNamespace(namespace string, id job.ID) bool {
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()
	return rd.live.Tables.InDeletedNamespace(namespace, id)
}

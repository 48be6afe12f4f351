package query

import (
	"context"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

// BatchFilter selects batches. Every field that is set must match. The zero filter selects all
// batches of the default namespace.
type BatchFilter struct {
	// Namespace is the namespace to search; "" is the default namespace.
	Namespace string
	States    []job.BatchState
	Parent    job.ID
	Tags      []string // a batch must have all of these tags
	// DescriptionContains is a case-insensitive substring of the description.
	DescriptionContains string
}

// matches reports whether a batch satisfies the filter.
func (f *BatchFilter) matches(b *model.Batch) bool {
	return b.Namespace == f.Namespace && (len(f.States) == 0 || slices.Contains(f.States, b.State)) &&
		(f.Parent == 0 || b.Parent == f.Parent) &&
		!slices.ContainsFunc(f.Tags, func(t string) bool { return !slices.Contains(b.Tags, t) }) &&
		(f.DescriptionContains == "" || strings.Contains(strings.ToLower(b.Description), strings.ToLower(f.DescriptionContains)))
}

// These queries read batches. To list batches, append sqlBatchesOrder to sqlBatchesOfParent or
// sqlBatchesInState. The leader uses sqlCancellingBatches and sqlBatchesAfterID.
const (
	sqlBatchesOfParent   = "SELECT id FROM batches INDEXED BY batches_parent WHERE parent = ?"
	sqlBatchesInState    = "SELECT id FROM batches INDEXED BY batches_state WHERE state = ? AND namespace = ?"
	sqlBatchesOrder      = " AND id < ? ORDER BY id DESC LIMIT ?"
	sqlCancellingBatches = "SELECT id FROM batches INDEXED BY batches_state WHERE state = 3"
	sqlBatchesAfterID    = "SELECT id, doc FROM batches NOT INDEXED WHERE id > ? ORDER BY id LIMIT ?"
)

// candidateIDs returns the IDs of batches that may match the filter, newest first. The "before"
// argument is an exclusive upper bound on the IDs, and "limit" is the maximum number to return.
func (f *BatchFilter) candidateIDs(ctx context.Context, d *database.DB, before job.ID, limit int) (ids []job.ID, err error) {
	read := func(query string, args ...any) {
		if err != nil {
			return
		}
		err = d.QueryRows(ctx, query+sqlBatchesOrder, append(args, int64(before), limit), func(r database.Row) (bool, error) {
			ids = append(ids, 0)
			return true, r.Scan(&ids[len(ids)-1])
		})
	}
	states := f.States
	if len(states) == 0 {
		states = job.BatchStates
	}
	switch {
	case f.Parent != 0:
		read(sqlBatchesOfParent, int64(f.Parent))
	default:
		for _, state := range states {
			read(sqlBatchesInState, int64(state), f.Namespace)
		}
	}
	slices.SortFunc(ids, func(a, b job.ID) int { return int(b - a) })
	return ids[:min(limit, len(ids))], err
}

// maxBatchPageBytes is a soft limit on the total size of a page of batches. A page ends as soon as
// it reaches this size, so it can exceed the limit by one batch.
const maxBatchPageBytes = 1 << 20

// Batches returns a page of matching batches, newest first. If the batches are large, the page may
// be shorter than the limit. The result may miss changes since the last flush.
//
// The parameter "after" is the cursor. Pass 0 for the first page, and for each later page the ID
// that the previous call returned. On the last page, the returned ID is 0.
func (rd *Reader) Batches(ctx context.Context, f BatchFilter, after job.ID, limit int) (list []*model.Batch, next job.ID, err error) {
	if rd.live.SchemaVersion() < schema.VersionTypesBatchesLimits {
		return nil, 0, nil
	}
	const chunk = 200
	if next = after; next <= 0 {
		next = 1<<63 - 1
	}
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()
	for size := 0; len(list) < limit && size < maxBatchPageBytes; {
		ids, err := f.candidateIDs(ctx, rd.live.DB, next, chunk)
		if err != nil {
			return nil, 0, rd.live.HandleReadError(err)
		}
		for _, id := range ids {
			if len(list) >= limit || size >= maxBatchPageBytes {
				return list, next, nil
			}
			b, err := rd.live.Tables.Batches.Get(ctx, id)
			if err != nil {
				return nil, 0, rd.live.HandleReadError(err)
			}
			if next = id; b != nil && f.matches(b) {
				list = append(list, b)
				size += record.BatchSize(b)
			}
		}
		if len(ids) < chunk {
			return list, 0, nil
		}
	}
	return list, next, nil
}

// CancellingBatchIDs returns the IDs of the batches that are being cancelled, in all namespaces.
// The result is current, because the state is flushed before the query. Both the flush and the
// query are skipped if the in-memory counters show no such batch.
func (rd *Reader) CancellingBatchIDs(ctx context.Context) (ids []job.ID, err error) {
	rd.live.SwapMu.RLock()
	cancelling := rd.live.Tables.Batches.CountsByState[job.BatchCancelling].Load()
	rd.live.SwapMu.RUnlock()
	if rd.live.SchemaVersion() < schema.VersionTypesBatchesLimits || cancelling == 0 {
		return nil, nil
	}
	if err := rd.flush(ctx); err != nil {
		return nil, err
	}
	err = rd.live.QueryRows(ctx, sqlCancellingBatches, nil, func(r database.Row) (bool, error) {
		ids = append(ids, 0)
		return true, r.Scan(&ids[len(ids)-1])
	})
	return ids, err
}

// AllBatches lists the batches of all namespaces in ID order, starting after the given ID. It stops
// when it has "limit" rows, or when their total size reaches MaxSweepBytes. It may miss changes
// since the last flush.
func (rd *Reader) AllBatches(ctx context.Context, after job.ID, limit int) (list []*model.Batch, err error) {
	if rd.live.SchemaVersion() < schema.VersionTypesBatchesLimits {
		return nil, nil
	}
	size := 0
	err = rd.live.QueryRows(ctx, sqlBatchesAfterID, []any{int64(after), limit}, func(r database.Row) (bool, error) {
		var id int64
		b, err := database.DecodeRow[model.Batch](r, &id)
		if err != nil {
			return false, err
		}
		list, size = append(list, b), size+b.Msgsize()
		return size < MaxSweepBytes, nil
	})
	return list, err
}

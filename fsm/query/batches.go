package query

import (
	"context"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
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
	indexed := b.Namespace == f.Namespace && sliceutil.Allows(f.States, b.State) && zeroOrEqual(f.Parent, b.Parent)
	return indexed && containsAll(b.Tags, f.Tags) &&
		strings.Contains(strings.ToLower(b.Description), strings.ToLower(f.DescriptionContains))
}

// These queries read batches. To list batches, append sqlNewestFirst to sqlBatchesOfParent or
// sqlBatchesInState. The leader uses sqlCancellingBatches.
const (
	sqlBatchesOfParent   = "SELECT id FROM batches INDEXED BY batches_parent WHERE parent = ?"
	sqlBatchesInState    = "SELECT id FROM batches INDEXED BY batches_state WHERE state = ? AND namespace = ?"
	sqlCancellingBatches = "SELECT id FROM batches INDEXED BY batches_state WHERE state = 3"
)

// candidateQueries returns the queries that select the batches that may match the filter.
func (f *BatchFilter) candidateQueries() (queries []idQuery) {
	if f.Parent != 0 {
		return []idQuery{{sqlBatchesOfParent, []any{f.Parent}}}
	}

	states := f.States
	if len(states) == 0 {
		states = job.BatchStates
	}
	for _, state := range states {
		queries = append(queries, idQuery{sqlBatchesInState, []any{state, f.Namespace}})
	}
	return queries
}

// maxBatchPageBytes is a soft limit on the total size of a page of batches. A page ends as soon as
// it reaches this size, so it can exceed the limit by one batch.
const maxBatchPageBytes = 1 << 20

// Batches returns a page of matching batches, newest first. If the batches are large or few match, the
// page may be shorter than the limit. The result may miss changes since the last flush.
//
// The parameter "after" is the cursor. Pass 0 for the first page, and for each later page the ID
// that the previous call returned. On the last page, the returned ID is 0.
func (rd *Reader) Batches(
	ctx context.Context, f BatchFilter, after job.ID, limit int,
) (batches []*model.Batch, next job.ID, err error) {
	return listPage(ctx, rd, after, limit, listSpec[model.Batch]{
		namespace:  f.Namespace,
		candidates: f.candidateQueries(),
		get:        rd.batch,
		matches:    f.matches,
		size:       record.BatchSize,
		maxBytes:   maxBatchPageBytes,
	})
}

// CancellingBatchIDs returns the IDs of the batches that are being cancelled, in all namespaces.
// The result is current, because the state is flushed before the query. Both the flush and the
// query are skipped if the in-memory counters show no such batch.
func (rd *Reader) CancellingBatchIDs(ctx context.Context) (ids []job.ID, err error) {
	rd.live.SwapMu.RLock()
	cancelling := rd.live.Tables.Batches.CountsByState[job.BatchCancelling].Load()
	rd.live.SwapMu.RUnlock()
	if cancelling == 0 {
		return nil, nil
	}

	if err := rd.flush(ctx); err != nil {
		return nil, err
	}
	return rd.ids(ctx, sqlCancellingBatches)
}

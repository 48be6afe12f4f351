package query

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// idQuery is a query that selects only row IDs.
type idQuery struct {
	sql  string
	args []any
}

// sqlNewestFirst is appended to each query of a listing.
const sqlNewestFirst = " AND id < ? ORDER BY id DESC LIMIT ?"

// maxScannedRows limits the rows that are examined for one page of batches, runs or audit entries.
const maxScannedRows = 10_000

// listSpec describes a filtered list of batches or workflow runs. SQLite selects the IDs of the
// candidates, and the filter is applied to the current version of each row.
type listSpec[T any] struct {
	namespace  string
	candidates []idQuery
	get        func(context.Context, job.ID) (*T, error) // returns nil for a deleted row
	matches    func(*T) bool
	size       func(*T) int
	// A page ends when its size reaches maxBytes, or when maxScannedRows rows have been examined.
	maxBytes int
}

// listPage returns up to limit matching rows, newest first, and the cursor of the next page. The
// cursor is 0 before the first page and after the last one.
func listPage[T any](
	ctx context.Context, rd *Reader, after job.ID, limit int, spec listSpec[T],
) (page []*T, next job.ID, err error) {
	const chunk = 200 // rows per query
	next = after
	if next <= 0 {
		next = math.MaxInt64
	}

	size, scanned := 0, 0
	isFull := func() bool { return len(page) >= limit || size >= spec.maxBytes }
	for !isFull() && scanned < maxScannedRows {
		var ids []job.ID
		for _, q := range spec.candidates {
			found, err := rd.ids(ctx, q.sql+sqlNewestFirst, append(q.args, next, chunk)...)
			if err != nil {
				return nil, 0, err
			}
			ids = append(ids, found...)
		}
		slices.SortFunc(ids, func(a, b job.ID) int { return cmp.Compare(b, a) })
		ids = sliceutil.First(ids, chunk)

		for _, id := range ids {
			if rd.inDeletedNamespace(spec.namespace, id) {
				return page, 0, nil // the remaining rows are even older
			}
			if isFull() {
				return page, next, nil
			}

			row, err := spec.get(ctx, id)
			if err != nil {
				return nil, 0, err
			}
			next = id
			if row != nil && spec.matches(row) {
				page = append(page, row)
				size += spec.size(row)
			}
		}

		scanned += len(ids)
		if len(ids) < chunk {
			return page, 0, nil
		}
	}
	return page, next, nil
}

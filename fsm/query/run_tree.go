package query

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	sqlRunParents          = "SELECT id FROM deleted_parents WHERE id > ? ORDER BY id LIMIT ?"
	sqlChildRuns           = "SELECT id, length(doc) FROM runs INDEXED BY runs_parent WHERE parent = ? AND id > ? ORDER BY id LIMIT ?"
	sqlWorkflowRunsByState = sqlRunsInState + " AND namespace = ? AND workflow = ? ORDER BY id LIMIT ?"
)

// DeletedParentRunIDs returns up to limit IDs of deleted runs that still have child runs, in ascending
// order after the given ID. It reads only rows that have been flushed.
func (rd *Reader) DeletedParentRunIDs(ctx context.Context, after job.ID, limit int) (ids []job.ID, err error) {
	return rd.ids(ctx, sqlRunParents, after, limit)
}

// RowSize is the ID and stored size of a run or batch.
type RowSize struct {
	ID          job.ID
	StoredBytes int
}

// ChildRuns lists the direct children of a workflow run in ID order, starting after the given ID.
// It returns no more than "limit" children. Only flushed rows are considered.
func (rd *Reader) ChildRuns(ctx context.Context, parent, after job.ID, limit int) ([]RowSize, error) {
	return rd.rowSizes(ctx, sqlChildRuns, parent, after, limit)
}

func (rd *Reader) rowSizes(ctx context.Context, query string, args ...any) ([]RowSize, error) {
	scan := func(r database.RowScanner, s *RowSize) error { return r.Scan(&s.ID, &s.StoredBytes) }
	return collect(ctx, rd, scan, query, args...)
}

// OpenRunSummaries returns summaries of a workflow's active runs, including child runs, up to the
// given limit. It flushes the state to SQLite first, so that the result is current.
func (rd *Reader) OpenRunSummaries(ctx context.Context, workflow model.Key, limit int) (summaries []*model.Run, err error) {
	if err := rd.flush(ctx); err != nil {
		return nil, err
	}

	namespace, name := workflow.Split()
	for _, state := range job.RunStates {
		if state.Ended() || len(summaries) == limit {
			continue
		}
		found, err := rd.queryRunSummaries(ctx, sqlWorkflowRunsByState, state, namespace, name, limit-len(summaries))
		if err != nil {
			return nil, err
		}
		summaries = append(summaries, found...)
	}
	return summaries, nil
}

package query

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	sqlRunParents = "SELECT parent, EXISTS (SELECT 1 FROM runs p WHERE p.id = c.parent) FROM runs c INDEXED BY runs_parent " +
		"WHERE parent > ? GROUP BY parent ORDER BY parent LIMIT ?"
	sqlChildRuns           = "SELECT id, length(doc) FROM runs INDEXED BY runs_parent WHERE parent = ? AND id > ? ORDER BY id LIMIT ?"
	sqlWorkflowRunsByState = sqlRunsInState + " AND namespace = ? AND workflow = ? ORDER BY id LIMIT ?"
)

// DeletedParentRunIDs returns the IDs of deleted runs that still have child runs. It reads only
// rows that have been flushed.
//
// Each call examines up to "limit" parent IDs in ascending order, starting after the given ID. The
// second result is the ID to pass to the next call, or 0 if no parents remain.
func (rd *Reader) DeletedParentRunIDs(ctx context.Context, after job.ID, limit int) (deleted []job.ID, next job.ID, err error) {
	if rd.live.SchemaVersion() < schema.VersionRuns {
		return nil, 0, nil
	}
	examined := 0
	err = rd.live.QueryRows(ctx, sqlRunParents, []any{int64(after), limit}, func(r database.RowScanner) (bool, error) {
		var exists int64
		if err := r.Scan(&next, &exists); err != nil {
			return false, err
		}
		if examined++; exists == 0 {
			deleted = append(deleted, next)
		}
		return true, nil
	})
	if examined < limit {
		next = 0
	}
	return deleted, next, err
}

// ChildRun is the ID and stored size of a child run.
type ChildRun struct {
	ID          job.ID
	StoredBytes int
}

// ChildRuns lists the direct children of a workflow run in ID order, starting after the given ID.
// It returns no more than "limit" children. Only flushed rows are considered.
func (rd *Reader) ChildRuns(ctx context.Context, parent, after job.ID, limit int) (list []ChildRun, err error) {
	err = rd.live.QueryRows(ctx, sqlChildRuns, []any{int64(parent), int64(after), limit}, func(r database.RowScanner) (bool, error) {
		var id, size int64
		err := r.Scan(&id, &size)
		list = append(list, ChildRun{ID: job.ID(id), StoredBytes: int(size)})
		return true, err
	})
	return list, err
}

// OpenRunSummaries returns summaries of a workflow's active runs, including child runs, up to the
// given limit. It flushes the state to SQLite first, so that the result is current.
func (rd *Reader) OpenRunSummaries(ctx context.Context, workflow model.Key, limit int) (list []*model.Run, err error) {
	if err := rd.flush(ctx); err != nil {
		return nil, err
	}
	namespace, name := workflow.Split()
	for _, state := range job.RunStates {
		if state.Ended() || len(list) == limit {
			continue
		}
		found, err := rd.queryRunSummaries(ctx, sqlWorkflowRunsByState, int64(state), namespace, name, limit-len(list))
		if err != nil {
			return nil, err
		}
		list = append(list, found...)
	}
	return list, nil
}

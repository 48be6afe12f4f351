package tables

import (
	"database/sql/driver"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// These constants limit the number of cached workflow runs, workflow versions and run items. The
// total size of the cached workflow runs is also limited, to 1/8 of Config.MaxJobCacheBytes.
const (
	maxCachedRuns             = 16_384
	maxCachedWorkflowVersions = 1024
	maxCachedRunItems         = 16_384
)

func newRunTable(s *Set, spec *Spec, e *tableEnv) stateTable {
	s.Runs = rowcache.New(rowcache.Config[job.ID, model.Run]{
		Hash: hashID[job.ID], RowBytes: record.RunSize, Load: e.loadRun,
		IsCold:  func(r *model.Run) bool { return r.State.Ended() },
		MaxRows: maxCachedRuns, MaxBytes: int64(e.cfg.MaxJobCacheBytes) / 8,
	})
	return newCachedTable(spec, s.Runs, rowEncoder[job.ID, model.Run]{
		updateIndexes: indexRuns,
		keyColumns: func(id job.ID) []driver.Value {
			return []driver.Value{int64(id), nil, nil, nil, nil, nil, nil, nil, nil}[:1]
		},
		appendValueColumns: func(tx *database.Tx, columns []driver.Value, r *model.Run) ([]driver.Value, error) {
			doc, err := tx.EncodeWithChecksum(r)
			return append(columns, r.Namespace, r.Workflow, int64(r.State), record.NullIfZero(int64(record.ParentRunID(r))), record.NullIfZero(int64(record.RunWakeTime(r))), record.RunConcurrencyKeyColumn(r), record.NullIfZero(record.NeedsLeaderColumn(r)), doc), err
		},
	})
}

func newWorkflowVersionTable(s *Set, spec *Spec, e *tableEnv) stateTable {
	s.WorkflowVersions = rowcache.New(rowcache.Config[model.Key, model.WorkflowVersion]{
		Hash: e.hashKey, Load: e.loadWorkflowVersion,
		RowBytes: func(v *model.WorkflowVersion) int { return 300 + len(v.Source) },
		MaxRows:  maxCachedWorkflowVersions, MaxBytes: int64(e.cfg.MaxJobCacheBytes) / 16,
	})
	return newCachedTable(spec, s.WorkflowVersions, documentEncoder[model.Key, model.WorkflowVersion](textKeyColumn))
}

// RunItemTable is the table of loop items. When a workflow run is deleted, one SQL statement
// deletes all of the run's items.
type RunItemTable struct {
	*rowcache.Table[job.StepRef, model.RunItem]
	stateTable
	deletedRuns, flushingDeletedRuns []job.ID // runs whose items must be deleted: by the next flush (deletedRuns) or by the flush in progress (flushingDeletedRuns)
}

func newRunItemTable(s *Set, spec *Spec, e *tableEnv) stateTable {
	t := rowcache.New(rowcache.Config[job.StepRef, model.RunItem]{
		Hash: func(ref job.StepRef) uint32 {
			return e.hashKey(model.Key(ref.Step)) + hashID(ref.Run)*0x9e3779b1 + uint32(ref.Item) //nolint:gosec // only a hash
		},
		RowBytes: func(i *model.RunItem) int { return 300 + len(i.Output) + model.RunErrorSize(i.Error) },
		IsCold:   func(i *model.RunItem) bool { return i.State.Ended() },
		Load:     e.loadRunItem,
		MaxRows:  maxCachedRunItems, MaxBytes: int64(e.cfg.MaxJobCacheBytes) / 16,
	})
	s.RunItems = &RunItemTable{Table: t, stateTable: newCachedTable(spec, t, rowEncoder[job.StepRef, model.RunItem]{
		updateIndexes: indexRunItems,
		keyColumns: func(ref job.StepRef) []driver.Value {
			return []driver.Value{int64(ref.Run), ref.Step, ref.Item, nil, nil}[:3]
		},
		appendValueColumns: func(tx *database.Tx, columns []driver.Value, i *model.RunItem) ([]driver.Value, error) {
			doc, err := tx.EncodeWithChecksum(i)
			return append(columns, int64(i.State), doc), err
		},
	})}
	return s.RunItems
}

// RemoveRun deletes all items of a run.
func (r *RunItemTable) RemoveRun(id job.ID) {
	var keys []job.StepRef
	r.EachDirty(func(c rowcache.Change[job.StepRef, model.RunItem]) {
		if c.Key.Run == id && c.Row != nil {
			keys = append(keys, c.Key)
		}
	})
	for _, key := range keys {
		r.Remove(key)
	}
	r.deletedRuns = append(r.deletedRuns, id)
}

func (r *RunItemTable) takeDirty() {
	r.stateTable.takeDirty()
	r.deletedRuns, r.flushingDeletedRuns = r.flushingDeletedRuns[:0], r.deletedRuns
}

func (r *RunItemTable) flushingCount() int {
	return r.stateTable.flushingCount() + len(r.flushingDeletedRuns)
}

func (r *RunItemTable) write(tx *database.Tx) error {
	for _, id := range r.flushingDeletedRuns {
		if err := tx.Exec("DELETE FROM run_items WHERE run = ?", int64(id)); err != nil {
			return err
		}
	}
	return r.stateTable.write(tx)
}

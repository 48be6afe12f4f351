package fsm

import (
	"context"
	"database/sql/driver"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
)

// The rows of runs, versions and items that are kept in memory although SQLite has them. Runs take
// at most an eighth of what jobs may.
const (
	maxCachedRuns     = 16_384
	maxCachedVersions = 1024
	maxCachedItems    = 16_384
)

func workflowSize(w *job.Workflow) int {
	return 400 + len(w.Name) + len(w.Description) + len(w.TriggerError)
}

func newRunTable(s *state, k *tableSpec, m *tableEnv) stateTable {
	s.runs = rowcache.New(rowcache.Config[job.ID, job.Run]{
		Hash: hashID[job.ID], Size: record.RunSize, Load: m.load.run,
		Cold:    func(r *job.Run) bool { return r.State.Ended() },
		MaxRows: maxCachedRuns, MaxBytes: int64(m.cfg.CachedBytes) / 8,
	})
	return newCachedTable(k, s.runs, rowWriter[job.ID, job.Run]{
		key: func(id job.ID) []driver.Value {
			return []driver.Value{int64(id), nil, nil, nil, nil, nil, nil, nil, nil}[:1]
		},
		value: func(f *flushBatch, columns []driver.Value, r *job.Run) ([]driver.Value, error) {
			doc, err := f.encode(r)
			return append(columns, r.Namespace, r.Workflow, int64(r.State), record.NullIfZero(int64(record.ParentRunID(r))), record.NullIfZero(int64(record.RunWakeTime(r))), record.RunKeyColumn(r), record.NullIfZero(record.ActsColumn(r)), doc), err
		},
	})
}

func newWorkflowVersionTable(s *state, k *tableSpec, m *tableEnv) stateTable {
	s.workflowVersions = rowcache.New(rowcache.Config[job.Key, job.WorkflowVersion]{
		Hash: m.hashKey, Load: m.load.version,
		Size:    func(v *job.WorkflowVersion) int { return 300 + len(v.Source) },
		MaxRows: maxCachedVersions, MaxBytes: int64(m.cfg.CachedBytes) / 16,
	})
	return newCachedTable(k, s.workflowVersions, documentWriter[job.Key, job.WorkflowVersion](textKey))
}

// runItemTable is the table of loop items. Deleting a run deletes all its items with one statement.
type runItemTable struct {
	*rowcache.Table[job.StepRef, job.RunItem]
	stateTable
	deletedRuns, flushingRuns []job.ID // runs deleted since the last flush, and those of the current flush
	deleteByRun               *statement
}

func newRunItemTable(s *state, k *tableSpec, m *tableEnv) stateTable {
	t := rowcache.New(rowcache.Config[job.StepRef, job.RunItem]{
		Hash: func(ref job.StepRef) uint32 {
			return m.hashKey(job.Key(ref.Step)) + hashID(ref.Run)*0x9e3779b1 + uint32(ref.Item) //nolint:gosec // only a hash
		},
		Size:    func(x *job.RunItem) int { return 300 + len(x.Output) + x.Error.Size() },
		Cold:    func(x *job.RunItem) bool { return x.State.Ended() },
		Load:    m.load.item,
		MaxRows: maxCachedItems, MaxBytes: int64(m.cfg.CachedBytes) / 16,
	})
	s.runItems = &runItemTable{Table: t, stateTable: newCachedTable(k, t, rowWriter[job.StepRef, job.RunItem]{
		key: func(ref job.StepRef) []driver.Value {
			return []driver.Value{int64(ref.Run), ref.Step, ref.Item, nil, nil}[:3]
		},
		value: func(f *flushBatch, columns []driver.Value, x *job.RunItem) ([]driver.Value, error) {
			doc, err := f.encode(x)
			return append(columns, int64(x.State), doc), err
		},
	})}
	return s.runItems
}

// removeRun removes the items of a run.
func (r *runItemTable) removeRun(id job.ID) {
	var mine []job.StepRef
	r.EachDirty(func(c rowcache.Change[job.StepRef, job.RunItem]) {
		if c.Key.Run == id && c.Row != nil {
			mine = append(mine, c.Key)
		}
	})
	for _, key := range mine {
		r.Remove(key)
	}
	r.deletedRuns = append(r.deletedRuns, id)
}

func (r *runItemTable) takeDirty() {
	r.stateTable.takeDirty()
	r.deletedRuns, r.flushingRuns = r.flushingRuns[:0], r.deletedRuns
}

func (r *runItemTable) takenCount() int { return r.stateTable.takenCount() + len(r.flushingRuns) }

func (r *runItemTable) write(st *store, f *flushBatch) error {
	if len(r.flushingRuns) > 0 && r.deleteByRun == nil {
		if err := st.stmts.prepareAll(context.Background(), st.raw, []statementSpec{{&r.deleteByRun, "DELETE FROM run_items WHERE run = ?"}}); err != nil {
			return err
		}
	}
	for _, id := range r.flushingRuns {
		if err := r.deleteByRun.exec(int64(id)); err != nil {
			return err
		}
	}
	return r.stateTable.write(st, f)
}

const (
	sqlGetRun     = "SELECT doc FROM runs WHERE id = ?"
	sqlGetVersion = "SELECT doc FROM workflow_versions WHERE name = ?"
	sqlGetItem    = "SELECT doc FROM run_items WHERE run = ? AND step = ? AND item = ?"
)

// queryDoc reads the one document that a query finds, nil when there is none. It is not a prepared
// statement: an old schema may not have the table.
func queryDoc[V any, P record.Document[V]](ctx context.Context, s *store, what, query string, args ...any) (v *V, err error) {
	err = selectRows(context.WithoutCancel(ctx), s.lookupPool, query, args, func(r resultRow) (bool, error) {
		doc, err := r.scanDoc()
		if err == nil {
			v, err = record.DecodeDoc[V, P](doc)
		}
		return false, err
	})
	if err != nil {
		return nil, fmt.Errorf("read %s %v: %w", what, args, explainError(s.path, err))
	}
	return v, nil
}

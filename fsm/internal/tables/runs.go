package tables

import (
	"github.com/orrery-io/orrery/api/job"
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

func (s *Set) addRunTables(cfg Config) {
	maxBytes := int64(cfg.MaxJobCacheBytes) / 16
	s.WorkflowVersions = addCache(s, storage[model.Key, model.WorkflowVersion]{
		Spec: Spec{Name: "workflow_versions", KeyColumns: "name"},
		key:  nameKey,
	}, rowcache.Config[model.Key, model.WorkflowVersion]{
		Hash:     hashKey,
		RowBytes: RowBytes[model.WorkflowVersion],
		MaxRows:  maxCachedWorkflowVersions,
		MaxBytes: maxBytes,
	})

	s.Runs = addCache(s, storage[job.ID, model.Run]{
		Spec:       Spec{Name: "runs", KeyColumns: "id", indexColumns: "namespace, workflow, state, parent, wake, key, acts"},
		key:        idKey[job.ID],
		afterWrite: indexRuns,
		index: func(r *model.Run) []any {
			return []any{
				r.Namespace, r.Workflow, int64(r.State),
				record.NullIfZero(int64(record.ParentRunID(r))),
				record.NullIfZero(int64(record.RunWakeTime(r))),
				record.RunConcurrencyKeyColumn(r), record.NullIfZero(record.NeedsLeaderColumn(r)),
			}
		},
	}, rowcache.Config[job.ID, model.Run]{
		Hash:     hashID[job.ID],
		RowBytes: record.RunSize,
		MaxRows:  maxCachedRuns,
		MaxBytes: 2 * maxBytes,
		IsCold:   func(r *model.Run) bool { return r.State.Ended() },
	})

	s.RunItems = &RunItemTable{addCache(s, storage[job.StepRef, model.RunItem]{
		Spec:       Spec{Name: "run_items", KeyColumns: "run, step, item", indexColumns: "state"},
		afterWrite: indexRunItems,
		key:        func(ref job.StepRef) []any { return []any{int64(ref.Run), ref.Step, ref.Item} },
		index:      func(i *model.RunItem) []any { return []any{int64(i.State)} },
	}, rowcache.Config[job.StepRef, model.RunItem]{
		Hash:     func(ref job.StepRef) uint32 { return hashID(ref.Run) + hashID(ref.Item) },
		RowBytes: RowBytes[model.RunItem],
		MaxRows:  maxCachedRunItems,
		MaxBytes: maxBytes,
		IsCold:   func(i *model.RunItem) bool { return i.State.Ended() },
	})}
}

// RunItemTable is the table of loop items. When a workflow run is deleted, one SQL statement
// deletes all of the run's items.
type RunItemTable struct {
	*rowcache.Table[job.StepRef, model.RunItem]
}

// RemoveRun deletes the unflushed items of a deleted run. indexRuns deletes the stored items.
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
}

package query

import (
	"context"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/plantest"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/model"
)

// testJob returns a job in the default queue. If change is not nil, it is called to modify the
// job's spec.
func testJob(id job.ID, state job.State, change func(*model.Spec)) *model.Job {
	spec := model.Spec{Type: "email.send", Priority: job.DefaultPriority}
	if change != nil {
		change(&spec)
	}
	model.NormalizeSpec(&spec)
	return &model.Job{ID: id, Spec: &spec, State: state, Rev: 1, CreatedAt: 1, ReadyAt: 1, EventIndexes: []uint64{1}}
}

// newTestReader returns a Reader for a database that contains the given jobs.
func newTestReader(t *testing.T, jobs ...*model.Job) *Reader {
	t.Helper()
	db := plantest.OpenDB(t)
	set, err := tables.Load(t.Context(), db, tables.Config{})
	if err != nil {
		t.Fatal(err)
	}
	for _, j := range jobs {
		set.Jobs.Insert(j.ID, j)
	}
	set.TakeDirty(tables.FlushInfo{})
	if err := db.Write(database.WriteOptions{}, func(tx *database.Tx) error { return set.Write(tx) }); err != nil {
		t.Fatal(err)
	}
	set.MarkFlushed()
	live := &tables.LiveState{DB: db, Tables: set, MachineErr: func() error { return nil }, OnReadError: func(err error) {
		if database.IsMissingOrDamaged(err) {
			t.Error(err)
		}
	}}
	live.CurrentSchemaVersion.Store(int64(db.SchemaVersion()))
	return NewReader(live, func(context.Context) error { return nil })
}

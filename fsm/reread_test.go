package fsm

import (
	"bytes"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/tinylib/msgp/msgp"
)

// checkRowsRoundTrip proves, after each entry of each test, that the newest rows are the same when they are read back. Else the
// next version depends on whether a node had the row in memory. An empty list is read back as none, for one.
func (b *harness) checkRowsRoundTrip() {
	b.m.applyMu.Lock()
	defer b.m.applyMu.Unlock()
	rereadDirty(b.t, "jobs", b.m.state.jobs.Table)
	rereadDirty(b.t, "batches", b.m.state.batches.Table)
	rereadDirty(b.t, "run_items", b.m.state.runItems.Table)
	rereadDirty(b.t, "error_groups", b.m.state.errorGroups.Table)
	for _, k := range b.m.state.tables {
		if k, ok := k.(interface{ reread(testing.TB) }); ok {
			k.reread(b.t)
		}
	}
}

func (r *cachedTable[K, V]) reread(t testing.TB) { rereadDirty(t, r.tableSpec.name, r.table) }

func rereadDirty[K comparable, V any](t testing.TB, name string, table *rowcache.Table[K, V]) {
	skip, _ := table.Stats.Dirty()
	skip -= 4
	table.EachDirty(func(c rowcache.Change[K, V]) {
		if skip--; skip >= 0 || c.Row == nil {
			return
		}
		row, ok := any(c.Row).(msgp.Marshaler)
		if size, _ := table.SizeOf(c.Key); !ok || size > maxPackedJobBytes {
			return
		}
		doc, _ := row.MarshalMsg(nil)
		again := any(new(V))
		_, err := again.(msgp.Unmarshaler).UnmarshalMsg(doc)
		if read, _ := again.(msgp.Marshaler).MarshalMsg(nil); err != nil || !bytes.Equal(doc, read) {
			t.Errorf("row %v of %s is\n%q, and read back\n%q; %v", c.Key, name, doc, read, err)
		}
	})
}

// TestRun_isTheSameAfterARestart has a turn take all that a run was told, and the next one nothing, as at the end of
// a foreach.
func TestRun_isTheSameAfterARestart(t *testing.T) {
	t.Parallel()
	ended := func(restart bool) []byte {
		b := setupNewest(t)
		b.mustApply(&command.SetWorkflow{Name: "w", Source: []byte("steps: []")})
		id := b.mustApply(&command.StartRun{Spec: job.RunSpec{Workflow: "w", Version: 1, Depth: 1}}).Job
		b.mustApply(&command.TellRun{Run: id, Message: job.RunMessage{Kind: job.RunCancel}})
		b.mustApply(&command.AdvanceRun{Run: id, Change: job.RunTransition{Consumed: 1, Status: job.RunStatus{State: job.RunRunning}}})
		if restart {
			b.close()
			b.open()
		}
		b.mustApply(&command.AdvanceRun{Run: id, ExpectedTransition: 1, Change: job.RunTransition{Status: job.RunStatus{State: job.RunCancelled}, Ended: true}})
		r, err := b.m.WorkflowRun(t.Context(), id)
		if err != nil {
			t.Fatal(err)
		}
		doc, _ := r.MarshalMsg(nil)
		return doc
	}
	if with, without := ended(true), ended(false); !bytes.Equal(with, without) {
		t.Errorf("with a restart the run is\n%q, without\n%q", with, without)
	}
}

package fsm

import (
	"bytes"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/internal/segment"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/tinylib/msgp/msgp"
)

// checkRowsRoundTrip proves, after each entry of each test, that the newest rows are the same when they are read back. Else the
// next version depends on whether a node had the row in memory. An empty list is read back as none, for one.
func (b *harness) checkRowsRoundTrip() {
	b.m.live.ApplyMu.Lock()
	defer b.m.live.ApplyMu.Unlock()
	s := b.m.live.Tables
	rereadDirty(b.t, "jobs", s.Jobs.Table)
	rereadDirty(b.t, "keys", s.Keys)
	rereadDirty(b.t, "logHeads", s.LogHeads)
	rereadDirty(b.t, "logChunks", s.LogChunks)
	rereadDirty(b.t, "agents", s.Agents.Table)
	rereadDirty(b.t, "schedules", s.Schedules.Table)
	rereadDirty(b.t, "ticks", s.Ticks)
	rereadDirty(b.t, "namespaces", s.Namespaces)
	rereadDirty(b.t, "limits", s.Limits)
	rereadDirty(b.t, "rates", s.Rates)
	rereadDirty(b.t, "types", s.Types)
	rereadDirty(b.t, "settings", s.Settings)
	rereadDirty(b.t, "batches", s.Batches.Table)
	rereadDirty(b.t, "operations", s.Operations)
	rereadDirty(b.t, "errorGroups", s.ErrorGroups.Table)
	rereadDirty(b.t, "workflows", s.Workflows)
	rereadDirty(b.t, "workflowVersions", s.WorkflowVersions)
	rereadDirty(b.t, "runs", s.Runs)
	rereadDirty(b.t, "runItems", s.RunItems.Table)
	rereadDirty(b.t, "twins", s.Twins)
	rereadDirty(b.t, "sticky", s.Sticky)
}

func rereadDirty[K comparable, V any](t testing.TB, name string, table *rowcache.Table[K, V]) {
	skip, _ := table.Stats.Dirty()
	skip -= 4
	table.EachDirty(func(c rowcache.Change[K, V]) {
		if skip--; skip >= 0 || c.Row == nil {
			return
		}
		row, ok := any(c.Row).(msgp.Marshaler)
		if size, _ := table.SizeOf(c.Key); !ok || size > segment.MaxJobBytes {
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
		b.mustApply(&command.AdvanceRun{Run: id, Change: model.RunTransition{Consumed: 1, Status: job.RunStatus{State: job.RunRunning}}})
		if restart {
			b.close()
			b.open()
		}
		b.mustApply(&command.AdvanceRun{Run: id, ExpectedTransition: 1, Change: model.RunTransition{Status: job.RunStatus{State: job.RunCancelled}, Ended: true}})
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

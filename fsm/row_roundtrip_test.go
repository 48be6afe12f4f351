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

// checkRowsRoundTrip checks that decoding and re-encoding each unflushed row yields the same bytes.
// It is called after every log entry in every test.
//
// If a row changed in a round trip, a node that read the row from disk would diverge from a node
// that still had it in memory. A typical cause is an empty, non-nil list, which is decoded as nil.
func (ha *harness) checkRowsRoundTrip() {
	ha.machine.liveStore.ApplyMu.Lock()
	defer ha.machine.liveStore.ApplyMu.Unlock()
	s := ha.machine.liveStore.Tables
	checkDirtyRowsRoundTrip(ha.t, "jobs", s.Jobs.Table)
	checkDirtyRowsRoundTrip(ha.t, "logHeads", s.LogHeads)
	checkDirtyRowsRoundTrip(ha.t, "logChunks", s.LogChunks)
	checkDirtyRowsRoundTrip(ha.t, "agents", s.Agents.Table)
	checkDirtyRowsRoundTrip(ha.t, "schedules", s.Schedules.Table)
	checkDirtyRowsRoundTrip(ha.t, "ticks", s.Ticks)
	checkDirtyRowsRoundTrip(ha.t, "namespaces", s.Namespaces)
	checkDirtyRowsRoundTrip(ha.t, "limits", s.Limits)
	checkDirtyRowsRoundTrip(ha.t, "rates", s.RateLimitStates)
	checkDirtyRowsRoundTrip(ha.t, "types", s.Types)
	checkDirtyRowsRoundTrip(ha.t, "settings", s.Settings)
	checkDirtyRowsRoundTrip(ha.t, "batches", s.Batches.Table)
	checkDirtyRowsRoundTrip(ha.t, "operations", s.Operations)
	checkDirtyRowsRoundTrip(ha.t, "errorGroups", s.ErrorGroups.Table)
	checkDirtyRowsRoundTrip(ha.t, "workflows", s.Workflows)
	checkDirtyRowsRoundTrip(ha.t, "workflowVersions", s.WorkflowVersions)
	checkDirtyRowsRoundTrip(ha.t, "runs", s.Runs)
	checkDirtyRowsRoundTrip(ha.t, "runItems", s.RunItems.Table)
	checkDirtyRowsRoundTrip(ha.t, "twins", s.Twins)
	checkDirtyRowsRoundTrip(ha.t, "sticky", s.StickyKeys)
	checkDirtyRowsRoundTrip(ha.t, "rolloutLocks", s.RolloutLocks)
	checkDirtyRowsRoundTrip(ha.t, "artifacts", s.Artifacts)
	checkDirtyRowsRoundTrip(ha.t, "artifactChunks", s.ArtifactChunks)
	checkDirtyRowsRoundTrip(ha.t, "audit", s.Audit)
	checkDirtyRowsRoundTrip(ha.t, "quotas", s.Quotas)
	checkDirtyRowsRoundTrip(ha.t, "artifactUsage", s.ArtifactUsage)
	checkDirtyRowsRoundTrip(ha.t, "secrets", s.Secrets)
	checkDirtyRowsRoundTrip(ha.t, "channels", s.Channels)
	checkDirtyRowsRoundTrip(ha.t, "resource_owners", s.ResourceOwners)
	checkDirtyRowsRoundTrip(ha.t, "alerts", s.Alerts)
	checkDirtyRowsRoundTrip(ha.t, "identities", s.Identities)
	checkDirtyRowsRoundTrip(ha.t, "tokens", s.Tokens)
	checkDirtyRowsRoundTrip(ha.t, "joinTokens", s.JoinTokens)
	checkDirtyRowsRoundTrip(ha.t, "revokedKeys", s.RevokedKeys)
	checkDirtyRowsRoundTrip(ha.t, "enrollments", s.Enrollments)
}

func checkDirtyRowsRoundTrip[K comparable, V any](t testing.TB, name string, table *rowcache.Table[K, V]) {
	skip, _ := table.Stats.DirtyRowsAndBytes()
	skip -= 4
	table.EachDirty(func(c rowcache.Change[K, V]) {
		if skip--; skip >= 0 || c.Row == nil {
			return
		}
		row, ok := any(c.Row).(msgp.Marshaler)
		if size, _ := table.CachedRowBytes(c.Key); !ok || size > segment.MaxPackedJobBytes {
			return
		}
		doc, _ := row.MarshalMsg(nil)
		again := any(new(V))
		_, err := again.(msgp.Unmarshaler).UnmarshalMsg(doc)
		if read, _ := again.(msgp.Marshaler).MarshalMsg(nil); err != nil || !bytes.Equal(doc, read) {
			t.Errorf("row %v of %s changed in a round trip:\nbefore %q\nafter  %q\nerror %v", c.Key, name, doc, read, err)
		}
	})
}

// TestRunRowIsIdenticalAfterRestart checks that a run's row is the same whether or not the node
// restarts between two transitions. The first transition empties the run's inbox and the second
// consumes no messages, as happens at the end of a foreach step.
func TestRunRowIsIdenticalAfterRestart(t *testing.T) {
	t.Parallel()
	ended := func(restart bool) []byte {
		h := newHarness(t, Config{})
		h.mustApply(&command.SetWorkflow{Name: "w", Source: []byte("steps: []")})
		id := h.mustApply(&command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1, Depth: 1}}).Job
		h.mustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunCancel}})
		h.mustApply(&command.AdvanceRun{Run: id, Transition: model.RunTransition{ConsumedMessageCount: 1, Status: model.RunStatus{State: job.RunRunning}}})
		if restart {
			h.close()
			h.open()
		}
		h.mustApply(&command.AdvanceRun{Run: id, ExpectedTransitionCount: 1, Transition: model.RunTransition{Status: model.RunStatus{State: job.RunCancelled}, RunEnded: true}})
		r, err := h.machine.WorkflowRun(t.Context(), id)
		if err != nil {
			t.Fatal(err)
		}
		doc, _ := r.MarshalMsg(nil)
		return doc
	}
	if with, without := ended(true), ended(false); !bytes.Equal(with, without) {
		t.Errorf("the run differs:\nwith a restart    %q\nwithout a restart %q", with, without)
	}
}

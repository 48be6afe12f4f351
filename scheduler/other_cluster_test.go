package scheduler

import (
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestHelloFromUnrelatedClusterIsRejected(t *testing.T) {
	t.Parallel()
	runWithWrappedMachine(t, Config{}, func(real stateMachine) stateMachine {
		return &fixedSettingsMachine{stateMachine: real, settings: &model.SettingsRow{FormerClusterIDs: []string{"former"}}}
	}, func(h *harness) {
		a := h.connectAgent("x", 1)
		id := h.submitJob(model.Spec{})
		running := a.acceptOnlyDispatch()
		a.disconnect()
		a.hello.ClusterID = "unrelated"
		a.connectExpectingRejection(wire.CodeOtherCluster)
		for _, accepted := range []string{h.machine.ClusterID(), "former"} {
			a.hello.ClusterID = accepted
			if w := a.connect(); w.ClusterID != h.machine.ClusterID() || len(w.RevokedAttempts) > 0 {
				t.Errorf("hello from cluster %q: got %+v, want this cluster's ID and no revoked attempts", accepted, w)
			}
		}
		a.completeAttempt(running)
		h.wantJobState(id, job.Completed)
	})
}

func TestReportsFromBeforeForeignRestoreAreRejected(t *testing.T) {
	t.Parallel()
	m := &fixedSettingsMachine{settings: new(model.SettingsRow)}
	runWithWrappedMachine(t, Config{}, func(real stateMachine) stateMachine {
		m.stateMachine = real
		return m
	}, func(h *harness) {
		a := h.connectAgent("x", 1)
		id := h.submitJob(model.Spec{})
		d := a.acceptOnlyDispatch()
		a.disconnect()
		h.stopTerm()
		m.settings = &model.SettingsRow{ForeignRestoreIndex: uint64(d.Fence) + 1, RestoredAt: job.TimeOf(time.Now()), RestoreDelayDuration: 40 * job.Second}
		h.startTerm()
		if w := a.connect(); len(w.RevokedAttempts) != 1 {
			t.Errorf("got revoked attempts %v, want the attempt from before the restore", w.RevokedAttempts)
		}
		for _, state := range []job.State{job.Dispatched, job.Pending} {
			h.wantJobState(id, state)
			a.sendMessages(
				wire.Message{Log: &wire.Log{Job: id, Fence: d.Fence, Lines: []wire.LogLine{{Seq: 1}}}},
				wire.Message{Checkpoint: &wire.Checkpoint{Job: id, Fence: d.Fence, Seq: 1, Data: job.JSON("1")}},
				wire.Message{Result: &wire.Result{Job: id, Fence: d.Fence, Outcome: job.OutcomeCompleted.String()}},
			)
			if !slices.ContainsFunc(a.peekInbox(), func(m wire.Message) bool { return m.ResultAck != nil && !m.ResultAck.Accepted }) {
				t.Errorf("job is %s: the result was not rejected", state)
			}
			h.advanceClock(15 * time.Second)
		}
		if j := h.wantJobState(id, job.Pending); len(j.CheckpointData()) > 0 || j.Attempts[0].HasLog {
			t.Errorf("got %+v, want no checkpoint and no log", j)
		}
		h.advanceClock(11 * time.Second)
		a.completeAttempt(a.acceptOnlyDispatch())
		h.wantJobState(id, job.Completed)
	})
}

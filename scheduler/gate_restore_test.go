package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// fixedSettingsMachine returns fixed settings, to simulate a recent restore.
type fixedSettingsMachine struct {
	stateMachine
	settings *model.SettingsRow
}

func (m *fixedSettingsMachine) Settings() *model.SettingsRow { return m.settings }

func TestDispatchIsDelayedAfterRestore(t *testing.T) {
	t.Parallel()
	m := new(fixedSettingsMachine)
	runWithWrappedMachine(t, Config{}, func(real stateMachine) stateMachine {
		m.stateMachine = real
		m.settings = &model.SettingsRow{RestoredAt: job.TimeOf(time.Now()), RestoreDelayDuration: 20 * job.Second}
		return m
	}, func(h *harness) {
		a := h.connectAgent("x", 1)
		id := h.submitJob(model.Spec{})
		h.advanceClock(19 * time.Second)
		h.wantJobState(id, job.Pending)
		if reasons, err := h.scheduler.Explain(h.t.Context(), id); err != nil || len(reasons) != 1 || reasons[0].Kind != api.ReasonRestoreDelay {
			t.Errorf("Explain() = %v, %v; want one RestoreDelay reason", reasons, err)
		} else if want := m.settings.RestoredAt.Add(20 * job.Second); reasons[0].Until != want {
			t.Errorf("the delay ends at %s, want %s", reasons[0].Until, want)
		}
		h.advanceClock(2 * time.Second)
		a.completeAttempt(a.acceptOnlyDispatch())
		h.wantJobState(id, job.Completed)
	})
}

func TestRemoteBlockEndsWithItsJob(t *testing.T) {
	t.Parallel()
	runWithWrappedMachine(t, Config{}, func(real stateMachine) stateMachine {
		restoredAt := job.TimeOf(time.Now().Add(-time.Hour))
		return &fixedSettingsMachine{real, &model.SettingsRow{RestoredAt: restoredAt, RestoreDelayDuration: job.Minute}}
	}, func(h *harness) {
		a := h.connectAgent("x", 1)
		a.hello.Capabilities = []job.Capability{{Type: "work", RemoteTimeoutMillis: 60_000}}
		a.connect()
		long := h.submitJob(model.Spec{Timeout: 30 * job.Day})
		short := h.submitJob(model.Spec{})
		h.advanceClock(2*remoteBlockRecheckInterval - time.Second)
		h.wantJobState(long, job.Pending)
		h.wantJobState(short, job.Pending)
		h.mustApply(&command.Cancel{Job: long})
		h.advanceClock(2 * time.Second)
		a.completeAttempt(a.acceptOnlyDispatch())
		h.wantJobState(short, job.Completed)
	})
}

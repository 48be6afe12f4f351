package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// restoredMachine is a machine whose state was restored a moment ago.
type restoredMachine struct {
	machine
	row *model.SettingsRow
}

func (m *restoredMachine) Settings() *model.SettingsRow { return m.row }

func TestDispatchIsHeldAfterRestore(t *testing.T) {
	t.Parallel()
	m := new(restoredMachine)
	runTestWithMachine(t, Config{}, func(real machine) machine {
		m.machine = real
		m.row = &model.SettingsRow{RestoredAt: job.TimeOf(time.Now()), RestoreHold: 20 * job.Second}
		return m
	}, func(b *harness) {
		x := b.connectAgent("x", 1)
		id := b.submit(job.Spec{})
		b.advance(19 * time.Second)
		b.wantState(id, job.Pending)
		if reasons, err := b.scheduler.Explain(t.Context(), id); err != nil || len(reasons) != 1 || reasons[0].Kind != RestoreHold {
			t.Errorf("it waits because of %v, %v", reasons, err)
		}
		b.advance(2 * time.Second)
		x.complete(x.acceptOne())
		b.wantState(id, job.Completed)
	})
}

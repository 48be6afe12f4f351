package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// afterRestore is a machine whose state was restored a moment ago.
type afterRestore struct {
	machine
	row *model.SettingsRow
}

func (m *afterRestore) Settings() *model.SettingsRow { return m.row }

func TestDispatchIsHeldAfterRestore(t *testing.T) {
	t.Parallel()
	m := new(afterRestore)
	runTestOn(t, Config{}, func(real machine) machine {
		m.machine = real
		m.row = &model.SettingsRow{RestoredAt: job.TimeOf(time.Now()), RestoreHold: 20 * job.Second}
		return m
	}, func(b *harness) {
		x := b.agent("x", 1)
		id := b.submit(job.Spec{})
		b.advance(19 * time.Second)
		b.wantState(id, job.Pending)
		if why, err := b.s.Explain(t.Context(), id); err != nil || len(why) != 1 || why[0].Kind != Restored {
			t.Errorf("it waits because of %v, %v", why, err)
		}
		b.advance(2 * time.Second)
		x.complete(x.acceptOne())
		b.wantState(id, job.Completed)
	})
}

package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/runs"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestRolloutLockIsBoundedAndPruned(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("x")})
	var newest job.ID
	for range 2 * runs.MaxLockUses {
		newest = h.MustApply(&command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1, Depth: 1, LoopStep: "s", ConcurrencyKey: "app/a"}}).Job
		h.MustApply(&command.SendRunMessage{Run: newest, Message: model.RunMessage{Kind: model.RunAdmit}})
	}
	locks, key := h.Live().Tables.RolloutLocks, model.KeyOf("", "app/a")
	h.MustApply(&command.DeleteRuns{Runs: []job.ID{newest}, OldestRun: newest})
	if row, _ := locks.Peek(key); row == nil || len(row.Uses) != runs.MaxLockUses || row.Uses[0].Target != 0 {
		t.Fatalf("got the lock %+v, want %d uses, of which the first is permanent", row, runs.MaxLockUses)
	}
	h.MustApply(&command.DeleteRuns{Runs: []job.ID{newest}, OldestRun: newest + 1})
	if row, _ := locks.Peek(key); row != nil {
		t.Errorf("the lock %+v remains although no older run exists", row)
	}
}

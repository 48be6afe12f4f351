package retention

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestFinishedBatchesExpire(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		setDurationSetting(l, "retention_completed", job.Hour)
		setDurationSetting(l, "retention_cancelled", 3*job.Hour)
		exists := func(id job.ID) bool {
			_, err := l.Machine.Batch(t.Context(), id)
			return err == nil
		}
		empty := l.MustApply(&command.CreateBatch{})[0].Job
		open := l.MustApply(&command.CreateBatch{KeepOpen: true})[0].Job
		r := l.MustApply(&command.CreateBatch{Jobs: []command.Submit{*submitCommand(model.Spec{})}})[0]
		l.MustApply(&command.Cancel{Job: r.Jobs[0]})
		for _, name := range []string{"deleted", "recreated"} {
			l.MustApply(&command.SetNamespace{Name: name})
			results, err := l.Propose(t.Context(), command.Item{Namespace: name, Command: &command.CreateBatch{KeepOpen: true}})
			if err != nil || results[0].Err != nil {
				t.Fatal(results, err)
			}
			l.MustApply(&command.DeleteNamespace{Name: name})
		}
		l.MustApply(&command.SetNamespace{Name: "recreated"})
		sweepAfter(l, 50*time.Minute)
		if !exists(empty) || l.Machine.CountBatches()[job.BatchOpen] != 1 {
			t.Error("after 50m, want the empty batch kept and the batches of the deleted namespaces deleted")
		}
		sweepAfter(l, 20*time.Minute)
		if exists(empty) || !exists(r.Job) {
			t.Error("after 70m, want the empty batch deleted and the batch with a cancelled job kept")
		}
		sweepAfter(l, 2*time.Hour)
		if exists(r.Job) || !exists(open) {
			t.Error("after 190m, want the batch with a cancelled job deleted and the open batch kept")
		}
	})
}

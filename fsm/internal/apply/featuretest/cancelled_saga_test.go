package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestBulkRetrySkipsCancelledSaga(t *testing.T) {
	f := newSagaFixture(t, nil)
	f.cancelUndecided()
	if n := f.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{f.id}}).AffectedCount; n != 0 {
		t.Fatal("a bulk retry has continued the cancelled job")
	}

	f.MustApply(&command.RollBackJob{Job: f.id})
	f.compensation("charge").fail()
	f.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{f.id}})
	f.undo("charge")
	f.WantJobState(f.id, job.Cancelled)
}

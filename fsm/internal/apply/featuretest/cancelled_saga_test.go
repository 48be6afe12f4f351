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

func TestCancellationOfSuspendedChild(t *testing.T) {
	sleep := func(child stepsFixture) {
		child.wantWait("nap", "", job.Day, "pending")
		child.suspend("nap")
	}
	for name, test := range map[string]struct {
		before      func(child stepsFixture)
		isUndecided bool
	}{
		"that has only waited": {before: sleep},
		"in a block with nothing to undo": {before: func(child stepsFixture) {
			child.begin("look")
			child.steps("look")
			sleep(child)
		}},
		"after a step": {isUndecided: true, before: func(child stepsFixture) {
			child.steps("ship")
			sleep(child)
		}},
		"whose own child is running": {isUndecided: true, before: func(child stepsFixture) {
			child.child(child.spawn(child.childPage(job.StepInvoke, 1))[0])
			child.suspend("s")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSagaFixture(t, nil)
			f.compensated("charge")
			f.begin("s", ofChildren)
			child := f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
			f.suspend("s")
			test.before(child)

			f.MustApply(&command.Cancel{Job: f.id})
			if test.isUndecided {
				f.wantUndecided(`"s" was interrupted`)
				return
			}
			f.undo("charge")
			f.WantJobState(f.id, job.Cancelled)
		})
	}
}

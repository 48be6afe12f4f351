package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestOwedRollbackCountsTowardPendingJobsQuota(t *testing.T) {
	for name, settle := range map[string]func(f stepsFixture){
		"rollback": func(f stepsFixture) {
			f.MustApply(&command.RollBackJob{Job: f.id})
			f.compensation("charge").fail()
			mustExceedQuota(f.Harness, machinetest.SubmitCommand(nil), job.QuotaPendingJobs)
			f.MustApply(&command.RollBackJob{Job: f.id})
			f.undo("charge")
		},
		"retry":    stepsFixture.retry,
		"deletion": func(f stepsFixture) { f.MustApply(&command.Delete{Jobs: []job.ID{f.id}, Force: true}) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newSagaFixture(t, nil)
			f.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{PendingJobs: 1}})
			f.compensated("charge")
			f.fail()
			f.Reopen()
			mustExceedQuota(f.Harness, machinetest.SubmitCommand(nil), job.QuotaPendingJobs)

			settle(f)
			if n := f.Machine.QuotaUsage("", f.Now).PendingJobs; n != 0 {
				t.Errorf("the usage is %d pending jobs, want 0", n)
			}
		})
	}
}

func TestChildStaysUndecidedUntilItsParentResumesIt(t *testing.T) {
	for name, settle := range map[string]func(parent, child stepsFixture){
		"the parent resumes it": func(parent, child stepsFixture) {
			parent.spawn(parent.childPage(job.StepInvoke, 1))
			child.dispatch()
			child.begin("pay")
			child.steps("pay")
			child.MustApply(child.saga(command.SagaFinish, ""))
			child.complete("1")
			child.WantJobState(child.id, job.Completed)
		},
		"the parent fails first": func(parent, child stepsFixture) {
			parent.fail()
			if !child.Job(child.id).OwesRollback() {
				child.T.Fatal("the child's compensation is no longer owed")
			}
			child.MustApply(&command.RollBackJob{Job: child.id})
			child.undo("seat")
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSagaFixture(t, nil)
			child := f.child(f.spawn(f.childPage(job.StepInvoke, 1))[0])
			child.compensated("seat")
			child.begin("card!")
			child.steps("card!")
			child.rethrow("card!")
			child.wantUndecided("no error left the block")
			f.rethrow("s")

			f.MustApply(&command.Retry{Job: child.id, From: "card!"})
			f.dispatch()
			settle(f, child)
			f.CheckConsistency()
		})
	}
}

package fsm_test

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// batchCommand returns a command that creates, closes, cancels or deletes a batch.
func (a *logGenerator) batchCommand() command.Command {
	switch a.rng.IntN(12) {
	case 0:
		return &command.CancelBatch{Batch: a.randomRecentBatchID(), Reason: "why"}
	case 1, 2:
		return &command.DeleteBatches{Batches: []job.ID{a.randomRecentBatchID(), a.randomRecentBatchID()}, AllNamespaces: a.oneIn(2)}
	case 3, 4, 5, 6:
		return &command.CloseBatch{Batch: a.randomRecentBatchID()}
	}
	c := &command.CreateBatch{KeepOpen: !a.oneIn(3), Jobs: a.randomSubmitGroup()}
	for i := range c.Jobs {
		c.Jobs[i].Spec.Batch = 0
	}
	for _, at := range []**model.Template{&c.Spec.OnSuccess, &c.Spec.OnFailure, &c.Spec.OnComplete} {
		if a.oneIn(2) {
			t := a.randomTemplate()
			t.Unique = nil
			*at = &t
		}
	}
	if a.oneIn(2) {
		c.Spec.Parent = a.randomRecentBatchID()
		c.CallerAttempt = &command.AttemptRef{Job: a.jobInState(job.Dispatched, job.Running)}
	}
	return c
}

// scheduleCommand returns a command for one of a few schedules. The command usually depends on that
// schedule's current state.
func (a *logGenerator) scheduleCommand() command.Command {
	name := fmt.Sprint("schedule-", a.rng.IntN(4))
	s, err := a.modelHarness.Machine.Schedule(model.Key(name))
	if err != nil || a.oneIn(30) {
		s = &model.Schedule{}
	}
	switch n := a.rng.IntN(30); {
	case s.Rev == 0 || n < 3:
		c := &command.SetSchedule{Name: name, ExpectedRev: s.Rev, IntervalAnchor: 1000, Spec: model.ScheduleSpec{
			Expressions: []string{"@daily"}, Overlap: job.OverlapPolicy(a.rng.IntN(4)), Template: a.randomTemplate(),
		}}
		model.NormalizeScheduleSpec(&c.Spec)
		if s.Rev == 0 || a.oneIn(2) {
			c.TickCursor, c.NextTickAt = a.modelHarness.Now, a.nearFuture()
		}
		return c
	case n < 6:
		return &command.PauseSchedule{Name: name, Paused: n < 5, Reason: "why", Until: a.nearFuture()}
	case n == 6:
		return &command.DeleteSchedule{Name: name, ExpectedRev: s.Rev}
	case n == 7:
		return &command.TriggerSchedule{Schedule: name, Reason: "by hand"}
	case n == 8:
		times := a.rng.IntN(5)
		if a.oneIn(20) {
			times = 2 * job.MaxTicksKept
		}
		return &command.TriggerSchedule{Schedule: name, BackfillTimes: make([]job.Time, times)}
	case n < 20 && len(s.OpenJobs) > 0:
		return &command.Cancel{Job: pick(a, s.OpenJobs...), Reason: "make way"}
	default:
		return &command.RecordTick{
			Schedule: name, ScheduleRev: s.Rev, Planned: max(s.TickCursor, a.modelHarness.Now-5) + job.Time(a.rng.IntN(4)), Count: 1 + a.rng.IntN(3),
			Action: job.TickAction(1 + a.rng.IntN(7)), Reason: "so", NextTickAt: a.nearFuture(),
		}
	}
}

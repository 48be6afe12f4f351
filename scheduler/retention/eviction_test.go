package retention

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workload"
)

func TestSizeLimitKeepsStepJobsUntilTheRootRunFinishes(t *testing.T) {
	runSizeTest(t, func(t *testing.T, s *sizeTest) {
		s.setLimit(1)
		s.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("steps: []")})
		root := startChildRuns(s.FakeRaftLog, 0)[0]
		child := startChildRuns(s.FakeRaftLog, root)[0]
		var steps []job.ID
		for i, run := range []job.ID{root, child} {
			step := submitCommand(model.Spec{})
			step.RunStep = &job.StepRef{Run: run, Step: "b"}
			running := []model.RunStep{{ID: "b", State: job.StepRunning}}
			if run == root {
				running = append(running, model.RunStep{ID: "a", State: job.StepRunning, Run: child})
			}
			s.MustApply(&command.AdvanceRun{Run: run, JobsToSubmit: []command.Submit{*step}, Transition: model.RunTransition{
				Status: model.RunStatus{State: job.RunRunning}, ChangedSteps: running,
			}})
			steps = append(steps, s.finish(child+job.ID(1+i), job.Completed, 1))
		}
		for _, run := range []job.ID{child, root} {
			s.expect("whole", steps...)
			status := model.RunStatus{State: job.RunCompleted, FinishedAt: job.TimeOf(time.Now())}
			s.MustApply(&command.AdvanceRun{Run: run, ExpectedTransitionCount: 1, Transition: model.RunTransition{ConsumedMessageCount: 1, Status: status, RunEnded: true}})
			advanceClock(12 * time.Minute)
		}
		s.expect("deleted", steps...)
		wantStoredRuns(t, s.FakeRaftLog, 0)
	})
}

func TestSizeLimitKeepsNestedBatchUntilTheOuterCallbackFinishes(t *testing.T) {
	runSizeTest(t, func(t *testing.T, s *sizeTest) {
		s.setLimit(1)
		work := *submitCommand(model.Spec{})
		outer := s.MustApply(&command.CreateBatch{KeepOpen: true, Spec: model.BatchSpec{OnComplete: &model.Template{Spec: work.Spec}}})[0].Job
		inner := s.MustApply(&command.CreateBatch{Spec: model.BatchSpec{Parent: outer}, Jobs: []command.Submit{work}})[0]
		member := s.finish(inner.Jobs[0], job.Completed, 1)
		advanceClock(7 * time.Minute)
		s.expect("whole", member)

		s.MustApply(&command.CloseBatch{Batch: outer})
		advanceClock(7 * time.Minute)
		s.expect("whole", member)

		b, err := s.Machine.Batch(t.Context(), outer)
		if err != nil {
			t.Fatal(err)
		}
		s.finish(b.Callbacks.Complete, job.Completed, 1)
		advanceClock(2 * time.Minute)
		s.expect("deleted", member)
	})
}

// completeJobs runs n jobs to completion. Realistic jobs have a key, a payload, a log and a result.
func (s *sizeTest) completeJobs(n int, spec model.Spec, realistic bool) (ids []job.ID) {
	var submits, dispatches, ends []command.Command
	for range n {
		if realistic {
			spec.IdempotencyKey, spec.Payload = s.content.Key(), s.content.JSON(workload.PayloadBytes)
		}
		submits = append(submits, submitCommand(spec))
	}
	for _, r := range s.MustApply(submits...) {
		ids = append(ids, r.Job)
		dispatches = append(dispatches, &command.Dispatch{Job: r.Job, Assign: command.Assignment{Agent: "x", Session: "1", Node: "n1"}})
	}
	for i, r := range s.MustApply(dispatches...) {
		end := &command.FinishAttempt{Job: ids[i], Fence: job.Fence(r.Index), Outcome: job.OutcomeCompleted, NextState: job.Completed}
		if realistic {
			log := &command.AppendLog{Job: end.Job, Fence: end.Fence, Agent: "x"}
			for seq := range int64(workload.LogLines) {
				log.Lines = append(log.Lines, job.LogLine{Seq: seq + 1, Text: s.content.LogLine()})
			}
			ends, end.Result = append(ends, log), s.content.JSON(workload.ResultBytes)
		}
		ends = append(ends, end)
	}
	s.MustApply(ends...)
	return ids
}

func (s *sizeTest) usedBytes() int64 {
	s.t.Helper()
	if err := s.Machine.Flush(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
	usage, err := s.Machine.DiskUsage(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	return usage.UsedBytes
}

func TestSizeLimitRechecksKeptJobsWhileMoreArrive(t *testing.T) {
	testenv.SkipIfShort(t)
	runSizeTest(t, func(t *testing.T, s *sizeTest) {
		s.setLimit(1)
		openBatch := func() job.ID { return s.MustApply(&command.CreateBatch{KeepOpen: true})[0].Job }
		first, second := openBatch(), openBatch()
		advanceClock(30 * time.Second)
		kept := s.completeJobs(1, model.Spec{Batch: first}, false)
		for range 20 { // each round adds more to the rescan delay than it lasts
			s.completeJobs(1000, model.Spec{Batch: second}, false)
			advanceClock(5 * time.Second)
		}
		advanceClock(minKeep.Duration() - 90*time.Second)
		s.expect("whole", kept...)
		s.MustApply(&command.CloseBatch{Batch: first})
		advanceClock(2 * time.Minute)
		s.expect("deleted", kept...)
	})
}

func TestSizeLimitKeepsDependencyOfDeadLetter(t *testing.T) {
	runSizeTest(t, func(t *testing.T, s *sizeTest) {
		s.setLimit(1)
		dependency := s.submit(model.Spec{})
		dependent := s.submit(model.Spec{DependsOn: &job.DependsOn{Jobs: []job.ID{dependency}}})
		s.MustApply(&command.Cancel{Job: dependency})
		advanceClock(10 * time.Minute)
		s.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{dependent}})
		if j, err := s.Machine.Job(t.Context(), dependent); err != nil || len(j.WaitingFor) != 1 {
			t.Fatalf("the retried job does not wait for its dependency: %+v, %v", j, err)
		}
		s.MustApply(&command.Cancel{Job: dependent})
		advanceClock(10 * time.Minute)
		s.expect("deleted", dependent, dependency)
	})
}

func TestSizeLimitRechecksKeptJobsWhenSettingsChange(t *testing.T) {
	runSizeTest(t, func(t *testing.T, s *sizeTest) {
		keyed := s.submit(model.Spec{IdempotencyKey: "k"})
		s.MustApply(&command.Cancel{Job: keyed})
		batch := s.MustApply(&command.CreateBatch{KeepOpen: true})[0].Job
		member := s.completeJobs(1, model.Spec{Batch: batch}, false)[0]
		advanceClock(6 * time.Minute)
		s.setLimit(1)
		advanceClock(2 * idleSizeCheckInterval)
		s.expect("whole", keyed, member)

		setDurationSetting(s.FakeRaftLog, "idempotency_key_lifetime", job.Second)
		advanceClock(2 * idleSizeCheckInterval)
		s.expect("deleted", keyed)

		s.MustApply(&command.CloseBatch{Batch: batch})
		s.setLimit(2)
		advanceClock(2 * idleSizeCheckInterval)
		s.expect("deleted", member)
	})
}

package retention

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workload"
)

type sizeTest struct {
	*fsmtest.FakeRaftLog
	t       *testing.T
	service *Service
	content *workload.Generator
}

func runSizeTest(t *testing.T, f func(t *testing.T, s *sizeTest)) {
	t.Helper()
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		t.Helper()
		service := New(Config{Machine: l.Machine, Propose: l.Propose, SchedulerFeedIndex: func() uint64 { return 0 }})
		defer l.StartLeaderService(service.Lead)()
		f(t, &sizeTest{l, t, service, workload.New(1)})
	})
}

func (s *sizeTest) finish(id job.ID, state job.State, logLines int) job.ID {
	fence := job.Fence(s.MustApply(&command.Dispatch{Job: id, Assign: command.Assignment{Agent: "x", Session: "1", Node: "n1"}})[0].Index)
	log := &command.AppendLog{Job: id, Fence: fence, Agent: "x"}
	for i := range logLines {
		log.Lines = append(log.Lines, job.LogLine{Seq: int64(i + 1), Text: string(s.content.JSON(1000))})
	}
	end := &command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeFailed, NextState: state}
	if state == job.Completed {
		end.Outcome, end.Result = job.OutcomeCompleted, s.content.JSON(6000)
	}
	s.MustApply(log, end)
	return id
}

func (s *sizeTest) submit(spec model.Spec) job.ID { return s.MustApply(submitCommand(spec))[0].Job }

func (s *sizeTest) setLimit(bytes int64) {
	s.MustApply(&command.SetSettings{Set: []model.SettingValue{{Name: "retention_size", Value: bytes}}})
}

func (s *sizeTest) expect(want string, ids ...job.ID) {
	s.t.Helper()
	for _, id := range ids {
		got := "whole"
		if j, err := s.Machine.Job(s.t.Context(), id); err != nil {
			got = "deleted"
		} else if j.Trimmed && len(j.Payload)+len(j.Result)+len(j.InlineLogs) == 0 {
			got = "trimmed"
		}
		if got != want {
			s.t.Fatalf("job %d is %s, want %s", id, got, want)
		}
	}
}

func TestSizeLimitRemovesOnlyTheOldestExcess(t *testing.T) {
	testenv.SkipIfShort(t)
	for _, tt := range []struct {
		want           string
		jobs, logLines int
	}{{"deleted", 600, 1}, {"trimmed", 600, 1}, {"trimmed", 80, 50}} {
		runSizeTest(t, func(t *testing.T, s *sizeTest) {
			dead := s.finish(s.submit(model.Spec{MaxAttempts: 1}), job.Failed, 1)
			var ids []job.ID
			for i := range tt.jobs {
				var spec model.Spec
				if tt.want == "trimmed" {
					spec.IdempotencyKey = strconv.Itoa(i)
				}
				ids = append(ids, s.finish(s.submit(spec), job.Completed, tt.logLines))
			}
			advanceClock(61 * time.Minute)
			const limit = 5 << 19
			s.setLimit(limit)
			advanceClock(time.Minute)
			if used, unmet := s.service.SizeStatus(); used > limit || used < limit*85/100 || unmet {
				t.Errorf("%+v: %d bytes used (unmet: %t), want slightly less than %d", tt, used, unmet, limit)
			}
			s.expect(tt.want, ids[:tt.jobs/10]...)
			s.expect("whole", append(ids[tt.jobs*3/4:], dead)...)

			// A new leader must not have to read past the trimmed jobs.
			err := s.Machine.Query().EachFinished(t.Context(), new(query.FinishedScan), job.TimeOf(time.Now()), func(f *query.Finished) bool {
				if len(f.Jobs) == 0 {
					t.Error("the index still lists trimmed jobs")
				}
				return true
			})
			if err != nil {
				t.Fatal(err)
			}
		})
	}
}

func TestSizeLimitKeepsWhatIsNeeded(t *testing.T) {
	runSizeTest(t, func(t *testing.T, s *sizeTest) {
		s.setLimit(1)
		complete := func(spec model.Spec) job.ID { return s.finish(s.submit(spec), job.Completed, 1) }
		keySpec, uniqueSpec := model.Spec{IdempotencyKey: "k"}, model.Spec{Unique: &model.Unique{Digest: "d", Period: job.Day}}
		plain, keyed, unique, input := complete(model.Spec{}), complete(keySpec), complete(uniqueSpec), complete(model.Spec{})
		dependent := s.submit(model.Spec{DependsOn: &job.DependsOn{Jobs: []job.ID{input}}})
		batch := s.MustApply(&command.CreateBatch{Jobs: []command.Submit{*submitCommand(model.Spec{}), *submitCommand(model.Spec{})}})[0]
		member := s.finish(batch.Jobs[0], job.Completed, 1)
		dead := s.finish(s.submit(model.Spec{MaxAttempts: 1}), job.Failed, 1)
		keyedDead := s.finish(s.submit(model.Spec{MaxAttempts: 1, IdempotencyKey: "dead"}), job.Failed, 1)
		backlog := []job.ID{s.submit(model.Spec{Payload: s.content.JSON(900_000)}), s.submit(model.Spec{Payload: s.content.JSON(900_000)})}

		advanceClock(4 * time.Minute)
		s.expect("whole", plain, keyed, unique)
		if _, unmet := s.service.SizeStatus(); !unmet {
			t.Error("the limit is not reported as unmet")
		}
		advanceClock(2 * time.Minute)
		s.expect("deleted", plain)
		s.expect("trimmed", keyed, unique)
		s.expect("whole", input, member, dead)
		if got, want := []job.ID{s.submit(keySpec), s.submit(uniqueSpec)}, []job.ID{keyed, unique}; !slices.Equal(got, want) {
			t.Errorf("repeated submissions returned jobs %v, want %v", got, want)
		}
		if r, err := s.Propose(t.Context(), command.Item{Command: &command.Retry{Job: keyed}}); err != nil || r[0].Err == nil {
			t.Errorf("retry of a trimmed job: %+v, %v; want a rejection", r, err)
		}

		s.finish(dependent, job.Completed, 1)
		s.finish(batch.Jobs[1], job.Completed, 1)
		advanceClock(time.Hour)
		s.expect("deleted", input, member, dead)
		s.expect("whole", append(backlog, keyedDead)...)
		if _, err := s.Machine.Batch(t.Context(), batch.Job); job.KindOf(err) != job.NotFound {
			t.Errorf("the finished batch was not deleted: %v", err)
		}

		setDurationSetting(s.FakeRaftLog, "idempotency_key_lifetime", job.Hour)
		advanceClock(3 * time.Minute)
		s.expect("deleted", keyed, keyedDead)
		s.expect("trimmed", unique)
		s.setLimit(model.SettingOff)
		advanceClock(time.Minute)
		if _, unmet := s.service.SizeStatus(); unmet {
			t.Error("the limit is still reported as unmet")
		}
	})
}

func TestSizeLimitDeletesRuns(t *testing.T) {
	runSizeTest(t, func(t *testing.T, s *sizeTest) {
		s.setLimit(1)
		s.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("steps: []")})
		start := func(key string, parent *job.StepRef) job.ID {
			return s.MustApply(&command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1, Depth: 1, Parent: parent}, IdempotencyKey: key})[0].Job
		}
		end := func(id job.ID, state job.RunState) job.ID {
			status := model.RunStatus{State: state, FinishedAt: job.TimeOf(time.Now())}
			s.MustApply(&command.AdvanceRun{Run: id, Transition: model.RunTransition{Status: status, RunEnded: true}})
			return id
		}
		open := start("", nil)
		kept := []job.ID{
			open, end(start("", &job.StepRef{Run: open, Step: "a"}), job.RunCompleted),
			end(start("key", nil), job.RunCompleted), end(start("", nil), job.RunFailed),
		}
		plain := end(start("", nil), job.RunCompleted)
		advanceClock(20 * time.Minute)
		for _, id := range append(kept, plain) {
			if _, err := s.Machine.WorkflowRun(t.Context(), id); (err != nil) != (id == plain) {
				t.Errorf("run %d: %v; want only run %d deleted", id, err, plain)
			}
		}
	})
}

package detector

import (
	"reflect"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/internal/failures"
)

var mail = model.ResultSubject{Queue: "default", Type: "mail"}

func failJobs(t *testing.T, l *fsmtest.FakeRaftLog, n int) {
	t.Helper()
	for range n {
		submit := &command.Submit{Spec: model.Spec{Queue: mail.Queue, Type: mail.Type}, Assign: &command.Assignment{Agent: "a", Session: "s"}}
		j, err := l.Machine.Job(t.Context(), l.MustApply(submit)[0].Job)
		if err != nil {
			t.Fatal(err)
		}
		l.MustApply(&command.FinishAttempt{Job: j.ID, Fence: j.Fence, Outcome: job.OutcomeFailed, NextState: job.Failed, Error: &job.Failure{Kind: "error", Message: "boom"}})
	}
}

func onlyLog(l *fsmtest.FakeRaftLog) *record.ResultLog {
	return &l.Machine.ResultLogs(func(*record.ResultLog) bool { return true })[0]
}

func TestSummaryPreservesStatistics(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		for term := range 3 {
			failJobs(t, l, dueCounts)
			want := failures.Of(l.Machine, "", mail)
			stop := l.StartLeaderService(New(Config{Machine: l.Machine, Propose: l.Propose}).Lead)
			time.Sleep(2 * scanInterval)
			stop()
			l.Restore(l.Backup())
			if n := len(onlyLog(l).Counts); n != 0 {
				t.Errorf("term %d: %d counts remain", term, n)
			}
			if got := failures.Of(l.Machine, "", mail); !reflect.DeepEqual(got, want) {
				t.Errorf("term %d: got %+v, want %+v", term, got, want)
			}
		}
	})
}

func TestEveryResultIsCountedOnce(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		failJobs(t, l, 100)
		c, err := summarize(onlyLog(l), l.Machine.Settings().EffectiveSettings())
		if err != nil {
			t.Fatal(err)
		}
		failJobs(t, l, 5) // while the summary is in flight
		l.MustApply(c, c) // the proposal is retried
		if got := failures.Of(l.Machine, "", mail).Meters[failures.DeadLetters].Failed; got != 105 {
			t.Errorf("got %d dead letters, want 105", got)
		}
	})
}

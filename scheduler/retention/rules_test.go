package retention

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
)

func submitAndFinish(l *fsmtest.FakeRaftLog, namespace string, spec model.Spec) job.ID {
	c := submitCommand(spec)
	if spec.Type != "" {
		c.Spec.Type = spec.Type
	}
	do := func(c command.Command) command.Result {
		r, err := l.Propose(context.Background(), command.Item{Namespace: namespace, Command: c})
		if err != nil || r[0].Err != nil {
			panic(errors.Join(err, r[0].Error()))
		}
		return r[0]
	}
	id := do(c).Job
	r := do(&command.Dispatch{Job: id, Assign: command.Assignment{Agent: "x", Session: "1", Node: "n1"}})
	do(&command.FinishAttempt{Job: id, Fence: job.Fence(r.Index), Outcome: job.OutcomeCompleted, NextState: job.Completed})
	return id
}

func completedRetention(d job.Duration) *job.Retention { return &job.Retention{Completed: d} }

func TestWorkflowRetentionOnlyLengthens(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		setDurationSetting(l, "retention_completed", 2*job.Hour)
		shorter := submitAndFinish(l, "", model.Spec{MinRetention: job.Hour})
		longer := submitAndFinish(l, "", model.Spec{MinRetention: 3 * job.Hour})

		sweepAfter(l, 30*time.Minute)
		for hours := 1; hours <= 3; hours++ {
			sweepAfter(l, time.Hour)
			for id, want := range map[job.ID]bool{shorter: hours < 2, longer: hours < 3} {
				if _, err := l.Machine.Job(t.Context(), id); (err == nil) != want {
					t.Errorf("after %dh30m: job %d exists = %t, want %t", hours, id, err == nil, want)
				}
			}
		}
	})
}

// TestMostSpecificRuleWins sets a different retention period at every level and checks the order in
// which jobs are deleted.
func TestMostSpecificRuleWins(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		setDurationSetting(l, "retention_completed", 5*job.Hour)
		l.MustApply(&command.SetNamespace{Name: "team-a"})
		within := func(c command.Command) {
			if r, err := l.Propose(t.Context(), command.Item{Namespace: "team-a", Command: c}); err != nil || r[0].Err != nil {
				t.Fatal(err, r)
			}
		}
		within(&command.SetRetention{Retention: completedRetention(4 * job.Hour)})
		within(&command.SetRetention{Queue: "mail", Retention: completedRetention(3 * job.Hour)})
		within(&command.SetJobType{Name: "email.send", Spec: job.TypeSpec{Retention: completedRetention(2 * job.Hour)}})
		ids := []job.ID{
			submitAndFinish(l, "team-a", model.Spec{Queue: "mail", Type: "email.send", Retention: job.Hour}),
			submitAndFinish(l, "team-a", model.Spec{Queue: "mail", Type: "email.send"}),
			submitAndFinish(l, "team-a", model.Spec{Queue: "mail"}),
			submitAndFinish(l, "team-a", model.Spec{}),
			submitAndFinish(l, "", model.Spec{Queue: "mail", Type: "email.send"}),
		}
		exists := func(id job.ID) bool {
			_, err := l.Machine.Job(t.Context(), id)
			return err == nil
		}
		sweepAfter(l, 30*time.Minute)
		for gone := 0; gone <= len(ids); gone++ {
			for i, id := range ids {
				if exists(id) != (i >= gone) {
					t.Errorf("after %dh30m: job %d exists = %t, want the opposite", gone, i+1, i < gone)
				}
			}
			sweepAfter(l, time.Hour)
		}
		// A new rule also applies to jobs that have already finished.
		id := submitAndFinish(l, "team-a", model.Spec{Queue: "mail"})
		defer startService(l)()
		advanceClock(10 * time.Minute)
		within(&command.SetRetention{Queue: "mail", Retention: completedRetention(job.Minute)})
		advanceClock(2 * time.Minute)
		if exists(id) {
			t.Error("the job was not deleted after the queue's retention was shortened")
		}
	})
}

func TestPackedJobsFollowTheirQueueRule(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		l.MustApply(&command.SetRetention{Queue: "kept", Retention: completedRetention(4 * job.Hour)})
		setDurationSetting(l, "retention_completed", job.Minute)
		const n = 3000 // enough jobs to be stored in segments
		submits, dispatches, ends := make([]command.Command, n), make([]command.Command, n), make([]command.Command, n)
		for i := range submits {
			submits[i] = submitCommand(model.Spec{Queue: "kept"})
		}
		ids := l.MustApply(submits...)
		for i, r := range ids {
			dispatches[i] = &command.Dispatch{Job: r.Job, Assign: command.Assignment{Agent: "x", Session: "1", Node: "n1"}}
		}
		for i, r := range l.MustApply(dispatches...) {
			ends[i] = &command.FinishAttempt{Job: ids[i].Job, Fence: job.Fence(r.Index), Outcome: job.OutcomeCompleted, NextState: job.Completed}
		}
		l.MustApply(ends...)
		sweepAfter(l, 70*time.Minute)
		if q, err := l.Machine.Queue("kept"); err != nil || q.CountsByState[job.Completed] != n {
			t.Errorf("job counts after 70m = %+v, %v; want all jobs kept", q.CountsByState, err)
		}
		sweepAfter(l, 3*time.Hour)
		if q, err := l.Machine.Queue("kept"); err != nil || q.CountsByState[job.Completed] != 0 {
			t.Errorf("job counts after 4h = %+v, %v; want no completed jobs", q.CountsByState, err)
		}
		id := submitAndFinish(l, "", model.Spec{})
		sweepAfter(l, 3*time.Minute)
		if _, err := l.Machine.Job(t.Context(), id); !errors.Is(err, job.ErrJobNotFound) {
			t.Errorf("looking up a job with a one-minute retention after 3m: error = %v, want ErrJobNotFound", err)
		}
	})
}

package health

import (
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestTicksWithoutSuccessAreReported(t *testing.T) {
	t.Parallel()
	cancel := func(id job.ID) command.Command { return &command.Cancel{Job: id} }
	backfill := func(job.ID) command.Command {
		return &command.TriggerSchedule{Schedule: "s", BackfillTimes: []job.Time{5}}
	}
	for name, c := range map[string]struct {
		action    job.TickAction
		unique    *model.Unique
		delay     job.Duration
		ends      bool
		wait      time.Duration
		afterTick func(job.ID) command.Command
		cause     string
	}{
		"another job holds the key":  {action: job.TickFired, unique: &model.Unique{Digest: "d"}, cause: "same unique key"},
		"a queued tick is blocked":   {action: job.TickQueued, unique: &model.Unique{Digest: "d"}, cause: "same unique key"},
		"the last tick is missed":    {action: job.TickMissed, ends: true, cause: "missed 4 ticks"},
		"older ticks are backfilled": {action: job.TickMissed, afterTick: backfill, cause: "missed 4 ticks"},
		"every job is cancelled":     {action: job.TickFired, afterTick: cancel, cause: "were cancelled"},
		"the last tick overruns":     {action: job.TickFired, ends: true, cause: "was unfinished"},
		"stuck long after the end":   {action: job.TickFired, ends: true, wait: 2 * time.Hour, cause: "was unfinished"},
		"cancelled until the end":    {action: job.TickFired, ends: true, afterTick: cancel, cause: "were cancelled"},
		"cancelled long ago":         {action: job.TickFired, ends: true, afterTick: cancel, wait: 2 * time.Hour},
		"delayed jobs are stuck":     {action: job.TickFired, delay: job.Second, cause: "was unfinished"},
		"delayed jobs are not ready": {action: job.TickFired, delay: job.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
				spec := model.Spec{Type: "t", Queue: "default", Unique: c.unique}
				l.MustApply(&command.Submit{Spec: spec}, &command.SetSchedule{Name: "s", Spec: model.ScheduleSpec{Overlap: job.OverlapAllow, Template: model.Template{Spec: spec, Delay: c.delay}}})
				s, _ := l.Machine.Schedule("s")
				for range 4 {
					time.Sleep(time.Minute)
					tick := &command.RecordTick{Schedule: "s", ScheduleRev: s.Rev, Planned: job.TimeOf(time.Now()), Action: c.action}
					if !c.ends {
						tick.NextTickAt = tick.Planned.Add(job.Minute)
					}
					if id := l.MustApply(tick)[0].Job; c.afterTick != nil {
						l.MustApply(c.afterTick(id))
					}
				}
				time.Sleep(c.wait)
				n := &namespace{findings: findings{now: job.TimeOf(time.Now())}, name: job.DefaultNamespace, schedules: l.Machine.Schedules()}
				n.settings = l.Machine.Settings().EffectiveSettings()
				err := New(Config{Machine: l.Machine}).checkSchedules(t.Context(), n)
				if err != nil || len(n.conditions) != min(len(c.cause), 1) || c.cause != "" && !strings.Contains(n.conditions[0].Cause, c.cause) {
					t.Errorf("got %+v, %v; want %q", n.conditions, err, c.cause)
				}
			})
		})
	}
}

func TestIsOverdue(t *testing.T) {
	t.Parallel()
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		next := job.TimeOf(time.Now()).Add(job.Minute)
		deadline := next.Add(job.TickGracePeriod)
		s := new(model.Schedule)
		s.Next = next

		if IsOverdue(l.Machine, s, deadline) {
			t.Error("the schedule is overdue within the grace period")
		}
		if !IsOverdue(l.Machine, s, deadline.Add(job.Second)) {
			t.Error("the schedule is not overdue after the grace period")
		}
		s.Paused = true
		if IsOverdue(l.Machine, s, deadline.Add(job.Second)) {
			t.Error("a paused schedule is overdue")
		}
	})
}

func TestFinishedOverrunOfEndedScheduleExpires(t *testing.T) {
	t.Parallel()
	s, at := new(model.Schedule), job.Time(1)
	s.Outcomes = &job.ScheduleOutcomes{OverrunTicks: 1, LastOverrun: at}
	for age, want := range map[job.Duration]bool{job.Minute: true, job.Hour: false} {
		if got := isOverrunning(s, at.Add(age), job.Hour); got != want {
			t.Errorf("after %s: got %t, want %t", age, got, want)
		}
	}
}

func TestUnknownTickIsNotDescribedAsMissed(t *testing.T) {
	t.Parallel()
	c := scheduleMissed(&model.Schedule{Name: "s", Outcomes: &job.ScheduleOutcomes{MissedTicks: 1}, LastMiss: &model.Tick{Action: job.TickUnknown}})
	if strings.Contains(c.Cause, "missed") || !strings.Contains(c.Fix, "only if it did not") {
		t.Errorf("got cause %q and fix %q, want a warning that the tick may have run", c.Cause, c.Fix)
	}
}

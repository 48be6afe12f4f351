package featuretest

import (
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

// tickNow records a tick of the schedule "s" one second later, and returns its job, if any.
func tickNow(ha *machinetest.Harness, action job.TickAction) job.ID {
	ha.T.Helper()
	ha.Now += 1000
	return ha.MustApply(tickCommand(ha, "s", ha.Now-scheduleRow(ha, "s").TickCursor, action)).Job
}

func failScheduledJob(ha *machinetest.Harness, id job.ID) job.ID {
	ha.T.Helper()
	ha.Dispatch(id)
	ha.Now += 500
	ha.MustApply(&command.FinishAttempt{Job: id, Fence: ha.Job(id).Fence, Outcome: job.OutcomeFailed, NextState: job.Failed, Error: &job.Failure{Kind: "error", Message: "no space"}})
	return id
}

func editSchedule(ha *machinetest.Harness, change func(*model.ScheduleSpec)) {
	ha.T.Helper()
	s := scheduleRow(ha, "s")
	c := &command.SetSchedule{Name: "s", ExpectedRev: s.Rev, Spec: s.ScheduleSpec}
	change(&c.Spec)
	ha.MustApply(c)
}

// wantOutcomes checks the consecutive failures and the recent states, newest first, of the schedule "s".
func wantOutcomes(ha *machinetest.Harness, failures int64, states string) job.ScheduleOutcomes {
	ha.T.Helper()
	o := scheduleRow(ha, "s").OutcomesOrZero()
	var got []string
	for _, r := range o.Recent {
		got = append(got, r.State)
	}
	if o.ConsecutiveFailures != failures || (o.FailingSince != 0) != (failures > 0) || strings.Join(got, " ") != strings.TrimSpace(states) {
		ha.T.Fatalf("outcomes = %+v, want %d consecutive failures and the states %q", o, failures, states)
	}
	return o
}

func TestScheduleOutcomesOutliveJobs(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapAllow)
	good := tickNow(h, job.TickFired)
	h.CompleteJob(good)
	bad := failScheduledJob(h, tickNow(h, job.TickFired))
	h.MustApply(&command.Cancel{Job: tickNow(h, job.TickFired)})
	want := wantOutcomes(h, 1, "cancelled failed completed")
	if want.LastSuccess.Job != good || want.LastFailure.Job != bad || want.LastFailure.Duration < 500 || want.LastError != "no space" {
		t.Errorf("outcomes = %+v", want)
	}
	h.Flush()
	h.Reopen()
	if e := lastEvent(h, bad); e.Schedule != "s" {
		t.Errorf("the stored event does not name the schedule: %+v", e)
	}
	h.MustApply(&command.Delete{Jobs: []job.ID{good, bad}})
	if got := scheduleRow(h, "s").OutcomesOrZero(); !reflect.DeepEqual(got, want) {
		t.Errorf("outcomes = %+v, want %+v", got, want)
	}
}

func TestScheduleOutcomesFollowPlannedOrder(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapAllow)
	backfill := func(at job.Time) job.ID {
		return h.MustApply(&command.TriggerSchedule{Schedule: "s", BackfillTimes: []job.Time{at}}).Jobs[0]
	}
	first, second, third := tickNow(h, job.TickFired), tickNow(h, job.TickFired), tickNow(h, job.TickFired)
	failScheduledJob(h, third)
	h.CompleteJob(second)
	failScheduledJob(h, first)
	h.CompleteJob(backfill(5))
	wantOutcomes(h, 1, "failed completed failed completed")
	h.CompleteJob(backfill(h.Job(third).Tick))
	wantOutcomes(h, 0, "completed failed completed failed completed")
	failScheduledJob(h, h.MustApply(&command.TriggerSchedule{Schedule: "s"}).Job)
	if o := wantOutcomes(h, 1, "failed completed failed completed failed completed"); !o.Recent[0].Manual {
		t.Errorf("result = %+v, want a manual one", o.Recent[0])
	}
}

func TestRetriedJobReplacesItsScheduleResult(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapAllow)
	var ids []job.ID
	for range 13 {
		ids = append(ids, failScheduledJob(h, tickNow(h, job.TickFired)))
	}
	nine, last := strings.Repeat("failed ", 9), ids[12]
	h.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{ids[0], ids[11], last}})
	failScheduledJob(h, ids[0])
	failScheduledJob(h, ids[11])
	h.MustApply(&command.Cancel{Job: last})
	h.MustApply(&command.Retry{Job: last})
	wantOutcomes(h, 13, "failed "+nine)
	h.CompleteJob(last)
	wantOutcomes(h, 0, "completed "+nine)
}

func TestScheduleOutcomesAfterEdits(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapAllow)
	failScheduledJob(h, tickNow(h, job.TickFired))
	second, third := tickNow(h, job.TickFired), tickNow(h, job.TickFired)
	editSchedule(h, func(s *model.ScheduleSpec) { s.Template.Queue = "other" })
	afterEdit := wantOutcomes(h, 1, "failed")
	failScheduledJob(h, second)
	if text := afterEdit.LastError + wantOutcomes(h, 2, "failed failed").LastError; text != "" {
		t.Errorf("the schedule shows the error %q from its former queue", text)
	}
	h.MustApply(&command.DeleteSchedule{Name: "s"})
	setSchedule(h, "s", job.OverlapAllow)
	failScheduledJob(h, third)
	wantOutcomes(h, 0, "")

	editSchedule(h, func(s *model.ScheduleSpec) { s.Template.ExpiresIn = 10 })
	id := tickNow(h, job.TickFired)
	h.Now += 20
	h.MustApply(&command.Expire{Job: id})
	wantOutcomes(h, 1, "expired")
}

func TestScheduleCountsOverrunsAndMissedTicks(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapSkip)
	want := func(overruns, missed int64) {
		t.Helper()
		if o := scheduleRow(h, "s").OutcomesOrZero(); o.OverrunTicks != overruns || o.MissedTicks != missed || o.Failures != 0 {
			t.Fatalf("outcomes = %+v, want %d overruns, %d missed ticks and no failures", o, overruns, missed)
		}
	}
	tickNow(h, job.TickMissed)
	want(0, 1)
	h.Now += 1000
	slow := h.MustApply(tickCommand(h, "s", 1, job.TickCaughtUp)).Job
	h.MustApply(tickCommand(h, "s", 1, job.TickSkipped)) // planned before the job was created
	want(0, 0)
	tickNow(h, job.TickSkipped)
	h.CompleteJob(slow)
	want(1, 0)
	h.CompleteJob(tickNow(h, job.TickFired))
	want(0, 0)
}

package fsm

import (
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// tickNow records a tick of the schedule "s" one second later, and returns its job, if any.
func (ha *harness) tickNow(action job.TickAction) job.ID {
	ha.t.Helper()
	ha.now += 1000
	return ha.mustApply(ha.tickCommand("s", ha.now-ha.scheduleRow("s").TickCursor, action)).Job
}

func (ha *harness) failScheduledJob(id job.ID) job.ID {
	ha.t.Helper()
	ha.dispatch(id)
	ha.now += 500
	ha.mustApply(&command.FinishAttempt{Job: id, Fence: ha.job(id).Fence, Outcome: job.OutcomeFailed, NextState: job.Failed, Error: &job.Failure{Kind: "error", Message: "no space"}})
	return id
}

func (ha *harness) editSchedule(change func(*model.ScheduleSpec)) {
	ha.t.Helper()
	s := ha.scheduleRow("s")
	c := &command.SetSchedule{Name: "s", ExpectedRev: s.Rev, Spec: s.ScheduleSpec}
	change(&c.Spec)
	ha.mustApply(c)
}

// wantOutcomes checks the consecutive failures and the recent states, newest first, of the schedule "s".
func (ha *harness) wantOutcomes(failures int64, states string) job.ScheduleOutcomes {
	ha.t.Helper()
	o := ha.scheduleRow("s").OutcomesOrZero()
	var got []string
	for _, r := range o.Recent {
		got = append(got, r.State)
	}
	if o.ConsecutiveFailures != failures || (o.FailingSince != 0) != (failures > 0) || strings.Join(got, " ") != strings.TrimSpace(states) {
		ha.t.Fatalf("outcomes = %+v, want %d consecutive failures and the states %q", o, failures, states)
	}
	return o
}

func TestScheduleOutcomesOutliveJobs(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapAllow)
	good := h.tickNow(job.TickFired)
	h.completeJob(good)
	bad := h.failScheduledJob(h.tickNow(job.TickFired))
	h.mustApply(&command.Cancel{Job: h.tickNow(job.TickFired)})
	want := h.wantOutcomes(1, "cancelled failed completed")
	if want.LastSuccess.Job != good || want.LastFailure.Job != bad || want.LastFailure.Duration < 500 || want.LastError != "no space" {
		t.Errorf("outcomes = %+v", want)
	}
	h.flush()
	h.reopen()
	if e := h.lastEvent(bad); e.Schedule != "s" {
		t.Errorf("the stored event does not name the schedule: %+v", e)
	}
	h.mustApply(&command.Delete{Jobs: []job.ID{good, bad}})
	if got := h.scheduleRow("s").OutcomesOrZero(); !reflect.DeepEqual(got, want) {
		t.Errorf("outcomes = %+v, want %+v", got, want)
	}
}

func TestScheduleOutcomesFollowPlannedOrder(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapAllow)
	backfill := func(at job.Time) job.ID {
		return h.mustApply(&command.TriggerSchedule{Schedule: "s", BackfillTimes: []job.Time{at}}).Jobs[0]
	}
	first, second, third := h.tickNow(job.TickFired), h.tickNow(job.TickFired), h.tickNow(job.TickFired)
	h.failScheduledJob(third)
	h.completeJob(second)
	h.failScheduledJob(first)
	h.completeJob(backfill(5))
	h.wantOutcomes(1, "failed completed failed completed")
	h.completeJob(backfill(h.job(third).Tick))
	h.wantOutcomes(0, "completed failed completed failed completed")
	h.failScheduledJob(h.mustApply(&command.TriggerSchedule{Schedule: "s"}).Job)
	if o := h.wantOutcomes(1, "failed completed failed completed failed completed"); !o.Recent[0].Manual {
		t.Errorf("result = %+v, want a manual one", o.Recent[0])
	}
}

func TestRetriedJobReplacesItsScheduleResult(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapAllow)
	var ids []job.ID
	for range 13 {
		ids = append(ids, h.failScheduledJob(h.tickNow(job.TickFired)))
	}
	nine, last := strings.Repeat("failed ", 9), ids[12]
	h.mustApply(&command.RetryDeadLetters{Jobs: []job.ID{ids[0], ids[11], last}})
	h.failScheduledJob(ids[0])
	h.failScheduledJob(ids[11])
	h.mustApply(&command.Cancel{Job: last})
	h.mustApply(&command.Retry{Job: last})
	h.wantOutcomes(13, "failed "+nine)
	h.completeJob(last)
	h.wantOutcomes(0, "completed "+nine)
}

func TestScheduleOutcomesAfterEdits(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapAllow)
	h.failScheduledJob(h.tickNow(job.TickFired))
	second, third := h.tickNow(job.TickFired), h.tickNow(job.TickFired)
	h.editSchedule(func(s *model.ScheduleSpec) { s.Template.Queue = "other" })
	afterEdit := h.wantOutcomes(1, "failed")
	h.failScheduledJob(second)
	if text := afterEdit.LastError + h.wantOutcomes(2, "failed failed").LastError; text != "" {
		t.Errorf("the schedule shows the error %q from its former queue", text)
	}
	h.mustApply(&command.DeleteSchedule{Name: "s"})
	h.setSchedule("s", job.OverlapAllow)
	h.failScheduledJob(third)
	h.wantOutcomes(0, "")

	h.editSchedule(func(s *model.ScheduleSpec) { s.Template.ExpiresIn = 10 })
	id := h.tickNow(job.TickFired)
	h.now += 20
	h.mustApply(&command.Expire{Job: id})
	h.wantOutcomes(1, "expired")
}

func TestScheduleCountsOverrunsAndMissedTicks(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapSkip)
	want := func(overruns, missed int64) {
		t.Helper()
		if o := h.scheduleRow("s").OutcomesOrZero(); o.OverrunTicks != overruns || o.MissedTicks != missed || o.Failures != 0 {
			t.Fatalf("outcomes = %+v, want %d overruns, %d missed ticks and no failures", o, overruns, missed)
		}
	}
	h.tickNow(job.TickMissed)
	want(0, 1)
	h.now += 1000
	slow := h.mustApply(h.tickCommand("s", 1, job.TickCaughtUp)).Job
	h.mustApply(h.tickCommand("s", 1, job.TickSkipped)) // planned before the job was created
	want(0, 0)
	h.tickNow(job.TickSkipped)
	h.completeJob(slow)
	want(1, 0)
	h.completeJob(h.tickNow(job.TickFired))
	want(0, 0)
}

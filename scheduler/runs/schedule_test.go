package runs

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// runSchedule creates the schedule "s" for the workflow "w", starts one run from the schedule and
// returns the run's ID. If a backfill time is given, the run is a backfill for that time. Otherwise
// it is a manual run.
func (h *harness) runSchedule(backfill ...job.Time) job.ID {
	h.t.Helper()
	definition := model.ScheduleSpec{Expressions: []string{"@daily"}, Workflow: "w"}
	model.NormalizeScheduleSpec(&definition)
	spec, err := h.definitions.NewRunSpec(h.t.Context(), "", "w", 0, nil)
	if err != nil {
		h.t.Fatal(err)
	}
	return h.MustApply(&command.SetSchedule{Name: "s", Spec: definition}, &command.TriggerSchedule{Schedule: "s", RunSpec: spec, BackfillTimes: backfill})[1].Jobs[0]
}

func TestJobsOfAScheduledRunReceiveItsTick(t *testing.T) {
	const with = `with: "${{ run.schedule }} ${{ string(run.scheduled_at) }}"`
	const source = "{workflow: w, on_failure: compensate, steps: [{job: top, " + with + ", compensate: {job: undo, " + with + "}}, " +
		"{foreach: [1], steps: [{job: item, " + with + "}, {workflow: other}]}, {workflow: other, wait: false}, {fail: stop}]}"
	runTestInBothModes(t, source, func(h *harness) {
		h.setWorkflow("other", "steps: [{job: child, "+with+"}]")
		tick := job.TimeOf(time.Date(1999, 12, 24, 0, 0, 0, 0, time.UTC))
		id := h.runSchedule(tick)
		wantOpen := func(want int64) {
			if s, err := h.Machine.Schedule("s"); err != nil || s.Open != want {
				h.t.Fatalf("schedule = %+v, %v; want %d open", s, err, want)
			}
		}
		executed := 0
		for synctest.Wait(); !h.getRun(id).State.Ended() && executed < 5; synctest.Wait() {
			wantOpen(1)
			h.stopTerm()
			h.Restore(h.Backup()) // restoring verifies that the schedule's counts match the stored jobs
			h.startTerm()
			jobs := h.executePendingJobs()
			if len(jobs) == 0 {
				break
			}
			for _, j := range jobs {
				if j.Schedule != "s" || j.Tick != tick || string(j.Payload) != `"s 1999-12-24T00:00:00Z"` {
					h.t.Errorf("job %s has schedule %q, tick %s and payload %s", j.Type, j.Schedule, j.Tick, j.Payload)
				}
				executed++
			}
		}
		wantOpen(0)
		s, _ := h.Machine.Schedule("s")
		if o := s.Outcomes; len(o.Recent) != 1 || o.Recent[0].Run != id || o.ConsecutiveFailures != 1 || o.Successes != 0 || o.LastError != "stop" {
			h.t.Errorf("outcomes = %+v, want only the failure of run %d", o, id)
		}
		own, _, err := h.Machine.Query().ListJobsWithoutTimeout(h.t.Context(), model.JobFilter{Schedules: []string{"s"}}, 0, 10)
		if executed != 5 || len(own) > 0 || err != nil {
			h.t.Errorf("executed %d jobs, of which the schedule lists %d (error %v); want 5 and 0", executed, len(own), err)
		}
	})
}

func TestRunWithoutATickIsScheduledAtItsStart(t *testing.T) {
	const source = `{workflow: w, steps: [{job: one, with: "${{ [run.schedule, run.scheduled_at == run.started_at] }}"}]}`
	runTestInBothModes(t, source, func(h *harness) {
		h.runSchedule()
		h.executeJobsAndWant(`[one ["s",true]]`)
		h.startRun("{}")
		h.executeJobsAndWant(`[one ["",true]]`)
	})
}

func TestChildOfAManuallyScheduledRunInheritsItsTime(t *testing.T) {
	const with = `with: "${{ run.scheduled_at }}"`
	runTestInBothModes(t, "{workflow: w, steps: [{delay: 1m}, {foreach: [1], steps: [{workflow: other}]}, {job: one, "+with+"}]}", func(h *harness) {
		h.setWorkflow("other", "steps: [{job: one, "+with+"}]")
		h.runSchedule()
		time.Sleep(2 * time.Minute)
		if jobs := h.executeAllJobs(); len(jobs) != 2 || jobs[0] != jobs[1] {
			h.t.Errorf("executed jobs = %s, want two with the same time", jobs)
		}
	})
}

func TestTriggerSelectsTheRunsOfASchedule(t *testing.T) {
	runTestInBothModes(t, "{workflow: w, steps: [{workflow: other}]}", func(h *harness) {
		h.setWorkflow("other", "steps: [{fail: stop}]")
		h.setWorkflow("page", `triggers: [{event: {type: run.ended, if: "${{ has(event.schedule) && event.schedule == 's' }}"}}], steps: [{job: page, with: 1}]`)
		h.startRun("{}")
		h.runSchedule()
		time.Sleep(time.Minute)
		h.executeJobsAndWant(`[page 1]`)
	})
}

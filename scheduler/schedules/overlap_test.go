package schedules

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestOverlap(t *testing.T) {
	policy := func(p job.OverlapPolicy) func(*model.ScheduleSpec) {
		return func(s *model.ScheduleSpec) { s.Overlap = p }
	}
	t.Run("allow creates overlapping jobs", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "@every 10s", policy(job.OverlapAllow))
			h.advanceClock(30 * time.Second)
			if s := h.getSchedule("s"); s.Open != 3 || len(s.OpenJobs) != 3 {
				t.Errorf("schedule = %+v, want 3 open jobs", s)
			}
		})
	})
	t.Run("skip creates no job while one is unfinished, across a leader change", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "@every 10s", policy(job.OverlapSkip))
			h.advanceClock(10 * time.Second)
			d := h.dispatchPendingJob()
			h.advanceClock(10 * time.Second)
			h.restartTerm()
			h.advanceClock(10 * time.Second)
			h.completeJob(d)
			h.advanceClock(10 * time.Second)
			h.wantTickHistory("s", "fired 00:00:10", "skipped 00:00:20", "skipped 00:00:30", "fired 00:00:40")
			if s := h.getSchedule("s"); s.Ticks.Fired != 2 || s.Ticks.Skipped != 2 || s.Open != 1 {
				t.Errorf("schedule = %+v, want 2 fired ticks, 2 skipped ticks and 1 open job", s)
			}
		})
	})
	t.Run("a job that will be retried counts as unfinished", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "@every 10s", policy(job.OverlapSkip))
			h.advanceClock(10 * time.Second)
			h.finishAttempt(h.dispatchPendingJob(), job.OutcomeFailed, job.Pending)
			h.advanceClock(16 * time.Second)
			h.completeJob(h.dispatchPendingJob())
			h.advanceClock(5 * time.Second)
			h.wantTickHistory("s", "fired 00:00:10", "skipped 00:00:20", "fired 00:00:30")
		})
	})
	t.Run("queue_one queues one tick until the job finishes", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "@every 10s", policy(job.OverlapQueueOne))
			h.advanceClock(10 * time.Second)
			d := h.dispatchPendingJob()
			h.advanceClock(25 * time.Second)
			h.wantTickHistory("s", "fired 00:00:10", "queued 00:00:20", "skipped 00:00:30")
			h.completeJob(d)
			h.wantTickHistory("s", "fired 00:00:10", "queued 00:00:20", "skipped 00:00:30", "fired 00:00:20")
			d = h.dispatchPendingJob()
			if j := h.wantJobState(d.ID, job.Dispatched); formatTimeOfDay(j.Tick) != "00:00:20" || formatTimeOfDay(j.CreatedAt) != "00:00:35" {
				t.Errorf("job has tick %s and was created at %s, want 00:00:20 and 00:00:35", formatTimeOfDay(j.Tick), formatTimeOfDay(j.CreatedAt))
			}
		})
	})
	t.Run("cancel_running fires after the cancelled job finishes", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "@every 10s", policy(job.OverlapCancelRunning))
			h.advanceClock(10 * time.Second)
			d := h.dispatchPendingJob()
			h.advanceClock(12 * time.Second)
			h.wantTickHistory("s", "fired 00:00:10", "queued 00:00:20")
			if j := h.wantJobState(d.ID, job.Dispatched); !j.CancelRequested || !strings.Contains(j.CancelReason, "schedule s") {
				t.Errorf("job = %+v, want a cancel request that names the schedule", j)
			}
			h.finishAttempt(d, job.OutcomeCancelled, job.Cancelled)
			h.wantJobState(d.ID, job.Cancelled)
			h.wantTickHistory("s", "fired 00:00:10", "queued 00:00:20", "fired 00:00:20")
			h.dispatchPendingJob()
		})
	})
	t.Run("cancel_running replaces a pending job immediately", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "@every 10s", policy(job.OverlapCancelRunning))
			h.advanceClock(20 * time.Second)
			h.wantTickHistory("s", "fired 00:00:10", "queued 00:00:20", "fired 00:00:20")
			if s := h.getSchedule("s"); s.Open != 1 || s.Queued != 0 {
				t.Errorf("schedule = %+v, want 1 open job and no queued tick", s)
			}
		})
	})
	t.Run("the overlap policy applies to caught-up ticks", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "@every 10s", func(s *model.ScheduleSpec) {
				s.Overlap, s.CatchUp.Policy = job.OverlapQueueOne, job.CatchUpAll
			})
			h.stopTerm()
			time.Sleep(40 * time.Second)
			h.startTerm()
			h.wantTickHistory("s", "caught_up 00:00:10", "queued 00:00:20", "skipped 00:00:30", "skipped 00:00:40")
		})
	})
	t.Run("pausing drops the queued tick", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "@every 10s", policy(job.OverlapQueueOne))
			h.advanceClock(10 * time.Second)
			d := h.dispatchPendingJob()
			h.advanceClock(10 * time.Second)
			h.applyCommands(&command.PauseSchedule{Name: "s", Paused: true})
			h.completeJob(d)
			h.advanceClock(time.Minute)
			h.wantTickHistory("s", "fired 00:00:10", "queued 00:00:20", "paused 00:00:20")
		})
	})
}

func TestCancelRunningAfterChangeToWorkflow(t *testing.T) {
	runTest(t, func(h *harness) {
		h.stopTerm()
		h.service.newRunSpec = func(_ context.Context, _, workflow string, _ job.JSON) (*model.RunSpec, error) {
			return &model.RunSpec{Workflow: workflow, Version: 1}, nil
		}
		h.startTerm()
		h.putSchedule("s", "@every 10s", func(s *model.ScheduleSpec) { s.Overlap = job.OverlapCancelRunning })
		h.advanceClock(10 * time.Second)
		open := h.firstPendingJob()
		row, err := h.Machine.Schedule("s")
		if err != nil {
			h.t.Fatal(err)
		}
		spec := row.ScheduleSpec
		spec.Template, spec.Workflow = model.Template{}, "w"
		h.applyCommands(&command.SetWorkflow{Name: "w", Source: []byte("workflow: w")})
		h.applyCommands(&command.SetSchedule{Name: "s", ExpectedRev: row.Rev, Spec: spec})

		h.advanceClock(10 * time.Second)
		h.wantJobState(open, job.Cancelled)
		h.wantTickHistory("s", "fired 00:00:10", "queued 00:00:20", "fired 00:00:20")
	})
}

func TestCancelRunningSparesWaitingJobs(t *testing.T) {
	for _, count := range []job.ID{3, job.MaxOpenJobs + 3} {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "@every 10s", func(s *model.ScheduleSpec) { s.Overlap = job.OverlapCancelRunning })
			backfill := &command.TriggerSchedule{Schedule: "s"}
			for i := range count {
				backfill.BackfillTimes = append(backfill.BackfillTimes, job.Time(1000*(i+1)))
			}
			h.applyCommands(backfill)
			first := h.getSchedule("s").ID + 1
			h.advanceClock(11 * time.Second)
			h.restartTerm()
			h.advanceClock(time.Second)
			h.wantJobState(first, job.Cancelled)
			h.wantJobState(first+1, job.Pending)
			for id := first + 2; id < first+count; id++ {
				h.wantJobState(id, job.Scheduled)
			}
			if h.getSchedule("s").Queued == 0 {
				h.t.Error("the tick is not queued behind the backfill")
			}
		})
	}
}

// A schedule's row lists only its newest unfinished jobs, but cancel_running must also cancel the
// older jobs.
func TestCancelRunningAfterALargeBackfill(t *testing.T) {
	for _, workflow := range []string{"", "w"} {
		runTest(t, func(h *harness) {
			h.stopTerm()
			h.service.newRunSpec = func(context.Context, string, string, job.JSON) (*model.RunSpec, error) {
				return &model.RunSpec{Workflow: workflow, Version: 1}, nil
			}
			h.startTerm()
			h.applyCommands(&command.SetWorkflow{Name: "w", Source: []byte("workflow: w")})
			backfill := &command.TriggerSchedule{Schedule: "s"}
			h.putSchedule("s", "@every 10s", func(s *model.ScheduleSpec) {
				if s.Overlap = job.OverlapAllow; workflow != "" {
					s.Template, s.Workflow, backfill.RunSpec = model.Template{}, workflow, &model.RunSpec{Workflow: workflow, Version: 1}
				}
			})
			const open = job.MaxOpenJobs + cancelPageSize + 1
			for i := range open {
				backfill.BackfillTimes = append(backfill.BackfillTimes, job.Time(1000*(i+1)))
			}
			h.applyCommands(backfill)
			row, err := h.Machine.Schedule("s")
			if err != nil {
				h.t.Fatal(err)
			}
			spec := row.ScheduleSpec
			spec.Overlap = job.OverlapCancelRunning
			h.applyCommands(&command.SetSchedule{Name: "s", ExpectedRev: row.Rev, Spec: spec})
			first := h.getSchedule("s").ID + 1
			h.advanceClock(11 * time.Second)
			for id := first; id < first+open; id++ {
				if workflow == "" {
					h.wantJobState(id, job.Cancelled)
				} else if r, err := h.Machine.WorkflowRun(h.t.Context(), id); err != nil || !r.HasMessage(model.RunCancel) {
					h.t.Fatalf("run %d was not cancelled: %v", id, err)
				}
			}
			if workflow == "" {
				h.wantJobState(first+open, job.Pending) // the job that the new tick created
			}
		})
	}
}

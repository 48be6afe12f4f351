package schedules

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/lang/due"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// putSchedule creates or updates a schedule that submits jobs of type "work". The change function,
// if not nil, edits the spec first.
func (h *harness) putSchedule(name, expression string, change func(*model.ScheduleSpec)) *model.Schedule {
	h.t.Helper()
	s := model.ScheduleSpec{Expressions: []string{expression}, Template: model.Template{Spec: normalizedWorkJobSpec(model.Spec{})}}
	if change != nil {
		change(&s)
	}
	model.NormalizeScheduleSpec(&s)
	now := job.TimeOf(time.Now())
	row := &model.Schedule{Name: name, ScheduleSpec: s, IntervalAnchor: now}
	if old, err := h.Machine.Schedule(model.Key(name)); err == nil {
		row = new(*old)
		row.ScheduleSpec = s
	}
	rule, err := due.CompileRule(row)
	if err != nil {
		h.t.Fatal(err)
	}
	h.applyCommands(&command.SetSchedule{Name: name, Spec: s, ExpectedRev: row.Rev, IntervalAnchor: now, TickCursor: now, NextTickAt: due.NextTick(rule, now)})
	return h.getSchedule(name)
}

func (h *harness) getSchedule(name string) *model.Schedule {
	h.t.Helper()
	s, err := h.Machine.Schedule(model.Key(name))
	if err != nil {
		h.t.Fatal(err)
	}
	return s
}

// tickHistory returns a schedule's tick history, oldest first, as strings such as "fired 00:00:05"
// and "missed 00:00:05-00:00:09 5".
func (h *harness) tickHistory(name string) (all []string) {
	h.t.Helper()
	if err := h.Machine.Flush(h.t.Context()); err != nil {
		h.t.Fatal(err)
	}
	ticks, err := h.Machine.Query().Ticks(h.t.Context(), model.Key(name), 0, 1000)
	if err != nil {
		h.t.Fatal(err)
	}
	for _, t := range slices.Backward(ticks) {
		text := t.Action.String() + " " + formatTimeOfDay(t.Planned)
		if t.Through != 0 {
			text += "-" + formatTimeOfDay(t.Through)
		}
		if t.Count > 1 {
			text += fmt.Sprint(" ", t.Count)
		}
		if t.CountIsLowerBound {
			text += "+"
		}
		all = append(all, text)
	}
	return all
}

func formatTimeOfDay(t job.Time) string { return t.Time().Format("15:04:05") }

func (h *harness) wantTickHistory(name string, want ...string) {
	h.t.Helper()
	if got := h.tickHistory(name); !slices.Equal(got, want) {
		h.t.Errorf("the history of %s is\n\t%s\nwant\n\t%s", name, strings.Join(got, "\n\t"), strings.Join(want, "\n\t"))
	}
}

// jobsByTickTime returns the jobs that a schedule created, grouped by planned time.
func (h *harness) jobsByTickTime(name string) map[job.Time][]*model.Job {
	h.t.Helper()
	all := make(map[job.Time][]*model.Job)
	for id := job.ID(1); id <= h.getSchedule(name).LastJob; id++ {
		if j, err := h.Machine.Job(h.t.Context(), id); err == nil && j.Schedule == name {
			all[j.Tick] = append(all[j.Tick], j)
		}
	}
	return all
}

// Virtual time starts at 2000-01-01T00:00:00Z.
func TestTicks(t *testing.T) {
	t.Run("each tick creates one job on time", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "*/5 * * * * *", nil)
			h.advanceClock(5*time.Second - time.Millisecond)
			h.wantTickHistory("s")
			h.advanceClock(time.Millisecond)
			h.wantTickHistory("s", "fired 00:00:05")
			h.advanceClock(10 * time.Second)
			h.wantTickHistory("s", "fired 00:00:05", "fired 00:00:10", "fired 00:00:15")
			s := h.getSchedule("s")
			if s.Ticks.Fired != 3 || s.Open != 3 || formatTimeOfDay(s.Next) != "00:00:20" || formatTimeOfDay(s.LastTick) != "00:00:15" {
				t.Errorf("schedule = %+v, want 3 fired ticks, 3 open jobs and the next tick at 00:00:20", s)
			}
			j := h.wantJobState(s.LastJob, job.Pending)
			if j.Schedule != "s" || j.Tick != s.LastTick || j.CreatedAt != j.Tick {
				t.Errorf("job = %+v, want it created by schedule s at its last tick", j)
			}
		})
	})
	t.Run("a fixed time fires once", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "@at 2000-01-01T00:01:00Z", nil)
			h.advanceClock(time.Hour)
			h.wantTickHistory("s", "fired 00:01:00")
			if s := h.getSchedule("s"); s.Next != 0 {
				t.Errorf("Next = %s, want zero", s.Next)
			}
		})
	})
	t.Run("jitter delays the job and not the planned time", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "@every 10s", func(s *model.ScheduleSpec) { s.Jitter = 30 * job.Second })
			h.advanceClock(3 * time.Minute)
			var last job.Time
			late := false
			ticks := h.jobsByTickTime("s")
			for at := h.getSchedule("s").IntervalAnchor + 10_000; at <= job.TimeOf(time.Now())-30_000; at += 10_000 {
				if len(ticks[at]) != 1 {
					t.Fatalf("tick %s has %d jobs, want 1", formatTimeOfDay(at), len(ticks[at]))
				}
				createdAt := ticks[at][0].CreatedAt
				if createdAt < at || createdAt > at+60_000 || createdAt < last {
					t.Errorf("the job of tick %s was created at %s and the previous job at %s, want jobs in order and within a minute of their tick", formatTimeOfDay(at), formatTimeOfDay(createdAt), formatTimeOfDay(last))
				}
				late = late || createdAt > at+1000
				last = createdAt
			}
			if !late {
				t.Error("jitter did not delay any job")
			}
		})
	})
	t.Run("a template's delay and expiry are relative to the tick", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "@every 10s", func(s *model.ScheduleSpec) {
				s.Template.Delay, s.Template.ExpiresIn = 3*job.Second, 7*job.Second
			})
			h.advanceClock(10 * time.Second)
			j := h.wantJobState(h.getSchedule("s").LastJob, job.Scheduled)
			if j.RunAt != j.Tick+3000 || j.ExpiresAt != j.Tick+7000 {
				t.Errorf("job runs at %s and expires at %s, want 3s and 7s after the tick", j.RunAt, j.ExpiresAt)
			}
		})
	})
	t.Run("a changed expression applies only to future ticks", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "0 30 * * * *", nil)
			h.advanceClock(20 * time.Minute)
			h.putSchedule("s", "0 */10 * * * *", func(s *model.ScheduleSpec) { s.CatchUp.Policy = job.CatchUpAll })
			h.advanceClock(11 * time.Minute)
			h.wantTickHistory("s", "fired 00:30:00")
			h.putSchedule("s", "0 0 12 * * *", nil)
			h.advanceClock(time.Hour)
			h.wantTickHistory("s", "fired 00:30:00")
		})
	})
	t.Run("a deleted schedule does not fire", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "@every 10s", nil)
			h.advanceClock(15 * time.Second)
			h.applyCommands(&command.DeleteSchedule{Name: "s"})
			h.advanceClock(time.Minute)
			h.putSchedule("s", "@every 1h", nil)
			h.advanceClock(time.Minute)
			h.wantTickHistory("s")
			if n := h.service.scheduleCount(); n != 1 {
				t.Errorf("scheduleCount = %d, want 1", n)
			}
		})
	})
	t.Run("an invalid expression does not affect other schedules", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.applyCommands(&command.SetSchedule{Name: "bad", TickCursor: 1, NextTickAt: 2, Spec: model.ScheduleSpec{Expressions: []string{"nonsense"}, Template: model.Template{Spec: normalizedWorkJobSpec(model.Spec{})}}})
			h.putSchedule("s", "@every 10s", nil)
			h.advanceClock(10 * time.Second)
			h.wantTickHistory("s", "fired 00:00:10")
			h.restartTerm()
			h.advanceClock(10 * time.Second)
			h.wantTickHistory("s", "fired 00:00:10", "fired 00:00:20")
		})
	})
}

func TestCatchUp(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*model.ScheduleSpec)
		away   time.Duration // length of the leader outage that follows the first tick
		want   []string
	}{
		{
			"policy last fires only the newest tick", nil, 30 * time.Second,
			[]string{"fired 00:00:10", "missed 00:00:20-00:00:30 2", "fired 00:00:40", "fired 00:00:50"},
		},
		{
			"policy last fires the newest tick after a long outage", nil, time.Hour,
			[]string{"fired 00:00:10", "missed 00:00:20-01:00:00 359", "fired 01:00:10", "fired 01:00:20"},
		},
		{
			"policy none misses late ticks but tolerates a leader change", func(s *model.ScheduleSpec) { s.CatchUp.Policy = job.CatchUpNone }, 2*time.Second + 30*time.Second,
			[]string{"fired 00:00:10", "missed 00:00:20-00:00:30 2", "fired 00:00:40", "fired 00:00:50"},
		},
		{
			"policy all fires every tick", func(s *model.ScheduleSpec) { s.CatchUp.Policy = job.CatchUpAll }, 30 * time.Second,
			[]string{"fired 00:00:10", "caught_up 00:00:20", "caught_up 00:00:30", "fired 00:00:40", "fired 00:00:50"},
		},
		{
			"policy all fires at most max ticks", func(s *model.ScheduleSpec) { s.CatchUp = job.CatchUp{Policy: job.CatchUpAll, Max: 2} }, time.Hour,
			[]string{"fired 00:00:10", "missed 00:00:20-00:59:50 358", "caught_up 01:00:00", "fired 01:00:10", "fired 01:00:20"},
		},
		{
			"policy all misses ticks older than the window", func(s *model.ScheduleSpec) {
				s.CatchUp = job.CatchUp{Policy: job.CatchUpAll, Window: 15 * job.Second}
			}, time.Minute,
			[]string{"fired 00:00:10", "missed 00:00:20-00:00:50 4", "caught_up 00:01:00", "fired 00:01:10", "fired 00:01:20"},
		},
		{
			"the count of missed ticks is capped", nil, 20 * time.Hour,
			[]string{"fired 00:00:10", "missed 00:00:20-20:00:00 1000+", "fired 20:00:10", "fired 20:00:20"},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runTest(t, func(h *harness) {
				h.putSchedule("s", "@every 10s", tt.change)
				h.advanceClock(11 * time.Second)
				h.stopTerm()
				time.Sleep(tt.away)
				h.startTerm()
				h.advanceClock(10 * time.Second)
				h.wantTickHistory("s", tt.want...)
			})
		})
	}

	t.Run("policy none misses a single tick that is more than a minute late", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "0 0 * * * *", func(s *model.ScheduleSpec) { s.CatchUp.Policy = job.CatchUpNone })
			h.stopTerm()
			time.Sleep(time.Hour + time.Minute)
			h.startTerm()
			h.wantTickHistory("s", "fired 01:00:00")
			h.stopTerm()
			time.Sleep(time.Hour + time.Second)
			h.startTerm()
			h.wantTickHistory("s", "fired 01:00:00", "missed 02:00:00")
		})
	})
	t.Run("policy last catches up a single tick within the window", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "0 0 1 * * *", nil)
			h.stopTerm()
			time.Sleep(20 * time.Hour)
			h.startTerm()
			h.wantTickHistory("s", "caught_up 01:00:00")
			h.stopTerm()
			time.Sleep(24 * time.Hour)
			h.startTerm()
			h.wantTickHistory("s", "caught_up 01:00:00", "caught_up 01:00:00")
			h.putSchedule("s", "0 0 1 * * *", func(s *model.ScheduleSpec) { s.CatchUp.Window = job.Hour })
			h.stopTerm()
			time.Sleep(24 * time.Hour)
			h.startTerm()
			h.wantTickHistory("s", "caught_up 01:00:00", "caught_up 01:00:00", "missed 01:00:00")
		})
	})
}

func TestPause(t *testing.T) {
	t.Run("paused ticks are recorded on resume and never fire", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "@every 10s", func(s *model.ScheduleSpec) { s.CatchUp.Policy = job.CatchUpAll })
			h.advanceClock(15 * time.Second)
			h.applyCommands(&command.PauseSchedule{Name: "s", Paused: true, Reason: "maintenance"})
			h.advanceClock(time.Minute)
			h.wantTickHistory("s", "fired 00:00:10")
			h.restartTerm()
			h.advanceClock(time.Minute)
			h.applyCommands(&command.PauseSchedule{Name: "s"})
			h.advanceClock(10 * time.Second)
			h.wantTickHistory("s", "fired 00:00:10", "paused 00:00:20-00:02:10 12", "fired 00:02:20")
			if s := h.getSchedule("s"); s.Ticks.Paused != 12 || s.Paused || s.PauseReason != "" {
				t.Errorf("schedule = %+v, want it resumed with 12 paused ticks", s)
			}
		})
	})
	t.Run("a timed pause expires after a leader change", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "@every 10s", nil)
			until := job.TimeOf(time.Now().Add(25 * time.Second))
			h.applyCommands(&command.PauseSchedule{Name: "s", Paused: true, Until: until})
			h.advanceClock(5 * time.Second)
			h.restartTerm()
			h.advanceClock(26 * time.Second)
			h.wantTickHistory("s", "paused 00:00:10-00:00:20 2", "fired 00:00:30")
		})
	})
	for policy, after := range map[job.CatchUpPolicy]string{job.CatchUpAll: "caught_up 00:00:30", job.CatchUpLast: "missed 00:00:30"} {
		t.Run("catch-up policy "+policy.String()+" applies after a pause that expires without a leader", func(t *testing.T) {
			runTest(t, func(h *harness) {
				h.putSchedule("s", "@every 10s", func(s *model.ScheduleSpec) { s.CatchUp.Policy = policy })
				h.applyCommands(&command.PauseSchedule{Name: "s", Paused: true, Until: job.TimeOf(time.Now().Add(25 * time.Second))})
				h.stopTerm()
				time.Sleep(45 * time.Second)
				h.startTerm()
				h.advanceClock(time.Second)
				h.wantTickHistory("s", "paused 00:00:10-00:00:20 2", after, "fired 00:00:40")
			})
		})
	}
	t.Run("a pause between ticks records nothing", func(t *testing.T) {
		runTest(t, func(h *harness) {
			h.putSchedule("s", "@every 10s", nil)
			h.applyCommands(&command.PauseSchedule{Name: "s", Paused: true})
			h.advanceClock(3 * time.Second)
			h.applyCommands(&command.PauseSchedule{Name: "s"})
			h.restartTerm()
			h.advanceClock(8 * time.Second)
			h.wantTickHistory("s", "fired 00:00:10")
		})
	})
}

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

// TestTicksExactlyOnce checks that the scheduler processes every tick exactly once, despite random
// leader changes, rejected proposals and unknown outcomes.
func TestTicksExactlyOnce(t *testing.T) {
	for seed := range testenv.NormalOrLong[uint64](1, 6) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			runTest(t, func(h *harness) { checkTicksFireExactlyOnce(h, seed) })
		})
	}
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

func TestPermanentlyRejectedTickIsSkipped(t *testing.T) {
	runTest(t, func(h *harness) {
		h.SetRejectHook(func(items []command.Item) error {
			for _, it := range items {
				if c, ok := it.Command.(*command.RecordTick); ok && c.Schedule == "bad" && c.Action.Fires() {
					return job.Errorf(job.TooLarge, "command_too_large", "too large")
				}
			}
			return nil
		})
		h.putSchedule("bad", "* * * * *", nil)
		h.putSchedule("good", "* * * * *", nil)
		h.advanceClock(time.Minute + time.Second)
		if bad, good := h.getSchedule("bad").Ticks, h.getSchedule("good").Ticks; bad.Skipped != 1 || good.Fired != 1 {
			h.t.Errorf("bad schedule = %+v, good schedule = %+v; want 1 skipped and 1 fired tick", bad, good)
		}
	})
}

func TestRejectedTickIsSkipped(t *testing.T) {
	runTest(t, func(h *harness) {
		h.putSchedule("bad", "@every 10s", func(s *model.ScheduleSpec) { s.Overlap = job.OverlapCancelRunning })
		h.putSchedule("good", "@every 10s", func(s *model.ScheduleSpec) { s.Template.Payload = job.JSON(`{}`) })
		h.advanceClock(10 * time.Second)
		h.applyCommands(&command.SetJobType{Name: "work", Spec: job.TypeSpec{Schema: job.JSON(`{"type":"object"}`)}})
		h.advanceClock(10 * time.Second)
		h.wantJobState(h.getSchedule("bad").LastJob, job.Pending) // a skipped tick cancels nothing
		h.applyCommands(&command.Cancel{Job: h.getSchedule("bad").LastJob})
		h.advanceClock(10 * time.Second)

		h.wantTickHistory("good", "fired 00:00:10", "fired 00:00:20", "fired 00:00:30")
		h.wantTickHistory("bad", "fired 00:00:10", "skipped 00:00:20", "skipped 00:00:30")
		if ticks, err := h.Machine.Query().Ticks(h.t.Context(), "bad", 0, 1); err != nil || !strings.Contains(ticks[0].Reason, "payload must be an object") {
			h.t.Errorf("tick history = %+v, %v; want a reason that explains the schema violation", ticks, err)
		}
	})
}

func TestTickUsesLimitAddedToType(t *testing.T) {
	runTest(t, func(h *harness) {
		h.putSchedule("s", "@every 10s", func(s *model.ScheduleSpec) { s.Template.OmittedFields = model.FieldConcurrency })
		defaults := &job.Defaults{Concurrency: []job.Concurrency{{KeyFrom: `"in:" + queue`, Limit: 1}}}
		h.applyCommands(&command.SetJobType{Name: "work", Spec: job.TypeSpec{Defaults: defaults}})
		h.advanceClock(10 * time.Second)
		if got := h.wantJobState(h.getSchedule("s").LastJob, job.Pending).Concurrency; len(got) != 1 || got[0].Key != "in:default" {
			h.t.Errorf("concurrency limits = %+v, want one with the key in:default", got)
		}
	})
}

func TestSkippedTickExplainsAnInvalidSelector(t *testing.T) {
	runTest(t, func(h *harness) {
		h.putSchedule("s", "@every 10s", func(s *model.ScheduleSpec) { s.Template.Requires = `queues.filter(q, q == "a").size() > 0` })
		h.advanceClock(10 * time.Second)
		ticks, err := h.Machine.Query().Ticks(h.t.Context(), "s", 0, 1)
		if err != nil || len(ticks) != 1 || !strings.Contains(ticks[0].Reason, "map() and filter()") || !strings.Contains(ticks[0].Reason, "update the schedule") {
			h.t.Errorf("tick history = %+v, %v; want a reason that explains the invalid selector", ticks, err)
		}
	})
}

func TestLargeCatchUpIsSplit(t *testing.T) {
	testenv.SkipIfShort(t)
	runTest(t, func(h *harness) {
		h.putSchedule("s", "@every 10s", func(s *model.ScheduleSpec) {
			s.CatchUp.Policy = job.CatchUpAll
			s.Template.Payload = job.JSON(`"` + strings.Repeat("x", job.MaxPayloadBytes-2) + `"`)
		})
		h.stopTerm()
		time.Sleep(125 * time.Second)
		h.SetRejectHook(func(items []command.Item) error {
			if len(items)*job.MaxPayloadBytes > maxBatchBytes+job.MaxPayloadBytes {
				t.Errorf("%d ticks were proposed together, which exceeds maxBatchBytes", len(items))
			}
			return nil
		})
		h.startTerm()
		if n := h.Machine.Stats().Jobs[job.Pending]; n != 12 {
			t.Errorf("%d jobs were created, want 12", n)
		}
	})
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
				if s.Overlap = job.OverlapCancelRunning; workflow != "" {
					s.Template, s.Workflow, backfill.RunSpec = model.Template{}, workflow, &model.RunSpec{Workflow: workflow, Version: 1}
				}
			})
			const open = job.MaxOpenJobs + cancelPageSize + 1
			for i := range open {
				backfill.BackfillTimes = append(backfill.BackfillTimes, job.Time(1000*(i+1)))
			}
			h.applyCommands(backfill)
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

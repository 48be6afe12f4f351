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
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testenv"
)

// putSchedule records one that makes jobs of type "work"; change may be nil.
func (h *harness) putSchedule(name, expression string, change func(*job.ScheduleSpec)) *job.Schedule {
	h.t.Helper()
	s := job.ScheduleSpec{Expressions: []string{expression}, Template: job.Template{Spec: normalizedWorkJobSpec(job.Spec{})}}
	if change != nil {
		change(&s)
	}
	model.NormalizeScheduleSpec(&s)
	now := job.TimeOf(time.Now())
	row := &job.Schedule{Name: name, ScheduleSpec: s, IntervalAnchor: now}
	if old, err := h.Machine.Schedule(job.Key(name)); err == nil {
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

// getSchedule returns a schedule as it is now.
func (h *harness) getSchedule(name string) *job.Schedule {
	h.t.Helper()
	s, err := h.Machine.Schedule(job.Key(name))
	if err != nil {
		h.t.Fatal(err)
	}
	return s
}

// tickHistory returns what the ticks of a schedule did, oldest first, as words such as
// "fired 00:00:05" and "missed 00:00:05-00:00:09 5".
func (h *harness) tickHistory(name string) (all []string) {
	h.t.Helper()
	if err := h.Machine.Flush(h.t.Context()); err != nil {
		h.t.Fatal(err)
	}
	ticks, err := h.Machine.Query().Ticks(h.t.Context(), job.Key(name), 0, 1000)
	if err != nil {
		h.t.Fatal(err)
	}
	for _, x := range slices.Backward(ticks) {
		text := x.Action.String() + " " + formatTimeOfDay(x.Planned)
		if x.Through != 0 {
			text += "-" + formatTimeOfDay(x.Through)
		}
		if x.Count > 1 {
			text += fmt.Sprint(" ", x.Count)
		}
		if x.CountIsLowerBound {
			text += "+"
		}
		all = append(all, text)
	}
	return all
}

func formatTimeOfDay(t job.Time) string { return t.Time().Format("15:04:05") }

// wantTickHistory fails the test unless the history of a schedule is this.
func (h *harness) wantTickHistory(name string, want ...string) {
	h.t.Helper()
	if got := h.tickHistory(name); !slices.Equal(got, want) {
		h.t.Errorf("the history of %s is\n\t%s\nwant\n\t%s", name, strings.Join(got, "\n\t"), strings.Join(want, "\n\t"))
	}
}

// jobsByTickTime returns the jobs that a schedule made, by the planned time.
func (h *harness) jobsByTickTime(name string) map[job.Time][]*job.Job {
	h.t.Helper()
	all := make(map[job.Time][]*job.Job)
	for id := job.ID(1); id <= h.getSchedule(name).LastJob; id++ {
		if j, err := h.Machine.Job(h.t.Context(), id); err == nil && j.Schedule == name {
			all[j.Tick] = append(all[j.Tick], j)
		}
	}
	return all
}

// The bubble begins at midnight of 2000-01-01 UTC.
func TestTicks(t *testing.T) {
	t.Run("each makes one job, at its time", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "*/5 * * * * *", nil)
			b.advanceClock(5*time.Second - time.Millisecond)
			b.wantTickHistory("s")
			b.advanceClock(time.Millisecond)
			b.wantTickHistory("s", "fired 00:00:05")
			b.advanceClock(10 * time.Second)
			b.wantTickHistory("s", "fired 00:00:05", "fired 00:00:10", "fired 00:00:15")
			s := b.getSchedule("s")
			if s.Ticks.Fired != 3 || s.Open != 3 || formatTimeOfDay(s.Next) != "00:00:20" || formatTimeOfDay(s.LastTick) != "00:00:15" {
				t.Errorf("row %+v", s)
			}
			j := b.wantJobState(s.LastJob, job.Pending)
			if j.Schedule != "s" || j.Tick != s.LastTick || j.CreatedAt != j.Tick {
				t.Errorf("job %+v", j)
			}
		})
	})
	t.Run("a time that comes once", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "@at 2000-01-01T00:01:00Z", nil)
			b.advanceClock(time.Hour)
			b.wantTickHistory("s", "fired 00:01:00")
			if s := b.getSchedule("s"); s.Next != 0 {
				t.Errorf("next is %s", s.Next)
			}
		})
	})
	t.Run("jitter delays the job and not the planned time", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "@every 10s", func(s *job.ScheduleSpec) { s.Jitter = 30 * job.Second })
			b.advanceClock(3 * time.Minute)
			var last job.Time
			late := false
			ticks := b.jobsByTickTime("s")
			for at := b.getSchedule("s").IntervalAnchor + 10_000; at <= job.TimeOf(time.Now())-30_000; at += 10_000 {
				if len(ticks[at]) != 1 {
					t.Fatalf("tick %s has %d jobs", formatTimeOfDay(at), len(ticks[at]))
				}
				createdAt := ticks[at][0].CreatedAt
				if createdAt < at || createdAt > at+60_000 || createdAt < last {
					t.Errorf("tick %s was made at %s, the one before at %s", formatTimeOfDay(at), formatTimeOfDay(createdAt), formatTimeOfDay(last))
				}
				late = late || createdAt > at+1000
				last = createdAt
			}
			if !late {
				t.Error("none was delayed")
			}
		})
	})
	t.Run("a template's delay and expiry count from the tick", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "@every 10s", func(s *job.ScheduleSpec) {
				s.Template.Delay, s.Template.ExpiresIn = 3*job.Second, 7*job.Second
			})
			b.advanceClock(10 * time.Second)
			j := b.wantJobState(b.getSchedule("s").LastJob, job.Scheduled)
			if j.RunAt != j.Tick+3000 || j.ExpiresAt != j.Tick+7000 {
				t.Errorf("runs at %s, expires at %s", j.RunAt, j.ExpiresAt)
			}
		})
	})
	t.Run("other times count from the change on", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "0 30 * * * *", nil)
			b.advanceClock(20 * time.Minute)
			b.putSchedule("s", "0 */10 * * * *", func(s *job.ScheduleSpec) { s.CatchUp.Policy = job.CatchUpAll })
			b.advanceClock(11 * time.Minute)
			b.wantTickHistory("s", "fired 00:30:00")
			b.putSchedule("s", "0 0 12 * * *", nil)
			b.advanceClock(time.Hour)
			b.wantTickHistory("s", "fired 00:30:00")
		})
	})
	t.Run("one that was deleted doesn't fire", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "@every 10s", nil)
			b.advanceClock(15 * time.Second)
			b.applyCommands(&command.DeleteSchedule{Name: "s"})
			b.advanceClock(time.Minute)
			b.putSchedule("s", "@every 1h", nil)
			b.advanceClock(time.Minute)
			b.wantTickHistory("s")
			if n := b.service.scheduleCount(); n != 1 {
				t.Errorf("%d plans", n)
			}
		})
	})
	t.Run("one whose expressions no node can read leaves the others alone", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.applyCommands(&command.SetSchedule{Name: "bad", TickCursor: 1, NextTickAt: 2, Spec: job.ScheduleSpec{Expressions: []string{"nonsense"}, Template: job.Template{Spec: normalizedWorkJobSpec(job.Spec{})}}})
			b.putSchedule("s", "@every 10s", nil)
			b.advanceClock(10 * time.Second)
			b.wantTickHistory("s", "fired 00:00:10")
			b.restartTerm()
			b.advanceClock(10 * time.Second)
			b.wantTickHistory("s", "fired 00:00:10", "fired 00:00:20")
		})
	})
}

func TestCatchUp(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*job.ScheduleSpec)
		away   time.Duration // how long nobody leads, from 10 s on
		want   []string
	}{
		{
			"last fires the newest", nil, 30 * time.Second,
			[]string{"fired 00:00:10", "missed 00:00:20-00:00:30 2", "fired 00:00:40", "fired 00:00:50"},
		},
		{
			"last fires one that is very late", nil, time.Hour,
			[]string{"fired 00:00:10", "missed 00:00:20-01:00:00 359", "fired 01:00:10", "fired 01:00:20"},
		},
		{
			"none passes over what is late, but for a change of leaders", func(s *job.ScheduleSpec) { s.CatchUp.Policy = job.CatchUpNone }, 2*time.Second + 30*time.Second,
			[]string{"fired 00:00:10", "missed 00:00:20-00:00:30 2", "fired 00:00:40", "fired 00:00:50"},
		},
		{
			"all fires each", func(s *job.ScheduleSpec) { s.CatchUp.Policy = job.CatchUpAll }, 30 * time.Second,
			[]string{"fired 00:00:10", "caught_up 00:00:20", "caught_up 00:00:30", "fired 00:00:40", "fired 00:00:50"},
		},
		{
			"all fires the newest up to the cap", func(s *job.ScheduleSpec) { s.CatchUp = job.CatchUp{Policy: job.CatchUpAll, Max: 2} }, time.Hour,
			[]string{"fired 00:00:10", "missed 00:00:20-00:59:50 358", "caught_up 01:00:00", "fired 01:00:10", "fired 01:00:20"},
		},
		{
			"all passes over what is older than the window", func(s *job.ScheduleSpec) {
				s.CatchUp = job.CatchUp{Policy: job.CatchUpAll, Window: 15 * job.Second}
			}, time.Minute,
			[]string{"fired 00:00:10", "missed 00:00:20-00:00:50 4", "caught_up 00:01:00", "fired 00:01:10", "fired 00:01:20"},
		},
		{
			"what is missed for very long is not counted to the end", nil, 20 * time.Hour,
			[]string{"fired 00:00:10", "missed 00:00:20-20:00:00 1000+", "fired 20:00:10", "fired 20:00:20"},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runTest(t, func(b *harness) {
				b.putSchedule("s", "@every 10s", tt.change)
				b.advanceClock(11 * time.Second)
				b.stopTerm()
				time.Sleep(tt.away)
				b.startTerm()
				b.advanceClock(10 * time.Second)
				b.wantTickHistory("s", tt.want...)
			})
		})
	}

	t.Run("none passes over a single one that is more than a minute late", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "0 0 * * * *", func(s *job.ScheduleSpec) { s.CatchUp.Policy = job.CatchUpNone })
			b.stopTerm()
			time.Sleep(time.Hour + time.Minute)
			b.startTerm()
			b.wantTickHistory("s", "fired 01:00:00")
			b.stopTerm()
			time.Sleep(time.Hour + time.Second)
			b.startTerm()
			b.wantTickHistory("s", "fired 01:00:00", "missed 02:00:00")
		})
	})
	t.Run("last catches up a single one within its window", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "0 0 1 * * *", nil)
			b.stopTerm()
			time.Sleep(20 * time.Hour)
			b.startTerm()
			b.wantTickHistory("s", "caught_up 01:00:00")
			b.stopTerm()
			time.Sleep(24 * time.Hour)
			b.startTerm()
			b.wantTickHistory("s", "caught_up 01:00:00", "caught_up 01:00:00")
			b.putSchedule("s", "0 0 1 * * *", func(s *job.ScheduleSpec) { s.CatchUp.Window = job.Hour })
			b.stopTerm()
			time.Sleep(24 * time.Hour)
			b.startTerm()
			b.wantTickHistory("s", "caught_up 01:00:00", "caught_up 01:00:00", "missed 01:00:00")
		})
	})
}

func TestPause(t *testing.T) {
	t.Run("what falls into it is recorded when it ends, and never fires", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "@every 10s", func(s *job.ScheduleSpec) { s.CatchUp.Policy = job.CatchUpAll })
			b.advanceClock(15 * time.Second)
			b.applyCommands(&command.PauseSchedule{Name: "s", Paused: true, Reason: "maintenance"})
			b.advanceClock(time.Minute)
			b.wantTickHistory("s", "fired 00:00:10")
			b.restartTerm()
			b.advanceClock(time.Minute)
			b.applyCommands(&command.PauseSchedule{Name: "s"})
			b.advanceClock(10 * time.Second)
			b.wantTickHistory("s", "fired 00:00:10", "paused 00:00:20-00:02:10 12", "fired 00:02:20")
			if s := b.getSchedule("s"); s.Ticks.Paused != 12 || s.Paused || s.PauseReason != "" {
				t.Errorf("row %+v", s)
			}
		})
	})
	t.Run("it ends by itself, also under another leader", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "@every 10s", nil)
			until := job.TimeOf(time.Now().Add(25 * time.Second))
			b.applyCommands(&command.PauseSchedule{Name: "s", Paused: true, Until: until})
			b.advanceClock(5 * time.Second)
			b.restartTerm()
			b.advanceClock(26 * time.Second)
			b.wantTickHistory("s", "paused 00:00:10-00:00:20 2", "fired 00:00:30")
		})
	})
	t.Run("without a tick in it nothing is recorded", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "@every 10s", nil)
			b.applyCommands(&command.PauseSchedule{Name: "s", Paused: true})
			b.advanceClock(3 * time.Second)
			b.applyCommands(&command.PauseSchedule{Name: "s"})
			b.restartTerm()
			b.advanceClock(8 * time.Second)
			b.wantTickHistory("s", "fired 00:00:10")
		})
	})
}

func TestOverlap(t *testing.T) {
	policy := func(p job.OverlapPolicy) func(*job.ScheduleSpec) {
		return func(s *job.ScheduleSpec) { s.Overlap = p }
	}
	t.Run("allow makes the job all the same", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "@every 10s", policy(job.OverlapAllow))
			b.advanceClock(30 * time.Second)
			if s := b.getSchedule("s"); s.Open != 3 || len(s.OpenJobs) != 3 {
				t.Errorf("row %+v", s)
			}
		})
	})
	t.Run("skip makes none while one is open, also under another leader", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "@every 10s", policy(job.OverlapSkip))
			b.advanceClock(10 * time.Second)
			d := b.dispatchPendingJob()
			b.advanceClock(10 * time.Second)
			b.restartTerm()
			b.advanceClock(10 * time.Second)
			b.completeJob(d)
			b.advanceClock(10 * time.Second)
			b.wantTickHistory("s", "fired 00:00:10", "skipped 00:00:20", "skipped 00:00:30", "fired 00:00:40")
			if s := b.getSchedule("s"); s.Ticks.Fired != 2 || s.Ticks.Skipped != 2 || s.Open != 1 {
				t.Errorf("row %+v", s)
			}
		})
	})
	t.Run("a failed attempt with another to come is open", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "@every 10s", policy(job.OverlapSkip))
			b.advanceClock(10 * time.Second)
			b.finishAttempt(b.dispatchPendingJob(), job.OutcomeFailed, job.Pending)
			b.advanceClock(16 * time.Second)
			b.completeJob(b.dispatchPendingJob())
			b.advanceClock(5 * time.Second)
			b.wantTickHistory("s", "fired 00:00:10", "skipped 00:00:20", "fired 00:00:30")
		})
	})
	t.Run("queue_one has one wait until the job has ended", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "@every 10s", policy(job.OverlapQueueOne))
			b.advanceClock(10 * time.Second)
			d := b.dispatchPendingJob()
			b.advanceClock(25 * time.Second)
			b.wantTickHistory("s", "fired 00:00:10", "queued 00:00:20", "skipped 00:00:30")
			b.completeJob(d)
			b.wantTickHistory("s", "fired 00:00:10", "queued 00:00:20", "skipped 00:00:30", "fired 00:00:20")
			d = b.dispatchPendingJob()
			if j := b.wantJobState(d.ID, job.Dispatched); formatTimeOfDay(j.Tick) != "00:00:20" || formatTimeOfDay(j.CreatedAt) != "00:00:35" {
				t.Errorf("job of %s, made at %s", formatTimeOfDay(j.Tick), formatTimeOfDay(j.CreatedAt))
			}
		})
	})
	t.Run("cancel_running cancels, and fires when that has ended", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "@every 10s", policy(job.OverlapCancelRunning))
			b.advanceClock(10 * time.Second)
			d := b.dispatchPendingJob()
			b.advanceClock(12 * time.Second)
			b.wantTickHistory("s", "fired 00:00:10", "queued 00:00:20")
			if j := b.wantJobState(d.ID, job.Dispatched); !j.CancelRequested || !strings.Contains(j.CancelReason, "schedule s") {
				t.Errorf("job %+v", j)
			}
			b.finishAttempt(d, job.OutcomeCancelled, job.Cancelled)
			b.wantJobState(d.ID, job.Cancelled)
			b.wantTickHistory("s", "fired 00:00:10", "queued 00:00:20", "fired 00:00:20")
			b.dispatchPendingJob()
		})
	})
	t.Run("cancel_running replaces a job that nobody has begun at once", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "@every 10s", policy(job.OverlapCancelRunning))
			b.advanceClock(20 * time.Second)
			b.wantTickHistory("s", "fired 00:00:10", "queued 00:00:20", "fired 00:00:20")
			if s := b.getSchedule("s"); s.Open != 1 || s.Queued != 0 {
				t.Errorf("row %+v", s)
			}
		})
	})
	t.Run("what is caught up doesn't overlap either", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "@every 10s", func(s *job.ScheduleSpec) {
				s.Overlap, s.CatchUp.Policy = job.OverlapQueueOne, job.CatchUpAll
			})
			b.stopTerm()
			time.Sleep(40 * time.Second)
			b.startTerm()
			b.wantTickHistory("s", "caught_up 00:00:10", "queued 00:00:20", "skipped 00:00:30", "skipped 00:00:40")
		})
	})
	t.Run("a pause drops what waits", func(t *testing.T) {
		runTest(t, func(b *harness) {
			b.putSchedule("s", "@every 10s", policy(job.OverlapQueueOne))
			b.advanceClock(10 * time.Second)
			d := b.dispatchPendingJob()
			b.advanceClock(10 * time.Second)
			b.applyCommands(&command.PauseSchedule{Name: "s", Paused: true})
			b.completeJob(d)
			b.advanceClock(time.Minute)
			b.wantTickHistory("s", "fired 00:00:10", "queued 00:00:20", "paused 00:00:20")
		})
	})
}

// TestTicksExactlyOnce changes leaders at random moments, has proposals refused or
// their outcome unknown, and looks whether every planned time was decided once.
func TestTicksExactlyOnce(t *testing.T) {
	for seed := range testenv.NormalOrLong[uint64](2, 6) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			runTest(t, func(b *harness) { checkTicksFireExactlyOnce(b, seed) })
		})
	}
}

func TestCancelRunningAfterChangeToWorkflow(t *testing.T) {
	runTest(t, func(b *harness) {
		b.stopTerm()
		b.service.newRunSpec = func(_ context.Context, _, workflow string, _ job.JSON) (*job.RunSpec, error) {
			return &job.RunSpec{Workflow: workflow, Version: 1}, nil
		}
		b.startTerm()
		b.putSchedule("s", "@every 10s", func(s *job.ScheduleSpec) { s.Overlap = job.OverlapCancelRunning })
		b.advanceClock(10 * time.Second)
		open := b.firstPendingJob()
		row, err := b.Machine.Schedule("s")
		if err != nil {
			b.t.Fatal(err)
		}
		spec := row.ScheduleSpec
		spec.Template, spec.Workflow = job.Template{}, "w"
		b.applyCommands(&command.SetWorkflow{Name: "w", Source: []byte("workflow: w")})
		b.applyCommands(&command.SetSchedule{Name: "s", ExpectedRev: row.Rev, Spec: spec})

		b.advanceClock(10 * time.Second)
		b.wantJobState(open, job.Cancelled)
		b.wantTickHistory("s", "fired 00:00:10", "queued 00:00:20", "fired 00:00:20")
	})
}

func TestPermanentlyRejectedTickIsSkipped(t *testing.T) {
	runTest(t, func(b *harness) {
		b.SetRejectHook(func(items []command.Item) error {
			for _, it := range items {
				if c, ok := it.Command.(*command.Tick); ok && c.Schedule == "bad" && c.Action.Fires() {
					return job.Errorf(job.TooLarge, "command_too_large", "too large")
				}
			}
			return nil
		})
		b.putSchedule("bad", "* * * * *", nil)
		b.putSchedule("good", "* * * * *", nil)
		b.advanceClock(time.Minute + time.Second)
		if bad, good := b.getSchedule("bad").Ticks, b.getSchedule("good").Ticks; bad.Skipped != 1 || good.Fired != 1 {
			b.t.Errorf("bad: %+v, good: %+v", bad, good)
		}
	})
}

func TestRejectedTickIsSkipped(t *testing.T) {
	runTest(t, func(b *harness) {
		b.putSchedule("bad", "@every 10s", func(s *job.ScheduleSpec) { s.Overlap = job.OverlapCancelRunning })
		b.putSchedule("good", "@every 10s", func(s *job.ScheduleSpec) { s.Template.Payload = job.JSON(`{}`) })
		b.advanceClock(10 * time.Second)
		b.applyCommands(&command.SetType{Name: "work", Spec: job.TypeSpec{Schema: job.JSON(`{"type":"object"}`)}})
		b.advanceClock(10 * time.Second)
		b.wantJobState(b.getSchedule("bad").LastJob, job.Pending) // a skipped tick cancels nothing
		b.applyCommands(&command.Cancel{Job: b.getSchedule("bad").LastJob})
		b.advanceClock(10 * time.Second)

		b.wantTickHistory("good", "fired 00:00:10", "fired 00:00:20", "fired 00:00:30")
		b.wantTickHistory("bad", "fired 00:00:10", "skipped 00:00:20", "skipped 00:00:30")
		if ticks, err := b.Machine.Query().Ticks(b.t.Context(), "bad", 0, 1); err != nil || !strings.Contains(ticks[0].Reason, "payload must be an object") {
			b.t.Errorf("history %+v, %v", ticks, err)
		}
	})
}

func TestTickUsesLimitAddedToType(t *testing.T) {
	runTest(t, func(b *harness) {
		b.putSchedule("s", "@every 10s", func(s *job.ScheduleSpec) { s.Template.OmittedFields = job.FieldConcurrency })
		defaults := &job.Defaults{Concurrency: []job.Concurrency{{KeyFrom: `"in:" + queue`, Limit: 1}}}
		b.applyCommands(&command.SetType{Name: "work", Spec: job.TypeSpec{Defaults: defaults}})
		b.advanceClock(10 * time.Second)
		if got := b.wantJobState(b.getSchedule("s").LastJob, job.Pending).Concurrency; len(got) != 1 || got[0].Key != "in:default" {
			b.t.Errorf("limits %+v", got)
		}
	})
}

func TestSkippedTickExplainsAnInvalidSelector(t *testing.T) {
	runTest(t, func(b *harness) {
		b.putSchedule("s", "@every 10s", func(s *job.ScheduleSpec) { s.Template.Requires = `queues.filter(q, q == "a").size() > 0` })
		b.advanceClock(10 * time.Second)
		ticks, err := b.Machine.Query().Ticks(b.t.Context(), "s", 0, 1)
		if err != nil || len(ticks) != 1 || !strings.Contains(ticks[0].Reason, "map and filter") || !strings.Contains(ticks[0].Reason, "update the schedule") {
			b.t.Errorf("history %+v, %v", ticks, err)
		}
	})
}

func TestLargeCatchUpIsSplit(t *testing.T) {
	runTest(t, func(b *harness) {
		b.putSchedule("s", "@every 10s", func(s *job.ScheduleSpec) {
			s.CatchUp.Policy = job.CatchUpAll
			s.Template.Payload = job.JSON(`"` + strings.Repeat("x", job.MaxPayloadBytes-2) + `"`)
		})
		b.stopTerm()
		time.Sleep(125 * time.Second)
		b.SetRejectHook(func(items []command.Item) error {
			if len(items)*job.MaxPayloadBytes > maxBatchBytes+job.MaxPayloadBytes {
				t.Errorf("%d ticks were proposed together", len(items))
			}
			return nil
		})
		b.startTerm()
		if n := b.Machine.Stats().Jobs[job.Pending]; n != 12 {
			t.Errorf("%d jobs were created, want 12", n)
		}
	})
}

// A schedule's row lists only its newest open jobs. The policy applies to all of them.
func TestCancelRunningAfterALargeBackfill(t *testing.T) {
	for _, workflow := range []string{"", "w"} {
		runTest(t, func(b *harness) {
			b.stopTerm()
			b.service.newRunSpec = func(context.Context, string, string, job.JSON) (*job.RunSpec, error) {
				return &job.RunSpec{Workflow: workflow, Version: 1}, nil
			}
			b.startTerm()
			b.applyCommands(&command.SetWorkflow{Name: "w", Source: []byte("workflow: w")})
			backfill := &command.RunSchedule{Schedule: "s"}
			b.putSchedule("s", "@every 10s", func(s *job.ScheduleSpec) {
				if s.Overlap = job.OverlapCancelRunning; workflow != "" {
					s.Template, s.Workflow, backfill.RunSpec = job.Template{}, workflow, &job.RunSpec{Workflow: workflow, Version: 1}
				}
			})
			const open = job.MaxOpenJobs + cancelPageSize + 1
			for i := range open {
				backfill.BackfillTimes = append(backfill.BackfillTimes, job.Time(1000*(i+1)))
			}
			b.applyCommands(backfill)
			first := b.getSchedule("s").ID + 1
			b.advanceClock(11 * time.Second)
			for id := first; id < first+open; id++ {
				if workflow == "" {
					b.wantJobState(id, job.Cancelled)
				} else if r, err := b.Machine.WorkflowRun(b.t.Context(), id); err != nil || !r.HasMessage(job.RunCancel) {
					b.t.Fatalf("run %d was not cancelled: %v", id, err)
				}
			}
			if workflow == "" {
				b.wantJobState(first+open, job.Pending) // the job of the tick
			}
		})
	}
}

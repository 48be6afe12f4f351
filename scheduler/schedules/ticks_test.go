package schedules

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/due"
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
	rule, err := due.CompileRule(row.Public())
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

// TestTicksExactlyOnce checks that the scheduler processes every tick exactly once, despite random
// leader changes, rejected proposals and unknown outcomes.
func TestTicksExactlyOnce(t *testing.T) {
	for seed := range testenv.NormalOrLong[uint64](1, 6) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			runTest(t, func(h *harness) { checkTicksFireExactlyOnce(h, seed) })
		})
	}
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
		if err := h.Machine.Flush(h.t.Context()); err != nil {
			h.t.Fatal(err)
		}
		ticks, err := h.Machine.Query().Ticks(h.t.Context(), "s", 0, 1)
		if err != nil || len(ticks) != 1 || !strings.Contains(ticks[0].Reason, "map() and filter()") || !strings.Contains(ticks[0].Reason, "update the schedule") {
			h.t.Errorf("tick history = %+v, %v; want a reason that explains the invalid selector", ticks, err)
		}
	})
}

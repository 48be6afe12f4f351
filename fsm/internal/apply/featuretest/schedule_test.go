package featuretest

import (
	"reflect"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

// harnessWithSchedule returns a harness with the latest schema and a schedule named "s".
func harnessWithSchedule(t *testing.T, overlap job.OverlapPolicy) *machinetest.Harness {
	t.Helper()
	h := machinetest.New(t, fsm.Config{})
	setSchedule(h, "s", overlap)
	return h
}

// setSchedule creates a schedule, or updates it at its current revision.
func setSchedule(ha *machinetest.Harness, name string, overlap job.OverlapPolicy) *model.Schedule {
	ha.T.Helper()
	c := &command.SetSchedule{Name: name, IntervalAnchor: 1000, Spec: model.ScheduleSpec{
		Expressions: []string{"@daily"}, Overlap: overlap, Template: model.Template{Spec: machinetest.SubmitCommand(nil).Spec},
	}}
	if old, err := ha.Machine.Schedule(model.Key(name)); err == nil {
		c.ExpectedRev = old.Rev
	} else {
		c.TickCursor, c.NextTickAt = ha.Now, ha.Now+100
	}
	ha.MustApply(c)
	return scheduleRow(ha, name)
}

func scheduleRow(ha *machinetest.Harness, name string) *model.Schedule {
	ha.T.Helper()
	s, err := ha.Machine.Schedule(model.Key(name))
	if err != nil {
		ha.T.Fatal(err)
	}
	return s
}

// tickCommand returns a tick planned n milliseconds after the schedule's cursor.
func tickCommand(ha *machinetest.Harness, name string, n job.Time, action job.TickAction) *command.RecordTick {
	ha.T.Helper()
	s := scheduleRow(ha, name)
	return &command.RecordTick{Schedule: name, ScheduleRev: s.Rev, Planned: s.TickCursor + n, Count: 1, Action: action, NextTickAt: s.TickCursor + n + 50}
}

// tickActions returns the actions of a schedule's history, oldest first.
func tickActions(ha *machinetest.Harness, name string) (all []job.TickAction) {
	ha.T.Helper()
	ha.Flush()
	list, err := ha.Machine.Query().Ticks(ha.T.Context(), model.Key(name), 0, 1000)
	if err != nil {
		ha.T.Fatal(err)
	}
	for _, t := range slices.Backward(list) {
		all = append(all, t.Action)
	}
	return all
}

func TestTick(t *testing.T) {
	t.Parallel()
	t.Run("creates its job exactly once", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		c := tickCommand(h, "s", 10, job.TickFired)
		r := h.MustApply(c)
		s := scheduleRow(h, "s")
		if r.Job == 0 || s.LastJob != r.Job || s.TickCursor != c.Planned || s.Next != c.NextTickAt || s.Open != 1 || s.Ticks.Fired != 1 {
			t.Fatalf("wrong result %+v or schedule %+v", r, s)
		}
		if j := h.Job(r.Job); j.Schedule != "s" || j.Tick != c.Planned || j.Type != "email.send" || j.State != job.Pending {
			t.Errorf("job %+v", j)
		}
		h.MustReject(c, "tick_decided")
		c.Planned--
		h.MustReject(c, "tick_decided")
		h.Reopen()
		h.MustReject(c, "tick_decided")
		if got := scheduleRow(h, "s"); !reflect.DeepEqual(got, s) {
			t.Errorf("after reopening: got %+v, want %+v", got, s)
		}
	})
	t.Run("is rejected for a stale schedule revision", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		c := tickCommand(h, "s", 10, job.TickFired)
		h.MustApply(&command.PauseSchedule{Name: "s", Paused: true})
		h.MustReject(c, "revision_conflict")
		h.MustApply(&command.PauseSchedule{Name: "s"})
		h.MustReject(c, "revision_conflict")
		setSchedule(h, "s", job.OverlapSkip)
		h.MustReject(c, "revision_conflict")
		h.MustApply(tickCommand(h, "s", 10, job.TickFired))
		h.MustApply(&command.DeleteSchedule{Name: "s"})
		h.MustReject(c, "schedule_not_found")
	})
	t.Run("cannot fire while jobs are open", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapSkip)
		id := h.MustApply(tickCommand(h, "s", 10, job.TickFired)).Job
		h.MustReject(tickCommand(h, "s", 10, job.TickFired), "jobs_open")
		h.MustReject(tickCommand(h, "s", 10, job.TickCaughtUp), "jobs_open")
		h.MustApply(tickCommand(h, "s", 10, job.TickSkipped))
		h.CompleteJob(id)
		h.MustApply(tickCommand(h, "s", 10, job.TickFired))
		if got, want := tickActions(h, "s"), []job.TickAction{job.TickFired, job.TickSkipped, job.TickFired}; !slices.Equal(got, want) {
			t.Errorf("got history %v, want %v", got, want)
		}
	})
	t.Run("a queued tick fires in the entry that finishes the last open job", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapQueueOne)
		first := h.MustApply(tickCommand(h, "s", 10, job.TickFired)).Job
		second := h.MustApply(&command.TriggerSchedule{Schedule: "s"}).Job
		queued := tickCommand(h, "s", 10, job.TickQueued)
		h.MustApply(queued)
		h.CompleteJob(first)
		if s := scheduleRow(h, "s"); s.Open != 1 || s.Queued != queued.Planned {
			t.Fatalf("row %+v", s)
		}
		h.Reopen()
		r := h.Apply(&command.Cancel{Job: second}, tickCommand(h, "s", 10, job.TickSkipped))
		s := scheduleRow(h, "s")
		if r[1].Err != nil || s.Queued != 0 || s.Open != 1 || s.LastJob <= second {
			t.Fatalf("the queued tick did not fire: results %+v, schedule %+v", r, s)
		}
		if j := h.Job(s.LastJob); j.Tick != queued.Planned || j.CreatedAt != h.Now {
			t.Errorf("job %+v", j)
		}
		want := []job.TickAction{job.TickFired, job.TickManual, job.TickQueued, job.TickFired, job.TickSkipped}
		if got := tickActions(h, "s"); !slices.Equal(got, want) {
			t.Errorf("got history %v, want %v", got, want)
		}
	})
	t.Run("a queued tick fires immediately if no job is open", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapQueueOne)
		h.MustApply(tickCommand(h, "s", 10, job.TickQueued))
		if s := scheduleRow(h, "s"); s.Queued != 0 || s.Open != 1 {
			t.Errorf("row %+v", s)
		}
	})
	t.Run("a newer queued tick replaces the older", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapCancelRunning)
		h.MustApply(tickCommand(h, "s", 10, job.TickFired))
		h.MustApply(tickCommand(h, "s", 10, job.TickQueued))
		h.MustApply(tickCommand(h, "s", 10, job.TickQueued))
		if s := scheduleRow(h, "s"); s.Queued != s.TickCursor || s.Ticks.Skipped != 1 {
			t.Errorf("row %+v", s)
		}
		if got, want := tickActions(h, "s"), []job.TickAction{job.TickFired, job.TickQueued, job.TickSkipped, job.TickQueued}; !slices.Equal(got, want) {
			t.Errorf("got history %v, want %v", got, want)
		}
	})
	t.Run("an invalid action is rejected", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		for _, action := range []job.TickAction{0, job.TickManual, job.TickBackfilled, job.TickChanged, 99} {
			h.MustReject(tickCommand(h, "s", 10, action), "unknown_action")
		}
		if s := scheduleRow(h, "s"); s.LastHistorySeq != 0 || s.Next == 0 {
			t.Errorf("row %+v", s)
		}
	})
	t.Run("emits events", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		from := h.Machine.Feed().LastEvent()
		fired := tickCommand(h, "s", 10, job.TickFired)
		id := h.MustApply(fired).Job
		h.MustApply(tickCommand(h, "s", 10, job.TickMissed))
		h.Flush()
		for _, sub := range []*feed.Subscription{h.Machine.Feed().Subscribe(from), h.Machine.Feed().Subscribe(from)} {
			var got []model.Event
			for len(got) < 3 {
				events, err := sub.Next(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, events...)
			}
			subject := model.Subject{Kind: job.KindSchedule, Namespace: job.DefaultNamespace, Name: "s"}
			if got[0].Type != job.JobSubmitted || got[1].Type != job.ScheduleFired || got[1].Subject != subject || got[1].Job != id ||
				got[1].Agent != "" || got[1].Detail != fired.Planned.String() || got[2].Type != job.ScheduleSkipped || got[2].Subject != subject {
				t.Errorf("events %+v", got)
			}
			h.Reopen() // the next subscription reads from the database
			from = job.EventID{Index: from.Index, N: from.N}
		}
	})
}

// Every tick that does not fire is reported in both the event feed and the tick history.
func TestTicksEmitEvents(t *testing.T) {
	t.Parallel()
	planned := func(t job.Time) string { return t.String() }
	tests := []struct {
		name    string
		overlap job.OverlapPolicy
		do      func(h *machinetest.Harness) (want []string)
	}{
		{"several missed ticks", job.OverlapAllow, func(h *machinetest.Harness) []string {
			c := tickCommand(h, "s", 10, job.TickMissed)
			c.LastPlanned, c.Count, c.Reason = c.Planned+20, 3, "late"
			h.MustApply(c)
			return []string{"missed " + planned(c.Planned) + " to " + planned(c.LastPlanned) + ", 3 ticks: late"}
		}},
		{"the count is a lower bound", job.OverlapAllow, func(h *machinetest.Harness) []string {
			c := tickCommand(h, "s", 10, job.TickPaused)
			c.LastPlanned, c.Count, c.CountIsLowerBound = c.Planned+20, 2, true
			h.MustApply(c)
			return []string{"paused " + planned(c.Planned) + " to " + planned(c.LastPlanned) + ", at least 2 ticks"}
		}},
		{"a queued tick is replaced", job.OverlapCancelRunning, func(h *machinetest.Harness) []string {
			h.MustApply(tickCommand(h, "s", 10, job.TickFired))
			first, second := tickCommand(h, "s", 10, job.TickQueued), tickCommand(h, "s", 20, job.TickQueued)
			h.MustApply(first)
			h.MustApply(second)
			return []string{
				"queued " + planned(first.Planned),
				"skipped " + planned(first.Planned) + ": replaced by a newer tick while queued",
				"queued " + planned(second.Planned),
			}
		}},
		{"the schedule is paused while a tick is queued", job.OverlapQueueOne, func(h *machinetest.Harness) []string {
			h.MustApply(tickCommand(h, "s", 10, job.TickFired))
			c := tickCommand(h, "s", 10, job.TickQueued)
			h.MustApply(c)
			h.MustApply(&command.PauseSchedule{Name: "s", Paused: true})
			return []string{"queued " + planned(c.Planned), "paused " + planned(c.Planned) + ": the schedule was paused while the tick was queued"}
		}},
		{"the timing changes while a tick is due", job.OverlapAllow, func(h *machinetest.Harness) []string {
			s := scheduleRow(h, "s")
			h.MustApply(&command.SetSchedule{Name: "s", ExpectedRev: s.Rev, Spec: s.ScheduleSpec, TickCursor: s.Next + 5, NextTickAt: s.Next + 20})
			return []string{"changed " + planned(s.Next) + ", at least 1 tick: the schedule's timing changed before the tick fired"}
		}},
		{"the timing changes while a tick is due during a pause", job.OverlapAllow, func(h *machinetest.Harness) []string {
			h.MustApply(&command.PauseSchedule{Name: "s", Paused: true})
			s := scheduleRow(h, "s")
			h.MustApply(&command.SetSchedule{Name: "s", ExpectedRev: s.Rev, Spec: s.ScheduleSpec, TickCursor: s.Next + 5, NextTickAt: s.Next + 20})
			return []string{"paused " + planned(s.Next) + ", at least 1 tick: the schedule's timing changed while the tick was blocked by a pause"}
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			h := harnessWithSchedule(t, tt.overlap)
			want := tt.do(h)
			h.Flush()
			sub := h.Machine.Feed().Subscribe(job.EventID{})
			var got []string
			for n := len(want); len(got) < n; {
				events, err := sub.Next(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				for _, e := range events {
					if e.Type == job.ScheduleSkipped || e.Type == job.ScheduleQueued {
						got = append(got, e.Detail)
					}
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("got event details %q, want %q", got, want)
			}
			if n := len(tickActions(h, "s")); n < len(want) {
				t.Errorf("got %d history entries, want at least one per event", n)
			}
		})
	}
}

func TestScheduleTracksOpenJobs(t *testing.T) {
	t.Parallel()
	t.Run("a retried job is open again", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapSkip)
		id := h.MustApply(tickCommand(h, "s", 10, job.TickFired)).Job
		h.CompleteJob(id)
		h.MustApply(tickCommand(h, "s", 10, job.TickFired))
		id = scheduleRow(h, "s").LastJob
		h.MustApply(&command.Cancel{Job: id})
		if s := scheduleRow(h, "s"); s.Open != 0 || len(s.OpenJobs) != 0 {
			t.Errorf("row %+v", s)
		}
		h.MustApply(&command.Retry{Job: id})
		if s := scheduleRow(h, "s"); s.Open != 1 || !slices.Equal(s.OpenJobs, []job.ID{id}) {
			t.Errorf("row %+v", s)
		}
		h.MustApply(&command.Cancel{Job: id})
		h.MustApply(&command.Delete{Jobs: []job.ID{id}})
		if s := scheduleRow(h, "s"); s.Open != 0 {
			t.Errorf("row %+v", s)
		}
	})
	t.Run("jobs of a deleted schedule do not count for a new schedule with the same name", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapSkip)
		old := h.MustApply(tickCommand(h, "s", 10, job.TickFired)).Job
		h.MustApply(&command.DeleteSchedule{Name: "s"})
		setSchedule(h, "s", job.OverlapSkip)
		h.MustApply(tickCommand(h, "s", 10, job.TickFired))
		h.CompleteJob(old)
		if s := scheduleRow(h, "s"); s.Open != 1 {
			t.Errorf("row %+v", s)
		}
	})
	t.Run("the count is exact when the ID list is truncated", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		r := h.MustApply(&command.TriggerSchedule{Schedule: "s", BackfillTimes: make([]job.Time, job.MaxOpenJobs+50)})
		if s := scheduleRow(h, "s"); s.Open != job.MaxOpenJobs+50 || len(s.OpenJobs) != job.MaxOpenJobs || s.OpenJobs[0] != r.Jobs[50] {
			t.Errorf("got %d open jobs with IDs %v, want all jobs counted and only the latest IDs", s.Open, s.OpenJobs)
		}
		for _, id := range r.Jobs {
			h.MustApply(&command.Cancel{Job: id})
		}
		if s := scheduleRow(h, "s"); s.Open != 0 || len(s.OpenJobs) != 0 {
			t.Errorf("got %d open jobs with IDs %v, want none", s.Open, s.OpenJobs)
		}
	})
}

func TestSetSchedule(t *testing.T) {
	t.Parallel()
	t.Run("a revision mismatch is rejected", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		rev := scheduleRow(h, "s").Rev
		h.MustReject(&command.SetSchedule{Name: "s"}, "revision_conflict")
		h.MustReject(&command.SetSchedule{Name: "s", ExpectedRev: rev + 1}, "revision_conflict")
		h.MustReject(&command.SetSchedule{Name: "other", ExpectedRev: rev}, "schedule_not_found")
		h.MustReject(&command.PauseSchedule{Name: "s", Paused: true, ExpectedRev: rev + 1}, "revision_conflict")
		h.MustReject(&command.DeleteSchedule{Name: "s", ExpectedRev: rev + 1}, "revision_conflict")
		h.MustApply(&command.SetSchedule{Name: "s", ExpectedRev: rev})
		h.MustReject(&command.SetSchedule{Name: "s", ExpectedRev: rev}, "revision_conflict")
	})
	t.Run("an update preserves the tick state", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		h.MustApply(tickCommand(h, "s", 10, job.TickFired))
		old := scheduleRow(h, "s")
		s := setSchedule(h, "s", job.OverlapSkip)
		if s.ID != old.ID || s.TickCursor != old.TickCursor || s.Next != old.Next || s.Open != 1 || s.CreatedAt != old.CreatedAt || s.IntervalAnchor != old.IntervalAnchor || s.Rev <= old.Rev {
			t.Errorf("the update changed the tick state: got %+v, previously %+v", s, old)
		}
	})
	t.Run("a tick that was due under the old timing is recorded", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		s := scheduleRow(h, "s")
		h.MustApply(&command.SetSchedule{Name: "s", ExpectedRev: s.Rev, Spec: s.ScheduleSpec, TickCursor: s.Next + 5, NextTickAt: s.Next + 20})
		if got, want := tickActions(h, "s"), []job.TickAction{job.TickChanged}; !slices.Equal(got, want) {
			t.Errorf("got history %v, want %v", got, want)
		}
	})
	t.Run("new timing computed before the latest tick is rejected", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		old := scheduleRow(h, "s")
		tick := tickCommand(h, "s", 10, job.TickFired)
		late := &command.SetSchedule{Name: "s", ExpectedRev: old.Rev, Spec: old.ScheduleSpec, TickCursor: tick.Planned - 1, NextTickAt: tick.Planned}
		h.MustApply(tick)
		h.MustReject(late, "revision_conflict")
		if s := scheduleRow(h, "s"); s.Next <= s.TickCursor {
			t.Errorf("got next tick %s, want it after the cursor %s", s.Next, s.TickCursor)
		}
	})
	t.Run("deletion removes the history but keeps the jobs", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		id := h.MustApply(&command.TriggerSchedule{Schedule: "s", BackfillTimes: []job.Time{5, 7, 9}, Reason: "why"}).Jobs[0]
		h.Flush()
		history, err := h.Machine.Query().Ticks(t.Context(), "s", 0, 9)
		if err != nil || len(history) != 1 {
			t.Fatalf("got history %+v, %v; want 1 entry", history, err)
		}
		if got := history[0]; got.Planned != 5 || got.Through != 9 || got.Count != 3 || got.Job != id || got.Reason != "why" || got.Action != job.TickBackfilled {
			t.Errorf("history %+v", got)
		}
		h.MustApply(&command.DeleteSchedule{Name: "s"})
		if got := tickActions(h, "s"); len(got) != 0 {
			t.Errorf("got history %v, want none", got)
		}
		h.Job(id)
		h.Reopen()
		if list := h.Machine.Schedules(); len(list) != 0 {
			t.Errorf("got schedules %v, want none", list)
		}
	})
}

func TestTickHistory(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapAllow)
	const extra = 30
	for range job.MaxTicksKept + extra {
		h.MustApply(tickCommand(h, "s", 1, job.TickMissed))
	}
	h.Flush()
	first, err := h.Machine.Query().Ticks(t.Context(), "s", 0, 50)
	if err != nil || len(first) != 50 || first[0].Seq != job.MaxTicksKept+extra {
		t.Fatalf("wrong first page: %d entries starting with %+v, error %v", len(first), first[0], err)
	}
	rest, err := h.Machine.Query().Ticks(t.Context(), "s", first[49].Seq, 1000)
	if err != nil || len(rest) != job.MaxTicksKept-50 || rest[len(rest)-1].Seq != extra+1 {
		t.Fatalf("wrong second page: %d entries ending with %+v, error %v", len(rest), rest[len(rest)-1], err)
	}
}

// A schedule that starts a workflow has no job template, so it must never create a job.
func TestScheduleChangedToWorkflowCreatesNoJob(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapQueueOne)
	open := h.MustApply(tickCommand(h, "s", 10, job.TickFired)).Job
	h.MustApply(tickCommand(h, "s", 10, job.TickQueued))
	before := scheduleRow(h, "s").Rev
	h.MustApply(&command.SetSchedule{Name: "s", ExpectedRev: before, Spec: model.ScheduleSpec{Expressions: []string{"@daily"}, Overlap: job.OverlapQueueOne, Workflow: "w"}})

	h.MustReject(&command.TriggerSchedule{Schedule: "s"}, "revision_conflict")
	h.MustReject(&command.TriggerSchedule{Schedule: "s", BackfillTimes: []job.Time{5}, RunSpec: &model.RunSpec{Workflow: "other"}}, "revision_conflict")
	h.MustReject(&command.TriggerSchedule{Schedule: "s", ExpectedRev: before, RunSpec: &model.RunSpec{Workflow: "w"}}, "revision_conflict")

	h.CompleteJob(open)
	want := []job.TickAction{job.TickFired, job.TickQueued, job.TickSkipped}
	if s, got := scheduleRow(h, "s"), tickActions(h, "s"); s.Open != 0 || s.Ticks.Skipped != 1 || !slices.Equal(got, want) {
		t.Errorf("got history %v and schedule %+v, want the queued tick skipped", got, s)
	}
}

// A tick must be skipped if its workflow was deleted after the leader proposed the tick. This is
// most likely for a queued tick, which fires later.
func TestScheduleDoesNotStartDeletedWorkflow(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("x")})
	h.MustApply(&command.SetSchedule{Name: "s", TickCursor: h.Now, Spec: model.ScheduleSpec{Expressions: []string{"@daily"}, Overlap: job.OverlapQueueOne, Workflow: "w"}})
	h.MustApply(&command.DeleteWorkflow{Name: "w"})
	run := &model.RunSpec{Workflow: "w", Version: 1}

	for _, action := range []job.TickAction{job.TickFired, job.TickCaughtUp, job.TickQueued} {
		c := tickCommand(h, "s", 10, action)
		c.RunSpec = run
		h.MustApply(c)
	}
	want := []job.TickAction{job.TickSkipped, job.TickSkipped, job.TickQueued, job.TickSkipped}
	if s, got := scheduleRow(h, "s"), tickActions(h, "s"); s.Open != 0 || !slices.Equal(got, want) {
		t.Errorf("got history %v, want %v; schedule %+v", got, want, s)
	}
	h.MustReject(&command.TriggerSchedule{Schedule: "s", RunSpec: run}, fsm.ErrNoWorkflow("w").Code)
	h.MustReject(&command.TriggerSchedule{Schedule: "s", RunSpec: run, BackfillTimes: []job.Time{5}}, fsm.ErrNoWorkflow("w").Code)
}

func TestTimedPauseEnd(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name         string
		resumeAfter  job.Duration
		endsAtExpiry bool
	}{
		{"early resume", job.Minute, false},
		{"late resume", 2 * job.Hour, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			h := machinetest.New(t, fsm.Config{})
			setSchedule(h, "s", job.OverlapAllow)
			until := h.Now.Add(job.Hour)
			h.MustApply(&command.PauseSchedule{Name: "s", Paused: true, Until: until})
			h.Now = h.Now.Add(tt.resumeAfter)
			h.MustApply(&command.PauseSchedule{Name: "s"})
			want := h.Now
			if tt.endsAtExpiry {
				want = until
			}
			if got := scheduleRow(h, "s").LastResumedAt; got != want {
				t.Errorf("the pause ended at %s, want %s", got, want)
			}
		})
	}
}

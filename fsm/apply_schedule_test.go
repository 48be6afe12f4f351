package fsm

import (
	"reflect"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/model"
)

// harnessWithSchedule returns a harness with the latest schema and a schedule named "s".
func harnessWithSchedule(t *testing.T, overlap job.OverlapPolicy) *harness {
	t.Helper()
	h := newHarness(t, Config{})
	h.setSchedule("s", overlap)
	return h
}

// setSchedule creates a schedule, or updates it at its current revision.
func (ha *harness) setSchedule(name string, overlap job.OverlapPolicy) *model.Schedule {
	ha.t.Helper()
	c := &command.SetSchedule{Name: name, IntervalAnchor: 1000, Spec: model.ScheduleSpec{
		Expressions: []string{"@daily"}, Overlap: overlap, Template: model.Template{Spec: submitCommand(nil).Spec},
	}}
	if old, err := ha.machine.Schedule(model.Key(name)); err == nil {
		c.ExpectedRev = old.Rev
	} else {
		c.TickCursor, c.NextTickAt = ha.now, ha.now+100
	}
	ha.mustApply(c)
	return ha.scheduleRow(name)
}

func (ha *harness) scheduleRow(name string) *model.Schedule {
	ha.t.Helper()
	s, err := ha.machine.Schedule(model.Key(name))
	if err != nil {
		ha.t.Fatal(err)
	}
	return s
}

// tickCommand returns a tick planned n milliseconds after the schedule's cursor.
func (ha *harness) tickCommand(name string, n job.Time, action job.TickAction) *command.RecordTick {
	ha.t.Helper()
	s := ha.scheduleRow(name)
	return &command.RecordTick{Schedule: name, ScheduleRev: s.Rev, Planned: s.TickCursor + n, Count: 1, Action: action, NextTickAt: s.TickCursor + n + 50}
}

// completeJob dispatches a job and finishes it successfully.
func (ha *harness) completeJob(id job.ID) {
	ha.t.Helper()
	ha.dispatch(id)
	ha.mustApply(&command.FinishAttempt{Job: id, Fence: ha.job(id).Fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
}

// tickActions returns the actions of a schedule's history, oldest first.
func (ha *harness) tickActions(name string) (all []job.TickAction) {
	ha.t.Helper()
	ha.flush()
	list, err := ha.machine.Query().Ticks(ha.t.Context(), model.Key(name), 0, 1000)
	if err != nil {
		ha.t.Fatal(err)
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
		c := h.tickCommand("s", 10, job.TickFired)
		r := h.mustApply(c)
		s := h.scheduleRow("s")
		if r.Job == 0 || s.LastJob != r.Job || s.TickCursor != c.Planned || s.Next != c.NextTickAt || s.Open != 1 || s.Ticks.Fired != 1 {
			t.Fatalf("wrong result %+v or schedule %+v", r, s)
		}
		if j := h.job(r.Job); j.Schedule != "s" || j.Tick != c.Planned || j.Type != "email.send" || j.State != job.Pending {
			t.Errorf("job %+v", j)
		}
		h.mustReject(c, "tick_decided")
		c.Planned--
		h.mustReject(c, "tick_decided")
		h.reopen()
		h.mustReject(c, "tick_decided")
		if got := h.scheduleRow("s"); !reflect.DeepEqual(got, s) {
			t.Errorf("after reopening: got %+v, want %+v", got, s)
		}
	})
	t.Run("is rejected for a stale schedule revision", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		c := h.tickCommand("s", 10, job.TickFired)
		h.mustApply(&command.PauseSchedule{Name: "s", Paused: true})
		h.mustReject(c, "revision_conflict")
		h.mustApply(&command.PauseSchedule{Name: "s"})
		h.mustReject(c, "revision_conflict")
		h.setSchedule("s", job.OverlapSkip)
		h.mustReject(c, "revision_conflict")
		h.mustApply(h.tickCommand("s", 10, job.TickFired))
		h.mustApply(&command.DeleteSchedule{Name: "s"})
		h.mustReject(c, "schedule_not_found")
	})
	t.Run("cannot fire while jobs are open", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapSkip)
		id := h.mustApply(h.tickCommand("s", 10, job.TickFired)).Job
		h.mustReject(h.tickCommand("s", 10, job.TickFired), "jobs_open")
		h.mustReject(h.tickCommand("s", 10, job.TickCaughtUp), "jobs_open")
		h.mustApply(h.tickCommand("s", 10, job.TickSkipped))
		h.completeJob(id)
		h.mustApply(h.tickCommand("s", 10, job.TickFired))
		if got, want := h.tickActions("s"), []job.TickAction{job.TickFired, job.TickSkipped, job.TickFired}; !slices.Equal(got, want) {
			t.Errorf("got history %v, want %v", got, want)
		}
	})
	t.Run("a queued tick fires in the entry that finishes the last open job", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapQueueOne)
		first := h.mustApply(h.tickCommand("s", 10, job.TickFired)).Job
		second := h.mustApply(&command.TriggerSchedule{Schedule: "s"}).Job
		queued := h.tickCommand("s", 10, job.TickQueued)
		h.mustApply(queued)
		h.completeJob(first)
		if s := h.scheduleRow("s"); s.Open != 1 || s.Queued != queued.Planned {
			t.Fatalf("row %+v", s)
		}
		h.reopen()
		r := h.apply(&command.Cancel{Job: second}, h.tickCommand("s", 10, job.TickSkipped))
		s := h.scheduleRow("s")
		if r[1].Err != nil || s.Queued != 0 || s.Open != 1 || s.LastJob <= second {
			t.Fatalf("the queued tick did not fire: results %+v, schedule %+v", r, s)
		}
		if j := h.job(s.LastJob); j.Tick != queued.Planned || j.CreatedAt != h.now {
			t.Errorf("job %+v", j)
		}
		want := []job.TickAction{job.TickFired, job.TickManual, job.TickQueued, job.TickFired, job.TickSkipped}
		if got := h.tickActions("s"); !slices.Equal(got, want) {
			t.Errorf("got history %v, want %v", got, want)
		}
	})
	t.Run("a queued tick fires immediately if no job is open", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapQueueOne)
		h.mustApply(h.tickCommand("s", 10, job.TickQueued))
		if s := h.scheduleRow("s"); s.Queued != 0 || s.Open != 1 {
			t.Errorf("row %+v", s)
		}
	})
	t.Run("a newer queued tick replaces the older", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapCancelRunning)
		h.mustApply(h.tickCommand("s", 10, job.TickFired))
		h.mustApply(h.tickCommand("s", 10, job.TickQueued))
		h.mustApply(h.tickCommand("s", 10, job.TickQueued))
		if s := h.scheduleRow("s"); s.Queued != s.TickCursor || s.Ticks.Skipped != 1 {
			t.Errorf("row %+v", s)
		}
		if got, want := h.tickActions("s"), []job.TickAction{job.TickFired, job.TickQueued, job.TickSkipped, job.TickQueued}; !slices.Equal(got, want) {
			t.Errorf("got history %v, want %v", got, want)
		}
	})
	t.Run("an invalid action is rejected", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		for _, action := range []job.TickAction{0, job.TickManual, job.TickBackfilled, job.TickChanged, 99} {
			h.mustReject(h.tickCommand("s", 10, action), "unknown_action")
		}
		if s := h.scheduleRow("s"); s.LastHistorySeq != 0 || s.Next == 0 {
			t.Errorf("row %+v", s)
		}
	})
	t.Run("emits events", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		from := h.machine.Feed().LastEvent()
		fired := h.tickCommand("s", 10, job.TickFired)
		id := h.mustApply(fired).Job
		h.mustApply(h.tickCommand("s", 10, job.TickMissed))
		h.flush()
		for _, sub := range []*feed.Subscription{h.machine.Feed().Subscribe(from), h.machine.Feed().Subscribe(from)} {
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
			h.reopen() // the next subscription reads from the database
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
		do      func(h *harness) (want []string)
	}{
		{"several missed ticks", job.OverlapAllow, func(h *harness) []string {
			c := h.tickCommand("s", 10, job.TickMissed)
			c.LastPlanned, c.Count, c.Reason = c.Planned+20, 3, "late"
			h.mustApply(c)
			return []string{"missed " + planned(c.Planned) + " to " + planned(c.LastPlanned) + ", 3 ticks: late"}
		}},
		{"the count is a lower bound", job.OverlapAllow, func(h *harness) []string {
			c := h.tickCommand("s", 10, job.TickPaused)
			c.LastPlanned, c.Count, c.CountIsLowerBound = c.Planned+20, 2, true
			h.mustApply(c)
			return []string{"paused " + planned(c.Planned) + " to " + planned(c.LastPlanned) + ", at least 2 ticks"}
		}},
		{"a queued tick is replaced", job.OverlapCancelRunning, func(h *harness) []string {
			h.mustApply(h.tickCommand("s", 10, job.TickFired))
			first, second := h.tickCommand("s", 10, job.TickQueued), h.tickCommand("s", 20, job.TickQueued)
			h.mustApply(first)
			h.mustApply(second)
			return []string{
				"queued " + planned(first.Planned),
				"skipped " + planned(first.Planned) + ": replaced by a newer tick while queued",
				"queued " + planned(second.Planned),
			}
		}},
		{"the schedule is paused while a tick is queued", job.OverlapQueueOne, func(h *harness) []string {
			h.mustApply(h.tickCommand("s", 10, job.TickFired))
			c := h.tickCommand("s", 10, job.TickQueued)
			h.mustApply(c)
			h.mustApply(&command.PauseSchedule{Name: "s", Paused: true})
			return []string{"queued " + planned(c.Planned), "paused " + planned(c.Planned) + ": the schedule was paused while the tick was queued"}
		}},
		{"the timing changes while a tick is due", job.OverlapAllow, func(h *harness) []string {
			s := h.scheduleRow("s")
			h.mustApply(&command.SetSchedule{Name: "s", ExpectedRev: s.Rev, Spec: s.ScheduleSpec, TickCursor: s.Next + 5, NextTickAt: s.Next + 20})
			return []string{"changed " + planned(s.Next) + ", at least 1 tick: the schedule's timing changed before the tick fired"}
		}},
		{"the timing changes while a tick is due during a pause", job.OverlapAllow, func(h *harness) []string {
			h.mustApply(&command.PauseSchedule{Name: "s", Paused: true})
			s := h.scheduleRow("s")
			h.mustApply(&command.SetSchedule{Name: "s", ExpectedRev: s.Rev, Spec: s.ScheduleSpec, TickCursor: s.Next + 5, NextTickAt: s.Next + 20})
			return []string{"paused " + planned(s.Next) + ", at least 1 tick: the schedule's timing changed while the tick was blocked by a pause"}
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			h := harnessWithSchedule(t, tt.overlap)
			want := tt.do(h)
			h.flush()
			sub := h.machine.Feed().Subscribe(job.EventID{})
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
			if n := len(h.tickActions("s")); n < len(want) {
				t.Errorf("got %d history entries, want at least one per event", n)
			}
		})
	}
}

func TestScheduleTracksOpenJobs(t *testing.T) {
	t.Parallel()
	t.Run("a retried job is open again", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapSkip)
		id := h.mustApply(h.tickCommand("s", 10, job.TickFired)).Job
		h.completeJob(id)
		h.mustApply(h.tickCommand("s", 10, job.TickFired))
		id = h.scheduleRow("s").LastJob
		h.mustApply(&command.Cancel{Job: id})
		if s := h.scheduleRow("s"); s.Open != 0 || len(s.OpenJobs) != 0 {
			t.Errorf("row %+v", s)
		}
		h.mustApply(&command.Retry{Job: id})
		if s := h.scheduleRow("s"); s.Open != 1 || !slices.Equal(s.OpenJobs, []job.ID{id}) {
			t.Errorf("row %+v", s)
		}
		h.mustApply(&command.Cancel{Job: id})
		h.mustApply(&command.Delete{Jobs: []job.ID{id}})
		if s := h.scheduleRow("s"); s.Open != 0 {
			t.Errorf("row %+v", s)
		}
	})
	t.Run("jobs of a deleted schedule do not count for a new schedule with the same name", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapSkip)
		old := h.mustApply(h.tickCommand("s", 10, job.TickFired)).Job
		h.mustApply(&command.DeleteSchedule{Name: "s"})
		h.setSchedule("s", job.OverlapSkip)
		h.mustApply(h.tickCommand("s", 10, job.TickFired))
		h.completeJob(old)
		if s := h.scheduleRow("s"); s.Open != 1 {
			t.Errorf("row %+v", s)
		}
	})
	t.Run("the count is exact when the ID list is truncated", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		r := h.mustApply(&command.TriggerSchedule{Schedule: "s", BackfillTimes: make([]job.Time, job.MaxOpenJobs+50)})
		if s := h.scheduleRow("s"); s.Open != job.MaxOpenJobs+50 || len(s.OpenJobs) != job.MaxOpenJobs || s.OpenJobs[0] != r.Jobs[50] {
			t.Errorf("got %d open jobs with IDs %v, want all jobs counted and only the latest IDs", s.Open, s.OpenJobs)
		}
		for _, id := range r.Jobs {
			h.mustApply(&command.Cancel{Job: id})
		}
		if s := h.scheduleRow("s"); s.Open != 0 || len(s.OpenJobs) != 0 {
			t.Errorf("got %d open jobs with IDs %v, want none", s.Open, s.OpenJobs)
		}
	})
}

func TestSetSchedule(t *testing.T) {
	t.Parallel()
	t.Run("a revision mismatch is rejected", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		rev := h.scheduleRow("s").Rev
		h.mustReject(&command.SetSchedule{Name: "s"}, "revision_conflict")
		h.mustReject(&command.SetSchedule{Name: "s", ExpectedRev: rev + 1}, "revision_conflict")
		h.mustReject(&command.SetSchedule{Name: "other", ExpectedRev: rev}, "schedule_not_found")
		h.mustReject(&command.PauseSchedule{Name: "s", Paused: true, ExpectedRev: rev + 1}, "revision_conflict")
		h.mustReject(&command.DeleteSchedule{Name: "s", ExpectedRev: rev + 1}, "revision_conflict")
		h.mustApply(&command.SetSchedule{Name: "s", ExpectedRev: rev})
		h.mustReject(&command.SetSchedule{Name: "s", ExpectedRev: rev}, "revision_conflict")
	})
	t.Run("an update preserves the tick state", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		h.mustApply(h.tickCommand("s", 10, job.TickFired))
		old := h.scheduleRow("s")
		s := h.setSchedule("s", job.OverlapSkip)
		if s.ID != old.ID || s.TickCursor != old.TickCursor || s.Next != old.Next || s.Open != 1 || s.CreatedAt != old.CreatedAt || s.IntervalAnchor != old.IntervalAnchor || s.Rev <= old.Rev {
			t.Errorf("the update changed the tick state: got %+v, previously %+v", s, old)
		}
	})
	t.Run("a tick that was due under the old timing is recorded", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		s := h.scheduleRow("s")
		h.mustApply(&command.SetSchedule{Name: "s", ExpectedRev: s.Rev, Spec: s.ScheduleSpec, TickCursor: s.Next + 5, NextTickAt: s.Next + 20})
		if got, want := h.tickActions("s"), []job.TickAction{job.TickChanged}; !slices.Equal(got, want) {
			t.Errorf("got history %v, want %v", got, want)
		}
	})
	t.Run("new timing computed before the latest tick is rejected", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		old := h.scheduleRow("s")
		tick := h.tickCommand("s", 10, job.TickFired)
		late := &command.SetSchedule{Name: "s", ExpectedRev: old.Rev, Spec: old.ScheduleSpec, TickCursor: tick.Planned - 1, NextTickAt: tick.Planned}
		h.mustApply(tick)
		h.mustReject(late, "revision_conflict")
		if s := h.scheduleRow("s"); s.Next <= s.TickCursor {
			t.Errorf("got next tick %s, want it after the cursor %s", s.Next, s.TickCursor)
		}
	})
	t.Run("deletion removes the history but keeps the jobs", func(t *testing.T) {
		h := harnessWithSchedule(t, job.OverlapAllow)
		id := h.mustApply(&command.TriggerSchedule{Schedule: "s", BackfillTimes: []job.Time{5, 7, 9}, Reason: "why"}).Jobs[0]
		h.flush()
		history, err := h.machine.Query().Ticks(t.Context(), "s", 0, 9)
		if err != nil || len(history) != 1 {
			t.Fatalf("got history %+v, %v; want 1 entry", history, err)
		}
		if got := history[0]; got.Planned != 5 || got.Through != 9 || got.Count != 3 || got.Job != id || got.Reason != "why" || got.Action != job.TickBackfilled {
			t.Errorf("history %+v", got)
		}
		h.mustApply(&command.DeleteSchedule{Name: "s"})
		if got := h.tickActions("s"); len(got) != 0 {
			t.Errorf("got history %v, want none", got)
		}
		h.job(id)
		h.reopen()
		if list := h.machine.Schedules(); len(list) != 0 {
			t.Errorf("got schedules %v, want none", list)
		}
	})
}

func TestTickHistory(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapAllow)
	const extra = 30
	for range job.MaxTicksKept + extra {
		h.mustApply(h.tickCommand("s", 1, job.TickMissed))
	}
	h.flush()
	first, err := h.machine.Query().Ticks(t.Context(), "s", 0, 50)
	if err != nil || len(first) != 50 || first[0].Seq != job.MaxTicksKept+extra {
		t.Fatalf("wrong first page: %d entries starting with %+v, error %v", len(first), first[0], err)
	}
	rest, err := h.machine.Query().Ticks(t.Context(), "s", first[49].Seq, 1000)
	if err != nil || len(rest) != job.MaxTicksKept-50 || rest[len(rest)-1].Seq != extra+1 {
		t.Fatalf("wrong second page: %d entries ending with %+v, error %v", len(rest), rest[len(rest)-1], err)
	}
}

// A schedule that starts a workflow has no job template, so it must never create a job.
func TestScheduleChangedToWorkflowCreatesNoJob(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapQueueOne)
	open := h.mustApply(h.tickCommand("s", 10, job.TickFired)).Job
	h.mustApply(h.tickCommand("s", 10, job.TickQueued))
	before := h.scheduleRow("s").Rev
	h.mustApply(&command.SetSchedule{Name: "s", ExpectedRev: before, Spec: model.ScheduleSpec{Expressions: []string{"@daily"}, Overlap: job.OverlapQueueOne, Workflow: "w"}})

	h.mustReject(&command.TriggerSchedule{Schedule: "s"}, "revision_conflict")
	h.mustReject(&command.TriggerSchedule{Schedule: "s", BackfillTimes: []job.Time{5}, RunSpec: &model.RunSpec{Workflow: "other"}}, "revision_conflict")
	h.mustReject(&command.TriggerSchedule{Schedule: "s", ExpectedRev: before, RunSpec: &model.RunSpec{Workflow: "w"}}, "revision_conflict")

	h.completeJob(open)
	want := []job.TickAction{job.TickFired, job.TickQueued, job.TickSkipped}
	if s, got := h.scheduleRow("s"), h.tickActions("s"); s.Open != 0 || s.Ticks.Skipped != 1 || !slices.Equal(got, want) {
		t.Errorf("got history %v and schedule %+v, want the queued tick skipped", got, s)
	}
}

// A tick must be skipped if its workflow was deleted after the leader proposed the tick. This is
// most likely for a queued tick, which fires later.
func TestScheduleDoesNotStartDeletedWorkflow(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.mustApply(&command.SetWorkflow{Name: "w", Source: []byte("x")})
	h.mustApply(&command.SetSchedule{Name: "s", TickCursor: h.now, Spec: model.ScheduleSpec{Expressions: []string{"@daily"}, Overlap: job.OverlapQueueOne, Workflow: "w"}})
	h.mustApply(&command.DeleteWorkflow{Name: "w"})
	run := &model.RunSpec{Workflow: "w", Version: 1}

	for _, action := range []job.TickAction{job.TickFired, job.TickCaughtUp, job.TickQueued} {
		c := h.tickCommand("s", 10, action)
		c.RunSpec = run
		h.mustApply(c)
	}
	want := []job.TickAction{job.TickSkipped, job.TickSkipped, job.TickQueued, job.TickSkipped}
	if s, got := h.scheduleRow("s"), h.tickActions("s"); s.Open != 0 || !slices.Equal(got, want) {
		t.Errorf("got history %v, want %v; schedule %+v", got, want, s)
	}
	h.mustReject(&command.TriggerSchedule{Schedule: "s", RunSpec: run}, ErrNoWorkflow("w").Code)
	h.mustReject(&command.TriggerSchedule{Schedule: "s", RunSpec: run, BackfillTimes: []job.Time{5}}, ErrNoWorkflow("w").Code)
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
			h := newHarness(t, Config{})
			h.setSchedule("s", job.OverlapAllow)
			until := h.now.Add(job.Hour)
			h.mustApply(&command.PauseSchedule{Name: "s", Paused: true, Until: until})
			h.now = h.now.Add(tt.resumeAfter)
			h.mustApply(&command.PauseSchedule{Name: "s"})
			want := h.now
			if tt.endsAtExpiry {
				want = until
			}
			if got := h.scheduleRow("s").LastResumedAt; got != want {
				t.Errorf("the pause ended at %s, want %s", got, want)
			}
		})
	}
}

package featuretest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestLocalSchedule(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	set := func(name, agent string, rev uint64, cursor job.Time) *command.SetSchedule {
		c := &command.SetSchedule{Name: name, ExpectedRev: rev, TickCursor: cursor, Spec: model.ScheduleSpec{Expressions: []string{"@daily"}, Agent: agent}}
		c.Spec.Template.Type = "other"
		if rev == 0 {
			c.Spec.Template.Type = "measure"
		}
		model.NormalizeScheduleSpec(&c.Spec)
		return c
	}
	h.MustApply(set("s", "edge", 0, 10))
	first, _ := h.Machine.Schedule("s")
	report := func(agent string, ticks ...command.LocalTick) *command.ReportTicks {
		return &command.ReportTicks{Schedule: "s", ScheduleID: first.ID, Agent: agent, AgentRev: first.Rev, Ticks: ticks}
	}
	h.MustReject(set("s", "", first.Rev, 0), "schedule_agent_immutable")
	h.MustReject(report("stranger", machinetest.ExecutedTick(10, 20, job.Completed)), job.ErrScheduleNotFound.Code)

	// Update the schedule while the agent is offline, and then send three reports. The second
	// report repeats tick 20, as if the first acknowledgment had been lost. The third report skips
	// tick 40, as if a report had been lost.
	h.MustApply(set("s", "edge", first.Rev, 1000))
	h.MustApply(report("edge", machinetest.ExecutedTick(10, 20, job.Completed)))
	h.MustApply(report("edge", machinetest.ExecutedTick(10, 20, job.Completed), machinetest.ExecutedTick(20, 30, job.Completed)))
	h.MustApply(report("edge", machinetest.ExecutedTick(40, 50, job.Failed)))
	s, _ := h.Machine.Schedule("s")
	if s.Ticks != (job.TickCounts{Fired: 3, Unknown: 1}) || s.Open != 0 || s.AgentRev != first.Rev {
		t.Errorf("got %+v", s)
	}
	j, err := h.Machine.Job(t.Context(), s.LastJob)
	if err != nil || j.Type != "measure" || j.Tick != 50 || j.Failures != 2 || j.ErrorGroup == "" || j.Requires != "id=edge" {
		t.Errorf("wrong job for the last tick: %+v, error %v", j, err)
	}

	h.MustApply(&command.DeleteSchedule{Name: "s"})
	h.MustApply(set("s", "edge", 0, 10))
	h.MustReject(report("edge", machinetest.ExecutedTick(40, 50, job.Failed)), job.ErrScheduleNotFound.Code)
	for i := 1; i < job.MaxLocalSchedules; i++ {
		h.MustApply(set(fmt.Sprint("s", i), "edge", 0, 10))
	}
	h.MustReject(set("more", "edge", 0, 10), "too_many_schedules")
}

func TestReportedJobMustMatchScheduleToRunAgain(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	set := &command.SetSchedule{Name: "s", TickCursor: 10, Spec: model.ScheduleSpec{Expressions: []string{"@daily"}, Agent: "edge"}}
	set.Spec.Template.Type, set.Spec.Template.Payload = "measure", job.JSON(`{"a": 1}`)
	model.NormalizeScheduleSpec(&set.Spec)
	h.MustApply(set)
	for name, tt := range map[string]struct {
		edit    func(*command.LocalTick)
		allowed bool
	}{
		"same input":    {func(*command.LocalTick) {}, true},
		"other type":    {func(c *command.LocalTick) { c.Type = "exec" }, false},
		"other payload": {func(c *command.LocalTick) { c.Payload = job.JSON(`{"a":2}`) }, false},
		"binary":        {func(c *command.LocalTick) { c.Payload, c.PayloadBytes = nil, []byte("x") }, false},
	} {
		report := func() job.ID {
			s, _ := h.Machine.Schedule("s")
			tick := machinetest.ExecutedTick(s.TickCursor, s.TickCursor+10, job.Failed)
			tick.Payload = job.JSON(`{"a":1}`)
			tt.edit(&tick)
			h.MustApply(&command.ReportTicks{Schedule: "s", ScheduleID: s.ID, Agent: "edge", AgentRev: s.Rev, Ticks: []command.LocalTick{tick}})
			h.Flush()
			s, _ = h.Machine.Schedule("s")
			return s.LastJob
		}
		if retry := (&command.Retry{Job: report()}); tt.allowed {
			h.MustApply(retry)
		} else {
			h.MustReject(retry, "schedule_mismatch")
		}
		id := report()
		if typ := h.Job(id).Type; typ != "measure" {
			t.Errorf("%s: the agent created a job of type %s, which the schedule never had", name, typ)
		}
		h.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{id}})
		if state := h.Job(id).State; (state == job.Pending) != tt.allowed {
			t.Errorf("%s: wrong state %s after a retry", name, state)
		}
	}
}

func TestLocalScheduleRecordsTimesThatNeverReachedTheAgent(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		confirmed, recovered bool
		replacedAt           job.Time
		wantEntries          int
	}{
		"confirmed":                        {confirmed: true, replacedAt: 200},
		"confirmed only before a recovery": {confirmed: true, recovered: true, replacedAt: 200, wantEntries: 1},
		"replaced before the first tick":   {replacedAt: 149},
		"replaced after the first tick":    {replacedAt: 150, wantEntries: 1},
	} {
		t.Run(name, func(t *testing.T) {
			h := machinetest.New(t, fsm.Config{})
			h.MustApply(&command.InitCluster{ClusterID: "old"})
			spec := model.ScheduleSpec{Expressions: []string{"@daily"}, Agent: "edge"}
			spec.Template.Type = "measure"
			model.NormalizeScheduleSpec(&spec)
			h.MustApply(&command.SetSchedule{Name: "s", TickCursor: 10, Spec: spec})
			onAgent := scheduleRow(h, "s")
			h.MustApply(&command.SetSchedule{Name: "s", ExpectedRev: onAgent.Rev, TickCursor: 100, NextTickAt: 150, Spec: spec})
			if tt.confirmed {
				onAgent = scheduleRow(h, "s")
			}
			h.MustApply(&command.ReportTicks{Schedule: "s", ScheduleID: onAgent.ID, Agent: "edge", AgentRev: onAgent.Rev, NextTickAt: onAgent.Next})
			if tt.recovered {
				h.MustApply(&command.InitCluster{ClusterID: "new", PreviousClusterID: "old", AfterRecovery: true})
			}
			h.MustApply(&command.SetSchedule{Name: "s", ExpectedRev: scheduleRow(h, "s").Rev, TickCursor: tt.replacedAt, NextTickAt: 300, Spec: spec})
			if got, want := tickActions(h, "s"), slices.Repeat([]job.TickAction{job.TickChanged}, tt.wantEntries); !slices.Equal(got, want) {
				t.Errorf("got history %v, want %v", got, want)
			}
		})
	}
}

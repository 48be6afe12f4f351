package scheduler

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

func TestLocalSchedulesAreSentInRounds(t *testing.T) {
	runWithHarness(t, Config{ConfirmLeadership: func(context.Context, uint64) error { return nil }}, func(h *harness) {
		var agents []*fakeAgent
		for i := range 4 {
			id := fmt.Sprint("a", i)
			// Use one oversized schedule per agent as a stand-in for many schedules of a valid
			// size.
			template := specWithTestDefaults(model.Spec{Payload: job.JSON(`"` + strings.Repeat("x", maxScheduleBytesPerRound/2) + `"`)})
			spec := model.ScheduleSpec{Expressions: []string{"* * * * *"}, Agent: id, Template: model.Template{Spec: template}}
			model.NormalizeScheduleSpec(&spec)
			h.mustApply(&command.SetSchedule{Name: id, Spec: spec})
			h.advanceClock(leaderConfirmInterval)
			agents = append(agents, h.connectAgent(id, 1))
		}
		for _, a := range agents { // send all requests before the leader next confirms its leadership
			a.sendMessages(wire.Message{Schedules: &wire.ScheduleSync{}})
		}
		served := func() (n int) {
			for _, a := range agents {
				if slices.ContainsFunc(a.peekInbox(), func(m wire.Message) bool { return m.Schedules != nil }) {
					n++
				}
			}
			return n
		}
		h.advanceClock(leaderConfirmInterval)
		if n := served(); n != 2 {
			t.Errorf("%d agents received their schedules in the first round, want 2", n)
		}
		h.advanceClock(time.Second)
		if n := served(); n != len(agents) {
			t.Errorf("%d agents received their schedules, want %d", n, len(agents))
		}
	})
}

func TestLocalScheduleIncludesEndOfLastPause(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		spec := model.ScheduleSpec{Expressions: []string{"* * * * *"}, Agent: "a", Template: model.Template{Spec: specWithTestDefaults(model.Spec{})}}
		model.NormalizeScheduleSpec(&spec)
		h.mustApply(&command.SetSchedule{Name: "s", Spec: spec})
		until := job.TimeOf(time.Now()).Add(job.Second)
		h.mustApply(&command.PauseSchedule{Name: "s", Paused: true, Until: until})
		h.advanceClock(time.Minute)
		h.mustApply(&command.PauseSchedule{Name: "s"})
		a := h.connectAgent("a", 1)
		a.sendMessages(wire.Message{Schedules: &wire.ScheduleSync{}})
		h.advanceClock(time.Second)
		var got model.Schedule
		for _, m := range a.peekInbox() {
			if m.Schedules != nil {
				if err := json.Unmarshal(m.Schedules.LocalSchedules[0].ScheduleJSON, &got); err != nil {
					h.t.Fatal(err)
				}
			}
		}
		if got.Paused || got.PausedUntil != until {
			h.t.Errorf("got paused = %t until %s, want a pause that ended at %s", got.Paused, got.PausedUntil, until)
		}
	})
}

package scheduler

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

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

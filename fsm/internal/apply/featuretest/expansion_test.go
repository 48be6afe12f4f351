package featuretest

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestSmallCommandsCountAtExpandedSize(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	const size = 30 << 10
	text := job.JSON(`{"a":"` + strings.Repeat("x", size) + `"}`)
	spec := model.ScheduleSpec{Expressions: []string{"* * * * *"}, Template: model.Template{Spec: machinetest.SubmitCommand(func(s *model.Spec) { s.Payload = text }).Spec}}
	model.NormalizeScheduleSpec(&spec)
	h.MustApply(&command.SetSchedule{Name: "s", Spec: spec})
	for name, c := range map[string]struct {
		command command.Command
		copies  int // expected copies of the payload
	}{
		"tick":             {&command.RecordTick{Schedule: "s", Action: job.TickFired}, 1},
		"unknown schedule": {&command.RecordTick{Schedule: "other", Action: job.TickFired}, 0},
		"run now":          {&command.TriggerSchedule{Schedule: "s"}, 1},
		"backfill":         {&command.TriggerSchedule{Schedule: "s", BackfillTimes: make([]job.Time, 5)}, 5},
		"backfill of runs": {&command.TriggerSchedule{Schedule: "s", BackfillTimes: make([]job.Time, 5), RunSpec: &model.RunSpec{Input: text}}, 5},
		"retry":            {&command.RetryDeadLetters{Jobs: make([]job.ID, 4), NewPayload: text}, 4},
	} {
		if _, got := h.Machine.ItemsFittingInEntry([]command.Item{{Command: c.command}}, jobs.MaxRelatedBytes); got/size != c.copies {
			t.Errorf("%s costs %d bytes, want %d copies of %d", name, got, c.copies, size)
		}
	}
}

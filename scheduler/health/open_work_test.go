package health

import (
	"strconv"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestSchedulesAreExaminedInRotation(t *testing.T) {
	t.Parallel()
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		m := l.Machine
		pending := l.MustApply(&command.Submit{Spec: model.Spec{Type: "t", Queue: "default"}})[0].Job
		schedules := make([]*model.Schedule, maxExaminedSchedules+10)
		for i := range schedules {
			schedules[i] = &model.Schedule{ID: job.ID(i + 1), Name: strconv.Itoa(i), Open: 1, OpenJobs: []job.ID{pending}}
		}
		c := New(Config{Machine: m})
		for _, want := range []int{maxExaminedSchedules, len(schedules), len(schedules)} {
			n := &namespace{findings: findings{now: m.Now().Add(job.Hour), settings: m.Settings().EffectiveSettings()}, schedules: schedules}
			err := c.checkOpenWork(t.Context(), n)
			_, unchecked := n.unchecked[api.ConditionScheduleBlocked]
			if err != nil || len(n.conditions) != want || unchecked != (want < len(schedules)) {
				t.Fatalf("got %d conditions (unchecked: %t, error: %v), want %d", len(n.conditions), unchecked, err, want)
			}
		}
	})
}

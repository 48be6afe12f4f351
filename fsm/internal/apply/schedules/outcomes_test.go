package schedules

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/internal/model"
)

func TestRetriedRunHasNoScheduleDuration(t *testing.T) {
	t.Parallel()
	a := &outcomeRecorder{Context: new(entry.Context)}
	for retries, want := range []job.Duration{5, 0} {
		var s model.Schedule
		a.recordRunResult(&s, &model.Run{RunStatus: model.RunStatus{State: job.RunCompleted, StartedAt: 1, FinishedAt: 6, Retries: retries}})
		if got := s.Outcomes.LastSuccess.Duration; got != want {
			t.Errorf("after %d retries, the duration is %s, want %s", retries, got, want)
		}
	}
}

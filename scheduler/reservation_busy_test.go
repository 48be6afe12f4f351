package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// TestLimitedJobOnBusyAgent gives an agent with one slot a backlog and one urgent job. The rivals of the
// urgent job have the same keys. Those in the default queue run on a second agent, which has free slots.
func TestLimitedJobOnBusyAgent(t *testing.T) {
	t.Parallel()
	const rounds, roundTime = 40, 730 * time.Millisecond
	units, rate := []job.Concurrency{{Key: "db", Limit: 1}}, []job.Rate{{Key: "api", N: 1, Per: job.Second}}
	for name, tt := range map[string]struct {
		urgent model.Spec
		rivals []model.Spec
		// maxWait is the number of rounds within which the urgent job starts, or 0 if there is no bound.
		maxWait int
		// minUnitStarts is the number of rivals with the concurrency key that must start.
		minUnitStarts int
	}{
		"concurrency key shared with free agents": {model.Spec{Concurrency: units}, []model.Spec{{Concurrency: units}}, 10, rounds / 2},
		"rate key shared on the same agents":      {model.Spec{Rate: rate}, []model.Spec{{Queue: "plain", Rate: rate}}, 10, 0},
		"both of these":                           {model.Spec{Concurrency: units, Rate: rate}, []model.Spec{{Concurrency: units}, {Queue: "plain", Rate: rate}}, 10, rounds / 2},
		"rate key shared with free agents":        {model.Spec{Concurrency: units, Rate: rate}, []model.Spec{{Concurrency: units}, {Rate: rate}}, 0, rounds / 3},
	} {
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				busy, free := h.connectAgent("busy", 1), h.connectAgent("free", 100)
				busy.hello.Queues = []string{"plain", "urgent"}
				busy.connect()
				busy.sendHeartbeat()
				free.sendHeartbeat()
				for range rounds {
					h.submitJob(model.Spec{Queue: "plain"})
					for _, rival := range tt.rivals {
						h.submitJob(rival)
					}
				}
				tt.urgent.Queue, tt.urgent.Priority = "urgent", 9
				id, unitStarts := h.submitJob(tt.urgent), 0
				for round := 1; round <= rounds; round++ {
					h.advanceClock(roundTime)
					for _, a := range []*fakeAgent{free, busy} {
						a.acceptAllDispatches()
						for _, assigned := range a.assignedAttempts() {
							unitStarts += len(h.getJob(assigned.Job).Concurrency)
							a.completeAssignedJob(assigned.Job)
							a.acceptAllDispatches() // the next result would discard them
						}
					}
					if round == tt.maxWait {
						h.wantJobState(id, job.Completed)
					}
				}
				if unitStarts < tt.minUnitStarts {
					t.Errorf("%d jobs with the concurrency key started, want at least %d", unitStarts, tt.minUnitStarts)
				}
			})
		})
	}
}

package scheduler

import (
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *harness) wantActiveJobs(all []job.ID, want ...job.ID) {
	h.t.Helper()
	if got := h.filterActiveJobIDs(all...); !slices.Equal(got, want) {
		h.t.Fatalf("active jobs are %v, want %v", got, want)
	}
}

func TestQueueLimitCoversExistingJobs(t *testing.T) {
	t.Parallel()
	for name, spec := range map[string]model.Spec{
		"plain":  {},
		"key":    concurrencyLimitedSpec("k", 9),
		"tenant": {FairnessKey: "acme"},
		"sticky": {Placement: "sticky a"},
	} {
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				a := h.connectAgent("a", 3)
				var ids []job.ID
				for range 7 {
					ids = append(ids, h.submitJob(spec))
				}
				complete := func(id job.ID) {
					a.acceptAllDispatches()
					h.advanceClock(time.Second) // short jobs would be prefetched
					a.completeAssignedJob(id)
					a.acceptAllDispatches()
				}

				h.mustApply(&command.SetLimit{Limit: model.Limit{Key: "queue:default", Concurrency: 2}})
				complete(ids[0])
				h.wantActiveJobs(ids, ids[1:3]...)
				complete(ids[1])
				h.wantActiveJobs(ids, ids[2:4]...)

				h.restartTerm()
				a.announceSession()
				h.wantActiveJobs(ids, ids[2:4]...)
				complete(ids[2])
				h.wantActiveJobs(ids, ids[3:5]...)

				h.mustApply(&command.DeleteLimit{Key: "queue:default"})
				h.wantActiveJobs(ids, ids[3:6]...)
			})
		})
	}
}

func TestQueueLimitCountsDispatchesInFlight(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		h.connectAgent("a", 5)
		first := h.submitJob(model.Spec{})

		// A dispatch is proposed before the limit is declared, and fails afterward.
		term, key := h.scheduler.termForRead(), groupKeyOf(h.getJob(first))
		term.mu.Lock()
		inFlight, _ := term.limiters.chargeForDispatch(term.readyGroups.groups[key], nil)
		term.mu.Unlock()

		h.mustApply(&command.SetLimit{Limit: model.Limit{Key: "queue:default", Concurrency: 2}})
		ids := []job.ID{first, h.submitJob(model.Spec{})}
		h.wantActiveJobs(ids, first)

		term.mu.Lock()
		term.limiters.settleCharge(inFlight, 0)
		term.mu.Unlock()
		h.advanceClock(time.Millisecond)
		h.wantActiveJobs(ids, ids...)
	})
}

func TestQueueRateSurvivesNewLeader(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		ids := []job.ID{h.submitJob(model.Spec{}), h.submitJob(model.Spec{}), h.submitJob(model.Spec{})}
		h.mustApply(&command.SetLimit{Limit: model.Limit{Key: "queue:*", Rate: &job.RateLimit{N: 1, Per: 3 * job.Second}}})
		a := h.connectAgent("a", 5)
		a.acceptAllDispatches()

		h.restartTerm()
		a.announceSession()
		h.wantActiveJobs(ids, ids[0])
		h.advanceClock(4 * time.Second)
		h.wantActiveJobs(ids, ids[:2]...)
	})
}

func TestOnlyQueuePatternsMatchQueues(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		h.connectAgent("a", 5)
		for _, key := range []string{"*", "queue*", "queue:other"} {
			h.mustApply(&command.SetLimit{Limit: model.Limit{Key: key, Concurrency: 1}})
		}
		ids := []job.ID{h.submitJob(model.Spec{}), h.submitJob(model.Spec{})}
		h.wantActiveJobs(ids, ids...)

		h.mustApply(&command.SetLimit{Limit: model.Limit{Key: "queue:def*", Concurrency: 3}}, &command.PauseLimit{Key: "*", Paused: true})
		ids = append(ids, h.submitJob(model.Spec{}), h.submitJob(model.Spec{}))
		h.wantActiveJobs(ids, ids[:3]...)
	})
}

package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// keyStreams keeps one job running and one waiting on each of the keys "a" and "b". The two running
// jobs never finish together.
type keyStreams struct {
	*harness

	agent  *fakeAgent
	queued map[string][]job.ID
}

func newKeyStreams(h *harness) *keyStreams {
	s := &keyStreams{h, h.connectAgent("small", 10), map[string][]job.ID{}}
	for _, key := range []string{"a", "b"} {
		s.queued[key] = []job.ID{h.submitJob(concurrencyLimitedSpec(key, 1))}
	}
	return s
}

// finish submits a job with the key and completes the running one, if any. It reports whether the
// next job has started.
func (s *keyStreams) finish(key string) bool {
	s.queued[key] = append(s.queued[key], s.submitJob(concurrencyLimitedSpec(key, 1)))
	s.agent.acceptAllDispatches()
	if len(s.filterActiveJobIDs(s.queued[key][0])) > 0 {
		s.agent.completeAssignedJob(s.queued[key][0])
		s.queued[key] = s.queued[key][1:]
	}
	return len(s.filterActiveJobIDs(s.queued[key][0])) > 0
}

func twoKeySpec() model.Spec {
	return model.Spec{Concurrency: []job.Concurrency{{Key: "a", Limit: 1}, {Key: "b", Limit: 1}}}
}

func TestJobWithTwoKeysIsOvertakenOnce(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		s := newKeyStreams(h)
		id := h.submitJob(twoKeySpec())
		if !s.finish("a") {
			t.Fatal("key a is idle although the job has missed only one chance")
		}
		if s.finish("b") || s.finish("a") {
			t.Fatal("the job was overtaken again")
		}
		h.wantJobState(id, job.Dispatched)
	})
}

func TestJobWithConcurrencyAndRateLimitsIsNotStarved(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		s := newKeyStreams(h)
		paced := model.Spec{Rate: []job.Rate{{Key: "r", N: 1, Per: job.Second}}}
		h.submitJob(paced)
		both := concurrencyLimitedSpec("a", 1)
		both.Rate = paced.Rate
		id := h.submitJob(both)
		for range 4 {
			h.submitJob(paced)
			s.finish("a")
			h.advanceClock(1100 * time.Millisecond)
		}
		h.wantJobState(id, job.Dispatched)
	})
}

func TestKeyIsNotIdleForJobThatCannotRun(t *testing.T) {
	t.Parallel()
	hourly := []job.Rate{{Key: "r", N: 1, Per: job.Hour}}
	for name, stall := range map[string]func(h *harness, own *fakeAgent, id job.ID){
		"agent left": func(_ *harness, own *fakeAgent, _ job.ID) { own.disconnect() },
		"cancelled":  func(h *harness, _ *fakeAgent, id job.ID) { h.mustApply(&command.Cancel{Job: id}) },
		"queue paused": func(h *harness, _ *fakeAgent, _ job.ID) {
			h.mustApply(&command.PauseQueue{Queue: "other", Paused: true})
		},
		"rate exhausted": func(h *harness, _ *fakeAgent, _ job.ID) {
			h.submitJob(model.Spec{Rate: hourly})
			h.submitJob(concurrencyLimitedSpec("b", 1)) // any activity on the key triggers the check
		},
	} {
		for _, units := range []int{1, 2} {
			t.Run(name, func(t *testing.T) {
				runWithHarness(t, Config{}, func(h *harness) {
					s := newKeyStreams(h)
					own := h.connectAgent("own", 1)
					own.hello.Queues = []string{"other"}
					own.connect()
					spec := twoKeySpec()
					if units > 1 { // the job is first in line instead of having a reservation
						spec.Concurrency = []job.Concurrency{{Key: "b", Limit: 2, Units: units}}
					}
					spec.Queue, spec.Rate = "other", hourly
					id := h.submitJob(spec)
					s.finish("a")
					small := concurrencyLimitedSpec("b", units)
					if units == 1 {
						s.agent.completeAssignedJob(s.queued["b"][0])
					}
					behind := h.submitJob(small)
					h.wantJobState(behind, job.Pending)
					stall(h, own, id)
					h.wantJobState(behind, job.Dispatched)
				})
			})
		}
	}
}

func TestJobWithTwoKeysIsNotStarvedByOtherTenants(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		s := newKeyStreams(h)
		h.submitJob(model.Spec{FairnessKey: "busy"}) // the tenant always has a running job
		spec := twoKeySpec()
		spec.FairnessKey = "busy"
		id := h.submitJob(spec)
		for range 5 {
			for _, key := range []string{"a", "b"} {
				h.advanceClock(100 * time.Millisecond)
				s.finish(key)
			}
		}
		h.wantJobState(id, job.Dispatched)
	})
}

func TestJobWithTwoRateKeysIsNotStarved(t *testing.T) {
	t.Parallel()
	for _, per := range []job.Duration{job.Second, 8 * job.Second} {
		t.Run(per.String(), func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				h.connectAgent("a", 100).sendHeartbeat()
				rates := []job.Rate{{Key: "a", N: 1, Per: per}, {Key: "b", N: 1, Per: per}}
				for _, r := range rates { // the two keys never allow a start at the same time
					for range 6 {
						h.submitJob(model.Spec{Rate: []job.Rate{r}})
					}
					h.advanceClock(per.Duration() / 4)
				}
				id := h.submitJob(model.Spec{Rate: rates, Priority: 9})
				h.advanceClock(2 * per.Duration())
				if len(h.getJob(id).Attempts) == 0 {
					t.Error("the job was not dispatched after it had missed two chances")
				}
			})
		})
	}
}

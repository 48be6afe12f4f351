package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func concurrencyLimitedSpec(key string, limit int) model.Spec {
	return model.Spec{Concurrency: []job.Concurrency{{Key: key, Limit: limit}}}
}

// filterActiveJobIDs returns the IDs of those jobs that are dispatched or running.
func (h *harness) filterActiveJobIDs(ids ...job.ID) (list []job.ID) {
	h.t.Helper()
	for _, id := range ids {
		if h.getJob(id).State.Active() {
			list = append(list, id)
		}
	}
	return list
}

// acceptAllDispatches acknowledges all new dispatches and adds them to the attempts that the agent
// holds.
func (f *fakeAgent) acceptAllDispatches() {
	for _, d := range f.takeDispatches() {
		f.holdAttempt(d)
		f.sendMessages(wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}})
	}
}

func (f *fakeAgent) assignedAttempts() []wire.AssignedAttempt {
	f.harness.mu.Lock()
	defer f.harness.mu.Unlock()
	return slices.Clone(f.assignedList)
}

func (f *fakeAgent) completeAssignedJob(id job.ID) {
	f.harness.t.Helper()
	for _, x := range f.assignedAttempts() {
		if x.Job == id {
			f.completeAttempt(&wire.Dispatch{Job: x.Job, Fence: x.Fence})
			return
		}
	}
	f.harness.t.Fatalf("agent %s does not hold job %d", f.id, id)
}

func TestConcurrencyLimits(t *testing.T) {
	t.Parallel()
	t.Run("jobs start in order and never exceed the limit", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 10)
			var ids []job.ID
			for range 5 {
				ids = append(ids, h.submitJob(concurrencyLimitedSpec("k", 2)))
			}
			other := h.submitJob(model.Spec{})
			h.wantJobState(other, job.Dispatched) // a job without the key is not blocked
			a.acceptAllDispatches()
			if got := h.filterActiveJobIDs(ids...); !slices.Equal(got, ids[:2]) {
				t.Fatalf("active jobs are %v, want the first two", got)
			}
			a.completeAssignedJob(ids[0])
			a.acceptAllDispatches()
			if got := h.filterActiveJobIDs(ids...); !slices.Equal(got, ids[1:3]) {
				t.Fatalf("active jobs are %v after the first finished, want the second and third", got)
			}
		})
	})

	t.Run("the limit applies to jobs submitted before agents connect", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			var ids []job.ID
			for range 5 {
				ids = append(ids, h.submitJob(concurrencyLimitedSpec("k", 2)))
			}
			h.connectAgent("a", 10)
			h.connectAgent("b", 10)
			if got := h.filterActiveJobIDs(ids...); len(got) != 2 {
				t.Fatalf("active jobs are %v, want two", got)
			}
		})
	})

	t.Run("a new leader counts the running jobs", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 10)
			ids := []job.ID{h.submitJob(concurrencyLimitedSpec("k", 2)), h.submitJob(concurrencyLimitedSpec("k", 2)), h.submitJob(concurrencyLimitedSpec("k", 2))}
			a.acceptAllDispatches()
			h.restartTerm()
			a.announceSession()
			ids = append(ids, h.submitJob(concurrencyLimitedSpec("k", 2)))
			if got := h.filterActiveJobIDs(ids...); !slices.Equal(got, ids[:2]) {
				t.Fatalf("active jobs are %v, want the first two", got)
			}
			a.completeAssignedJob(ids[1])
			a.acceptAllDispatches()
			if got := h.filterActiveJobIDs(ids...); !slices.Equal(got, []job.ID{ids[0], ids[2]}) {
				t.Fatalf("active jobs are %v after the second finished, want the first and third", got)
			}
		})
	})

	t.Run("a declared limit overrides the job's limit immediately", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			h.connectAgent("a", 10)
			set := func(key string, n int) { h.mustApply(&command.SetLimit{Limit: model.Limit{Key: key, Concurrency: n}}) }
			set("tenant:*", 1)
			var ids, others []job.ID
			for range 6 {
				ids = append(ids, h.submitJob(concurrencyLimitedSpec("tenant:a", 5)))
				others = append(others, h.submitJob(concurrencyLimitedSpec("tenant:b", 5)))
			}
			if x, y := h.filterActiveJobIDs(ids...), h.filterActiveJobIDs(others...); len(x) != 1 || len(y) != 1 {
				t.Fatalf("active jobs are %v and %v, want one of each", x, y)
			}
			set("tenant:a", 3)
			if x, y := h.filterActiveJobIDs(ids...), h.filterActiveJobIDs(others...); len(x) != 3 || len(y) != 1 {
				t.Errorf("active jobs are %v and %v after raising the limit, want three and one", x, y)
			}
			h.mustApply(&command.DeleteLimit{Key: "tenant:a"}, &command.DeleteLimit{Key: "tenant:*"})
			if x, y := h.filterActiveJobIDs(ids...), h.filterActiveJobIDs(others...); len(x) != 5 || len(y) != 5 {
				t.Errorf("active jobs are %v and %v after deleting the limits, want five of each", x, y)
			}
		})
	})

	t.Run("a job that needs several units is not overtaken by smaller jobs", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 10)
			one, two := h.submitJob(concurrencyLimitedSpec("k", 3)), h.submitJob(concurrencyLimitedSpec("k", 3))
			big := concurrencyLimitedSpec("k", 3)
			big.Concurrency[0].Units = 2
			large := h.submitJob(big)
			small := h.submitJob(concurrencyLimitedSpec("k", 3))
			a.acceptAllDispatches()
			if got := h.filterActiveJobIDs(one, two, large, small); !slices.Equal(got, []job.ID{one, two}) {
				t.Fatalf("active jobs are %v, want the first two", got)
			}
			a.completeAssignedJob(one)
			a.acceptAllDispatches()
			if got := h.filterActiveJobIDs(two, large, small); !slices.Equal(got, []job.ID{two, large}) {
				t.Fatalf("active jobs are %v after the first finished, want the second and the large job", got)
			}
			big.Concurrency[0].Units = 100
			huge := h.submitJob(big)
			for _, id := range []job.ID{two, large, small} {
				h.wantJobState(huge, job.Pending)
				a.completeAssignedJob(id)
				a.acceptAllDispatches()
			}
			h.wantJobState(huge, job.Dispatched) // a job that needs more units than the limit runs alone
		})
	})

	t.Run("the units of a lost agent's jobs are released exactly once", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 10)
			ids := []job.ID{h.submitJob(concurrencyLimitedSpec("k", 1)), h.submitJob(concurrencyLimitedSpec("k", 1)), h.submitJob(concurrencyLimitedSpec("k", 1))}
			a.acceptAllDispatches()
			a.partitionFromLeader()
			c := h.connectAgent("c", 10)
			for range 60 {
				h.advanceClock(time.Second)
				c.acceptAllDispatches()
			}
			if got := h.filterActiveJobIDs(ids...); len(got) != 1 {
				t.Fatalf("active jobs are %v, want one", got)
			}
			for range ids {
				c.acceptAllDispatches()
				c.completeAssignedJob(h.filterActiveJobIDs(ids...)[0])
			}
			if got := h.filterActiveJobIDs(ids...); len(got) != 0 {
				t.Errorf("active jobs are %v, want none", got)
			}
			if uses, _, _ := h.scheduler.KeyUsage("", "", 10); len(uses) != 0 {
				t.Errorf("got key usage %+v after all jobs finished, want none", uses)
			}
		})
	})

	t.Run("two limits", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 100)
			var ids []job.ID
			for i := range 12 {
				ids = append(ids, h.submitJob(model.Spec{Concurrency: []job.Concurrency{{Key: fmt.Sprint("own", i%3), Limit: 2}, {Key: "all", Limit: 3}}}))
			}
			for len(ids) > 0 {
				a.acceptAllDispatches()
				got := h.filterActiveJobIDs(ids...)
				if len(got) != min(3, len(ids)) {
					t.Fatalf("active jobs are %v of %v, want as many as the shared limit of 3 allows", got, ids)
				}
				a.completeAssignedJob(got[0])
				ids = slices.DeleteFunc(ids, func(id job.ID) bool { return id == got[0] })
			}
		})
	})
}

func TestWhenFull(t *testing.T) {
	t.Parallel()
	spec := func(w job.WhenFull) model.Spec {
		s := concurrencyLimitedSpec("k", 1)
		s.Concurrency[0].WhenFull = w
		return s
	}
	t.Run("drop", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 10)
			first, second := h.submitJob(spec(job.DropWhenFull)), h.submitJob(spec(job.DropWhenFull))
			a.acceptAllDispatches()
			h.wantJobState(first, job.Dispatched)
			if j := h.wantJobState(second, job.Cancelled); !strings.Contains(j.CancelReason, "limit k was full") {
				t.Errorf("unexpected cancel reason %q", j.CancelReason)
			}
			a.completeAssignedJob(first)
			h.wantJobState(h.submitJob(spec(job.DropWhenFull)), job.Dispatched)
		})
	})
	t.Run("keep the newest", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 10)
			ids := []job.ID{h.submitJob(spec(job.KeepNewest)), h.submitJob(spec(job.KeepNewest)), h.submitJob(spec(job.KeepNewest)), h.submitJob(spec(job.KeepNewest))}
			a.acceptAllDispatches()
			h.wantJobState(ids[0], job.Dispatched)
			h.wantJobState(ids[1], job.Cancelled)
			h.wantJobState(ids[2], job.Cancelled)
			h.wantJobState(ids[3], job.Pending)
			a.completeAssignedJob(ids[0])
			h.wantJobState(ids[3], job.Dispatched)
		})
	})
	t.Run("cancel the oldest", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 10)
			old, next := h.submitJob(spec(job.CancelOldest)), h.submitJob(spec(job.CancelOldest))
			a.acceptAllDispatches()
			if j := h.getJob(old); !j.CancelRequested {
				t.Fatalf("the oldest job has no cancel request: %+v", j)
			}
			h.wantJobState(next, job.Pending) // stays pending until the agent has stopped the old job
			a.completeAssignedJob(old)
			h.wantJobState(next, job.Dispatched)
		})
	})
}

func TestExplainLimits(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		h.connectAgent("a", 100)
		explain := func(id job.ID) string {
			reasons, err := h.scheduler.Explain(h.t.Context(), id)
			if err != nil || len(reasons) == 0 {
				t.Fatalf("Explain() = %v, %v; want at least one reason", reasons, err)
			}
			return fmt.Sprint(reasons[0].Kind, " ", reasons[0].Key, ": ", reasons[0].Text)
		}
		one := h.submitJob(concurrencyLimitedSpec("k", 1))
		if got := explain(h.submitJob(concurrencyLimitedSpec("k", 1))); got != fmt.Sprintf("limit_full k: concurrency limit k is full: 1 in use by job %d", one) {
			t.Error(got)
		}
		paced := model.Spec{Rate: []job.Rate{{Key: "r", N: 1, Per: job.Minute}}}
		h.submitJob(paced)
		if got := explain(h.submitJob(paced)); !strings.HasPrefix(got, "rate_full r: rate limit r has been reached") {
			t.Error(got)
		}
	})
}

package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/wire"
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

func (f *fakeAgent) heldAttempts() []wire.HeldAttempt {
	f.harness.mu.Lock()
	defer f.harness.mu.Unlock()
	return slices.Clone(f.heldList)
}

func (f *fakeAgent) completeHeldJob(id job.ID) {
	f.harness.t.Helper()
	for _, x := range f.heldAttempts() {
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
			a.completeHeldJob(ids[0])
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
			a.completeHeldJob(ids[1])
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
			a.completeHeldJob(one)
			a.acceptAllDispatches()
			if got := h.filterActiveJobIDs(two, large, small); !slices.Equal(got, []job.ID{two, large}) {
				t.Fatalf("active jobs are %v after the first finished, want the second and the large job", got)
			}
			big.Concurrency[0].Units = 100
			huge := h.submitJob(big)
			for _, id := range []job.ID{two, large, small} {
				h.wantJobState(huge, job.Pending)
				a.completeHeldJob(id)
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
				c.completeHeldJob(h.filterActiveJobIDs(ids...)[0])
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
				a.completeHeldJob(got[0])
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
			a.completeHeldJob(first)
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
			a.completeHeldJob(ids[0])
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
			a.completeHeldJob(old)
			h.wantJobState(next, job.Dispatched)
		})
	})
}

func TestRateLimits(t *testing.T) {
	t.Parallel()
	rate := func(n int, per job.Duration, burst int) model.Spec {
		return model.Spec{Rate: []job.Rate{{Key: "r", N: n, Per: per, Burst: burst}}}
	}
	// The started function counts the jobs that have been dispatched.
	started := func(h *harness, ids []job.ID) (n int) {
		for _, id := range ids {
			if h.getJob(id).DispatchedAt() != 0 {
				n++
			}
		}
		return n
	}
	t.Run("starts are spread evenly", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			h.connectAgent("a", 100)
			var ids []job.ID
			for range 10 {
				ids = append(ids, h.submitJob(rate(2, job.Second, 0)))
			}
			for i := range 9 {
				if got := started(h, ids); got != 1+i {
					t.Fatalf("%d jobs started after %d intervals, want one more job than intervals", got, i)
				}
				h.advanceClock(500 * time.Millisecond)
			}
		})
	})
	t.Run("a burst is allowed once and not again after a leader change", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 100)
			var ids []job.ID
			for range 10 {
				ids = append(ids, h.submitJob(rate(1, job.Second, 3)))
			}
			if got := started(h, ids); got != 3 {
				t.Fatalf("%d jobs started immediately, want 3", got)
			}
			h.restartTerm()
			a.announceSession()
			if got := started(h, ids); got != 3 {
				t.Fatalf("%d jobs started after the leader change, want 3", got)
			}
			h.advanceClock(2100 * time.Millisecond)
			if got := started(h, ids); got != 5 {
				t.Fatalf("%d jobs started after two seconds, want 5", got)
			}
		})
	})
	t.Run("a higher rate applies to waiting jobs immediately and survives a leader change", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 100)
			var ids []job.ID
			for range 3 {
				ids = append(ids, h.submitJob(rate(1, job.Hour, 0)))
			}
			h.mustApply(&command.SetLimit{Limit: model.Limit{Key: "r", Rate: &job.RateLimit{N: 1, Per: job.Second}}})
			h.advanceClock(1100 * time.Millisecond)
			if got := started(h, ids); got != 2 {
				t.Errorf("%d jobs started after one second, want 2", got)
			}
			h.restartTerm()
			a.announceSession()
			h.advanceClock(2100 * time.Millisecond)
			if got := started(h, ids); got != 3 {
				t.Errorf("%d jobs started after the leader change, want 3", got)
			}
		})
	})
	t.Run("a leader change after an idle period does not allow a second burst", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 100)
			h.submitJob(model.Spec{})
			h.advanceClock(time.Hour) // nothing is written for an hour, so the latest log timestamp falls an hour behind
			h.restartTerm()
			a.announceSession()
			var ids []job.ID
			for range 10 {
				ids = append(ids, h.submitJob(rate(1, job.Minute, 3)))
			}
			h.restartTerm()
			a.announceSession()
			h.advanceClock(time.Second)
			if got := started(h, ids); got != 3 {
				t.Errorf("%d jobs started, want 3", got)
			}
		})
	})
	t.Run("an idle period before a leader change does not delay later jobs", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 100)
			h.advanceClock(testenv.NormalOrLong(10*time.Minute, time.Hour))
			h.restartTerm()
			a.announceSession()
			a.sendHeartbeat()
			for i := range 3 {
				id := h.submitJob(rate(1, job.Second, 0))
				if started(h, []job.ID{id}) != 1 {
					t.Fatalf("job %d did not start", i)
				}
				a.completeAttempt(a.acceptOnlyDispatch())
				h.advanceClock(15 * time.Second)
			}
		})
	})
	t.Run("every attempt has a start deadline, measured from the last heartbeat", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 100)
			a.skipHeartbeats = true
			h.advanceClock(time.Second)
			a.sendHeartbeat()
			h.advanceClock(time.Second)
			h.submitJob(rate(100, job.Second, 0))
			for _, want := range []int64{2000, 2000 + minRejectBackoff.Milliseconds()} {
				d := a.takeDispatches()[0]
				if d.StartWithinMillis != want {
					t.Errorf("StartWithinMillis = %d, want %d", d.StartWithinMillis, want)
				}
				a.sendMessages(wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence}})
				h.advanceClock(minRejectBackoff)
			}
		})
	})
	t.Run("a fairness key without a declared rate sets no start deadline", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 1)
			a.sendHeartbeat()
			h.submitJob(model.Spec{FairnessKey: "acme"})
			if d := a.acceptOnlyDispatch(); d.StartWithinMillis != 0 {
				t.Errorf("StartWithinMillis = %d, want 0", d.StartWithinMillis)
			}
		})
	})
	t.Run("a dispatch waits for the first heartbeat, and the wait counts toward its deadline", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 1)
			a.skipHeartbeats = true
			h.submitJob(rate(1, job.Second, 0))
			h.advanceClock(3 * time.Second)
			if early := a.takeDispatches(); len(early) > 0 {
				t.Fatalf("got %+v before the first heartbeat", early[0])
			}
			a.sendHeartbeat()
			if d := a.acceptOnlyDispatch(); d.StartWithinMillis != -2000 {
				t.Errorf("StartWithinMillis = %d, want -2000", d.StartWithinMillis)
			}
		})
	})
	t.Run("idle time before a leader change counts toward the wait", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 100)
			a.sendHeartbeat()
			ids := []job.ID{h.submitJob(rate(1, job.Minute, 0)), h.submitJob(rate(1, job.Minute, 0))}
			a.completeAttempt(a.acceptOnlyDispatch())
			h.advanceClock(50 * time.Second)
			h.restartTerm()
			a.announceSession()
			for _, want := range []int{1, 2} {
				if h.advanceClock(6 * time.Second); started(h, ids) != want {
					t.Errorf("%d jobs started, want %d", started(h, ids), want)
				}
			}
		})
	})
	t.Run("units above the burst delay the next job, even after an edit and a leader change", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 100)
			large := rate(1, job.Second, 0)
			large.Rate[0].Units = 10
			ids := []job.ID{h.submitJob(large), h.submitJob(rate(1, job.Second, 0))}
			h.mustApply(&command.SetLimit{Limit: model.Limit{Key: "other", Concurrency: 1}})
			h.restartTerm()
			a.announceSession()
			for _, want := range []int{1, 2} {
				if h.advanceClock(5500 * time.Millisecond); started(h, ids) != want {
					t.Errorf("%d jobs started, want %d", started(h, ids), want)
				}
			}
		})
	})
	t.Run("expired rate limiter state is pruned", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			h.connectAgent("a", 100)
			h.submitJob(rate(1, job.Second, 0))
			if h.machine.RateLimiter("r").NextStartMicros == 0 {
				t.Error("the next start time was not stored")
			}
			h.advanceClock(time.Minute)
			if h.machine.RateLimiter("r").NextStartMicros != 0 {
				t.Error("the next start time is still stored after it has passed")
			}
		})
	})
}

func TestFairQueuing(t *testing.T) {
	t.Parallel()
	tenant := func(name string) model.Spec { return model.Spec{FairnessKey: name} }
	t.Run("a tenant with many jobs does not starve another tenant", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			b.setSetting("max_lost", 0) // disables prefetching
			a := b.connectAgent("a", 2)
			var many []job.ID
			for range 100 {
				many = append(many, b.submitJob(tenant("big")))
			}
			a.acceptAllDispatches()
			few := []job.ID{b.submitJob(tenant("small")), b.submitJob(tenant("small")), b.submitJob(tenant("small"))}
			a.completeHeldJob(b.filterActiveJobIDs(many...)[0])
			b.wantJobState(few[0], job.Dispatched)
			a.acceptAllDispatches()
			a.completeHeldJob(few[0])
			b.wantJobState(few[1], job.Dispatched)
			if got := b.filterActiveJobIDs(many...); len(got) != 1 {
				t.Errorf("the large tenant has %d active jobs, want 1", len(got))
			}
		})
	})
	t.Run("tenants are served by weight, which can change while jobs wait", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			b.setSetting("max_lost", 0) // disables prefetching
			a := b.connectAgent("a", 8)
			b.mustApply(&command.SetLimit{Limit: model.Limit{Key: "x", Weight: 3}})
			own := map[string][]job.ID{}
			for range 100 {
				for _, name := range []string{"x", "y"} {
					own[name] = append(own[name], b.submitJob(tenant(name)))
				}
			}
			finishRunning := func() {
				for range 40 {
					a.acceptAllDispatches()
					a.completeHeldJob(a.heldAttempts()[0].Job)
				}
			}
			finishRunning()
			if x, y := len(b.filterActiveJobIDs(own["x"]...)), len(b.filterActiveJobIDs(own["y"]...)); x != 6 || y != 2 {
				t.Errorf("tenants have %d and %d active jobs, want 6 and 2", x, y)
			}
			b.mustApply(&command.SetLimit{Limit: model.Limit{Key: "x", Weight: 1}})
			finishRunning()
			if x, y := len(b.filterActiveJobIDs(own["x"]...)), len(b.filterActiveJobIDs(own["y"]...)); x != 4 || y != 4 {
				t.Errorf("tenants have %d and %d active jobs, want 4 each", x, y)
			}
		})
	})
	t.Run("another tenant's long jobs do not delay short jobs", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			b.setSetting("max_lost", 0) // disables prefetching
			a := b.connectAgent("a", 2)
			slow, fast := []job.ID{b.submitJob(tenant("slow"))}, []job.ID{b.submitJob(tenant("fast"))}
			for range 10 {
				slow, fast = append(slow, b.submitJob(tenant("slow"))), append(fast, b.submitJob(tenant("fast")))
			}
			// Slow down proposals, so that the next tenant is chosen while the previous result is
			// being committed.
			b.setProposeHook(func([]command.Item) error { time.Sleep(time.Millisecond); return nil })
			for i := range 10 {
				b.advanceClock(10 * time.Millisecond)
				a.acceptAllDispatches()
				if x, y := b.filterActiveJobIDs(slow...), b.filterActiveJobIDs(fast...); len(x) != 1 || len(y) != 1 {
					t.Fatalf("tenants have %d and %d active jobs after %d fast jobs finished, want 1 each", len(x), len(y), i)
				}
				h := a.heldAttempts()
				h = h[slices.IndexFunc(h, func(h wire.HeldAttempt) bool { return h.Job == fast[i] }):]
				a.sendResult(&wire.Dispatch{Job: h[0].Job, Fence: h[0].Fence}, "completed", nil) // proposals are slow here, so do not expect an acknowledgment yet
			}
		})
	})
	t.Run("tied tenants that share several limits do not deadlock", func(t *testing.T) {
		for seed := range uint64(6) {
			runWithHarness(t, Config{}, func(b *harness) {
				r := rand.New(rand.NewPCG(seed, 1))
				a := b.connectAgent("a", 8)
				var all []job.ID
				for range 16 {
					s := tenant([]string{"x", "y"}[r.IntN(2)])
					s.Concurrency = concurrencyLimitedSpec("one", 1).Concurrency
					if r.IntN(2) == 0 {
						s.Concurrency = concurrencyLimitedSpec("two", 2).Concurrency
					}
					if r.IntN(3) == 0 {
						s.Concurrency = append(concurrencyLimitedSpec("one", 1).Concurrency, concurrencyLimitedSpec("two", 2).Concurrency...)
					}
					if r.IntN(2) == 0 {
						s.Rate = []job.Rate{{Key: "r", N: 40, Per: job.Second}}
					}
					all = append(all, b.submitJob(s))
				}
				for len(b.filterActiveJobIDs(all...)) > 0 {
					a.acceptAllDispatches()
					for _, h := range a.heldAttempts() {
						if r.IntN(2) == 0 {
							a.completeHeldJob(h.Job)
						}
					}
					b.advanceClock(time.Duration(r.IntN(50)) * time.Millisecond)
				}
				b.advanceClock(time.Second)
				a.acceptAllDispatches()
				for _, h := range a.heldAttempts() {
					a.completeHeldJob(h.Job)
				}
				for _, id := range all {
					if j := b.getJob(id); !j.State.Terminal() && len(b.filterActiveJobIDs(all...)) == 0 {
						t.Errorf("seed %d: job %d is %s, but no job is running", seed, id, j.State)
					}
				}
			})
		}
	})
	t.Run("priority applies within a tenant", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			b.setSetting("max_lost", 0) // disables prefetching
			a := b.connectAgent("a", 1)
			urgent := tenant("x")
			urgent.Priority = 9
			b.submitJob(tenant("x"))
			a.acceptAllDispatches()
			late, first, other := b.submitJob(tenant("x")), b.submitJob(urgent), b.submitJob(tenant("y"))
			for _, want := range []job.ID{other, first, late} {
				a.completeHeldJob(a.heldAttempts()[0].Job)
				b.wantJobState(want, job.Dispatched)
				a.acceptAllDispatches()
			}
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

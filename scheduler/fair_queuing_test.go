package scheduler

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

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
			a.completeAssignedJob(b.filterActiveJobIDs(many...)[0])
			b.wantJobState(few[0], job.Dispatched)
			a.acceptAllDispatches()
			a.completeAssignedJob(few[0])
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
					a.completeAssignedJob(a.assignedAttempts()[0].Job)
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
				h := a.assignedAttempts()
				h = h[slices.IndexFunc(h, func(h wire.AssignedAttempt) bool { return h.Job == fast[i] }):]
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
					for _, h := range a.assignedAttempts() {
						if r.IntN(2) == 0 {
							a.completeAssignedJob(h.Job)
						}
					}
					b.advanceClock(time.Duration(r.IntN(50)) * time.Millisecond)
				}
				b.advanceClock(time.Second)
				a.acceptAllDispatches()
				for _, h := range a.assignedAttempts() {
					a.completeAssignedJob(h.Job)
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
				a.completeAssignedJob(a.assignedAttempts()[0].Job)
				b.wantJobState(want, job.Dispatched)
				a.acceptAllDispatches()
			}
		})
	})
}

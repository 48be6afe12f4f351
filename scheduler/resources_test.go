package scheduler

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

func gpus(n int) job.Resources { return job.Resources{{Name: "gpu", Units: n}} }

// gpuAgent is a fake agent that fails the test if it receives more units than it has.
type gpuAgent struct {
	*fakeAgent

	running map[job.ID]*wire.Dispatch
}

func (h *harness) connectGPUAgent(id string, slots int, resources job.Resources, queues ...string) *gpuAgent {
	a := &fakeAgent{harness: h, id: id, hello: wire.Hello{
		ProtocolVersion: wire.ProtocolVersion,
		ID:              id,
		Slots:           slots,
		Queues:          queues,
		Capabilities:    []job.Capability{{Type: "work"}, {Type: "other"}},
		Resources:       resources.Map(),
	}}
	h.agents = append(h.agents, a)
	a.connect()
	return &gpuAgent{fakeAgent: a, running: map[job.ID]*wire.Dispatch{}}
}

func (h *harness) submitGPUJob(n int) job.ID { return h.submitJob(model.Spec{Resources: gpus(n)}) }

// start accepts the new dispatches, and returns their jobs.
func (a *gpuAgent) start() (ids []job.ID) {
	a.harness.t.Helper()
	for ds := a.takeDispatches(); len(ds) > 0; ds = a.takeDispatches() {
		for _, d := range ds {
			a.holdAttempt(d)
			a.sendMessages(wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}})
			a.running[d.Job] = d
			ids = append(ids, d.Job)
		}
	}

	free := maps.Clone(a.hello.Resources)
	for _, d := range a.running {
		for name, units := range d.Resources {
			if free[name] -= units; free[name] < 0 {
				a.harness.t.Fatalf("agent %s is overcommitted in %s by the jobs %v", a.id, name, slices.Sorted(maps.Keys(a.running)))
			}
		}
	}
	return ids
}

func (a *gpuAgent) wantStarts(want ...job.ID) {
	a.harness.t.Helper()
	if got := a.start(); !slices.Equal(got, want) {
		a.harness.t.Fatalf("agent %s started the jobs %v, want %v", a.id, got, want)
	}
}

func (a *gpuAgent) finish(id job.ID) {
	a.harness.t.Helper()
	a.completeAttempt(a.running[id])
	delete(a.running, id)
}

func (h *harness) wantExplained(id job.ID, kind api.ReasonKind, text string) {
	h.t.Helper()
	reasons, err := h.scheduler.Explain(h.t.Context(), id)
	testenv.NoError(h.t, err)
	if !slices.ContainsFunc(reasons, func(r WaitReason) bool { return r.Kind == kind && strings.Contains(r.Text, text) }) {
		h.t.Errorf("job %d has the reasons %+v, want %s with %q", id, reasons, kind, text)
	}
}

func TestJobsTakeTheTightestFit(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		plain := h.connectGPUAgent("plain", 8, nil)
		a, b := h.connectGPUAgent("a", 8, gpus(4)), h.connectGPUAgent("b", 8, gpus(4))
		a.wantStarts(h.submitGPUJob(1), h.submitGPUJob(1), h.submitGPUJob(2))
		wide := h.submitGPUJob(4)
		b.wantStarts(wide)
		if got := b.running[wide].Resources; !maps.Equal(got, map[string]int{"gpu": 4}) {
			h.t.Errorf("the dispatch has the resources %v", got)
		}
		plain.wantStarts(h.submitGPUJob(0))
	})
}

func TestPlacementOverridesTheTightestFit(t *testing.T) {
	t.Parallel()
	for _, placement := range []string{"round_robin", "least_loaded"} {
		runWithHarness(t, Config{}, func(h *harness) {
			a, b := h.connectGPUAgent("a", 8, gpus(4)), h.connectGPUAgent("b", 8, gpus(4))
			a.wantStarts(h.submitJob(model.Spec{Resources: gpus(1), Placement: placement}))
			b.wantStarts(h.submitJob(model.Spec{Resources: gpus(1), Placement: placement}))
		})
	}
}

func TestStickyKeyLeavesAnAgentThatIsTooSmall(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		small, large := h.connectGPUAgent("small", 8, gpus(1)), h.connectGPUAgent("large", 8, gpus(4))
		small.wantStarts(h.submitJob(model.Spec{Resources: gpus(1), Placement: "sticky k"}))
		large.wantStarts(h.submitJob(model.Spec{Resources: gpus(2), Placement: "sticky k"}))
	})
}

func TestEveryResourceMustFit(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectGPUAgent("a", 8, job.ResourcesOf(map[string]int{"gpu": 4, "memory_gb": 64}))
		spec := model.Spec{Resources: job.ResourcesOf(map[string]int{"gpu": 1, "memory_gb": 40})}
		first, second := h.submitJob(spec), h.submitJob(spec)
		a.wantStarts(first)
		h.wantExplained(second, api.ReasonResourcesBusy, "agent a has 24 of 64 memory_gb free, and the job needs 40")
		a.finish(first)
		a.wantStarts(second)
	})
}

// heldAgent has one of its four GPUs in use. The others are held for a wide job, and a narrow job waits behind it.
type heldAgent struct {
	*gpuAgent

	first, wide, narrow job.ID
}

func (h *harness) holdAgent(wide model.Spec) heldAgent {
	a := heldAgent{gpuAgent: h.connectGPUAgent("a", 8, gpus(4))}
	wide.Resources = gpus(4)
	a.first = h.submitGPUJob(1)
	a.wide = h.submitJob(wide)
	a.narrow = h.submitGPUJob(1)
	a.wantStarts(a.first)
	return a
}

func TestWideJobHoldsUnits(t *testing.T) {
	t.Parallel()
	for name, wide := range map[string]model.Spec{"same type": {}, "other type": {Type: "other"}, "selector": {Requires: "id=a"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runWithHarness(t, Config{}, func(h *harness) {
				a := h.holdAgent(wide)
				h.wantExplained(a.wide, api.ReasonResourcesBusy, "agent a has 3 of 4 gpu free, and the job needs 4; they are held for this job")
				h.wantExplained(a.narrow, api.ReasonResourcesBusy, fmt.Sprintf("they are held for job %d, which is ahead and needs gpu=4", a.wide))
				load, _ := h.scheduler.AgentLoad("a")
				if want := []api.ResourceUsage{{Name: "gpu", Units: 4, Used: 1, Held: 3}}; !slices.Equal(load.Resources, want) {
					h.t.Errorf("the load has %+v, want %+v", load.Resources, want)
				}

				a.wantStarts(h.submitJob(model.Spec{})) // a hold keeps no slots
				a.finish(a.first)
				a.wantStarts(a.wide)
				a.finish(a.wide)
				a.wantStarts(a.narrow)
			})
		})
	}
}

func TestHoldEnds(t *testing.T) {
	t.Parallel()
	limited := model.Spec{Type: "other", Concurrency: []job.Concurrency{{Key: "k", Limit: 1}}}
	for name, end := range map[string]func(*harness, heldAgent){
		"cancellation": func(h *harness, a heldAgent) { h.mustApply(&command.Cancel{Job: a.wide}) },
		"paused type":  func(h *harness, _ heldAgent) { h.mustApply(&command.PauseJobType{Name: "other", Paused: true}) },
		"full limit": func(h *harness, a heldAgent) {
			rival := limited
			rival.Priority = 9
			a.wantStarts(h.submitJob(rival))
			h.advanceClock(holdRecheckInterval)
		},
		"larger agent": func(h *harness, a heldAgent) { h.connectGPUAgent("b", 1, gpus(4)).wantStarts(a.wide) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runWithHarness(t, Config{}, func(h *harness) {
				a := h.holdAgent(limited)
				end(h, a)
				a.wantStarts(a.narrow)
			})
		})
	}
}

// A job loses its hold whenever its limit is full, so it must regain the hold before the limit admits a later job.
func TestSharedLimitDoesNotStarveAWideJob(t *testing.T) {
	t.Parallel()
	for name, limited := range map[string]model.Spec{
		"concurrency": {Concurrency: []job.Concurrency{{Key: "k", Limit: 6}}},
		"rate":        {Rate: []job.Rate{{Key: "k", N: 2, Per: job.Second, Burst: 6}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runWithHarness(t, Config{}, func(h *harness) {
				submit := func(units int) job.ID {
					spec := limited
					spec.Resources = gpus(units)
					return h.submitJob(spec)
				}
				agents := []*gpuAgent{h.connectGPUAgent("a", 8, gpus(4)), h.connectGPUAgent("b", 8, gpus(4))}
				for range 6 {
					submit(1)
				}
				wide := submit(4)
				for range 100 {
					submit(1)
				}

				for round := range 20 {
					a := agents[round%2]
					if slices.Contains(a.start(), wide) {
						return
					}
					if running := slices.Sorted(maps.Keys(a.running)); len(running) > 0 {
						a.finish(running[0])
					}
					h.advanceClock(300 * time.Millisecond)
				}
				h.t.Error("the wide job has not started")
			})
		})
	}
}

func TestHigherPriorityPassesAHold(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		h.holdAgent(model.Spec{}).wantStarts(h.submitJob(model.Spec{Priority: 9, Resources: gpus(1)}))
	})
}

func TestHoldSurvivesAFailover(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.holdAgent(model.Spec{})
		for range 10 { // the groups are loaded in no particular order
			h.restartTerm()
			a.announceSession()
			a.wantStarts()
		}
		a.finish(a.first)
		a.wantStarts(a.wide)
	})
}

func TestHoldLeavesACordonedAgent(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.holdAgent(model.Spec{})
		h.mustApply(&command.CordonAgents{IDs: []string{"a"}, Cordoned: true})
		b := h.connectGPUAgent("b", 8, gpus(2))
		b.wantStarts(a.narrow)
		if load, _ := h.scheduler.AgentLoad("a"); load.Resources[0].Held != 0 {
			h.t.Errorf("the cordoned agent has %+v", load.Resources)
		}
	})
}

func TestLaterJobsWithoutResourcesDoNotTakeEverySlot(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectGPUAgent("a", 1, gpus(4))
		order := []job.ID{h.submitJob(model.Spec{}), h.submitJob(model.Spec{}), h.submitGPUJob(4), h.submitJob(model.Spec{})}
		for _, id := range order {
			a.wantStarts(id) // and nothing is prefetched, although the jobs are very short
			a.finish(id)
		}
	})
}

func TestOversizedJobHoldsNothing(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectGPUAgent("a", 8, gpus(4))
		oversized := h.submitGPUJob(8)
		unknown := h.submitJob(model.Spec{Resources: job.Resources{{Name: "tpu", Units: 1}}})
		a.wantStarts(h.submitGPUJob(4))
		h.wantExplained(oversized, api.ReasonResourcesExceeded, "the job needs gpu=8, but no connected agent that could run it has that much; the most is gpu=4")
		h.wantExplained(unknown, api.ReasonResourcesExceeded, "declares the resource tpu")
		h.connectGPUAgent("b", 8, gpus(8)).wantStarts(oversized)
	})
}

func TestRejectionOfBusyUnitsBacksOff(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectGPUAgent("a", 8, gpus(4))
		id := h.submitJob(model.Spec{Resources: gpus(4), MaxAttempts: 1})
		for _, backoff := range []time.Duration{time.Second, 2 * time.Second} {
			a.wantStarts(id)
			a.releaseAttempt(id)
			a.sendMessages(wire.Message{Reject: &wire.Reject{Job: id, Fence: a.running[id].Fence, Reason: "gpu is busy"}})
			delete(a.running, id)
			h.advanceClock(backoff - time.Millisecond)
			a.wantStarts()
			h.advanceClock(time.Millisecond)
		}
		a.wantStarts(id)
		a.finish(id)
		h.wantJobState(id, job.Completed)
	})
}

func TestResourcesAreStoredAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	runAtVersion1(t, func(h *harness) {
		h.connectGPUAgent("a", 8, gpus(4))
		wantStored := func(want job.Resources) {
			row, err := h.machine.Agent("a")
			testenv.NoError(h.t, err)
			if !slices.Equal(row.Resources, want) {
				h.t.Fatalf("the row has the resources %v, want %v", row.Resources, want)
			}
		}
		wantStored(nil)
		h.mustApply(&command.Migrate{ToVersion: gate.Resources})
		h.advanceClock(censusInterval)
		wantStored(gpus(4))
	})
}

// TestSharesCountUnits runs backlogs of 1-GPU and 4-GPU jobs that take a second each.
func TestSharesCountUnits(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		narrow, wide model.Spec
		weighted     string
		wantNarrow   float64
	}{
		"tenants":          {narrow: model.Spec{FairnessKey: "n"}, wide: model.Spec{FairnessKey: "w"}, wantNarrow: 0.5},
		"weighted tenants": {narrow: model.Spec{FairnessKey: "n"}, wide: model.Spec{FairnessKey: "w"}, weighted: "w", wantNarrow: 0.25},
		"queues":           {narrow: model.Spec{Queue: "n"}, wide: model.Spec{Queue: "w"}, wantNarrow: 0.5},
		"weighted queues":  {narrow: model.Spec{Queue: "n"}, wide: model.Spec{Queue: "w"}, weighted: "queue:n", wantNarrow: 0.75},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runWithHarness(t, Config{}, func(h *harness) {
				if tt.weighted != "" {
					h.mustApply(&command.SetLimit{Limit: model.Limit{Key: tt.weighted, Weight: 3}})
				}
				a := h.connectGPUAgent("a", 32, gpus(4), "default", "n", "w")
				tt.narrow.Resources = gpus(1)
				tt.wide.Resources = gpus(4)

				// The head start must not count against the narrow jobs.
				h.submitBacklog(600, func(int) model.Spec { return tt.narrow })
				a.runSeconds(30)
				h.submitBacklog(100, func(int) model.Spec { return tt.wide })

				const seconds = 80
				byWidth := a.runSeconds(seconds)
				total, wantTotal := byWidth[1]+byWidth[4], 4*seconds*9/10
				if tt.wantNarrow < 0.5 {
					wantTotal = 4 * seconds * 6 / 10 // a turn of the narrow jobs is too short to fill the agent
				}
				if got := float64(byWidth[1]) / float64(total); math.Abs(got-tt.wantNarrow) > 0.06 || total < wantTotal {
					h.t.Errorf("the narrow jobs had %.2f of the GPU time, want %.2f; GPU seconds by width: %v", got, tt.wantNarrow, byWidth)
				}
			})
		})
	}
}

// runSeconds finishes every job after a second, and returns the GPU seconds by the jobs' width.
func (a *gpuAgent) runSeconds(seconds int) map[int]int {
	byWidth := map[int]int{}
	a.start()
	for range seconds {
		a.harness.advanceClock(time.Second)
		for _, id := range slices.Sorted(maps.Keys(a.running)) {
			width := a.running[id].Resources["gpu"]
			byWidth[width] += width
			a.finish(id)
			a.start()
		}
	}
	return byWidth
}

func TestNewTenantsDoNotStarveAServedOne(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectGPUAgent("a", 8, gpus(4))
		h.submitBacklog(100, func(int) model.Spec { return model.Spec{FairnessKey: "old", Resources: gpus(4)} })
		a.runSeconds(2)

		wideSeconds := 0
		for i := range 80 {
			h.submitJob(model.Spec{FairnessKey: fmt.Sprint("new-", i), Resources: gpus(3)})
			if seconds := a.runSeconds(1)[4] / 4; i >= 40 {
				wideSeconds += seconds
			}
		}
		if wideSeconds == 0 {
			h.t.Error("the served tenant ran no job in the last 40 seconds")
		}
	})
}

func TestTenantIsListedOnce(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		h.connectGPUAgent("a", 8, gpus(1))
		for _, resources := range []job.Resources{nil, gpus(1), gpus(1)} {
			h.submitJob(model.Spec{FairnessKey: "acme", Resources: resources})
		}
		got, _, err := h.scheduler.Tenants("default", 10)
		if want := []api.TenantStatus{{Tenant: "acme", Weight: 1, Running: 2, Waiting: 1}}; err != nil || !slices.Equal(got, want) {
			h.t.Errorf("got %+v and the error %v, want %+v", got, err, want)
		}
	})
}

// BenchmarkMatchWithResources frees and refills one of 16 full agents, while narrow and wide jobs of each tenant wait.
func BenchmarkMatchWithResources(b *testing.B) {
	for _, tenants := range []int{1, 1000} {
		b.Run(fmt.Sprintf("%d tenants", tenants), func(b *testing.B) {
			m := newTestMatcher()
			for i := range 16 {
				a := addDefaultAgent(m, fmt.Sprint("agent-", i), 32)
				a.registration.Resources = gpus(8)
				m.placement.enableAgent(a)
			}

			id := job.ID(0)
			for range 2000 / tenants { // the same number of jobs in both cases
				for i := range 2 * tenants {
					id++
					m.readyGroups.addJob(testJob(id, model.Spec{FairnessKey: fmt.Sprint("tenant-", i/2), Resources: gpus(1 + i%2*3)}))
				}
			}

			running := m.matchJobsToAgents(nil, 1000, 1)
			b.ReportAllocs()
			for b.Loop() {
				d := running[0]
				id++
				m.readyGroups.addToWindow(d.group, window.Job{ID: id, ReadyAt: job.Time(id), Priority: job.DefaultPriority})
				m.settle(&d, notCommitted)
				running = m.matchJobsToAgents(running[1:], 1000, 1)
			}
		})
	}
}

// BenchmarkLineUpOfDistinctNeeds lines up jobs that each ask for another amount of memory, and so have a pool each.
func BenchmarkLineUpOfDistinctNeeds(b *testing.B) {
	for _, jobs := range []int{500, 8000} {
		b.Run(fmt.Sprintf("%d jobs", jobs), func(b *testing.B) {
			m := newMatcherWithDistinctNeeds(jobs)
			for b.Loop() {
				m.lineUpForResources()
			}
		})
	}
}

func newMatcherWithDistinctNeeds(jobs int) *dispatchMatcher {
	memory := func(n int) job.Resources { return job.Resources{{Name: "memory_mb", Units: n}} }
	m := newTestMatcher()
	a := addDefaultAgent(m, "a", 32)
	a.registration.Resources = memory(100_000)
	m.placement.enableAgent(a)

	for i := range jobs {
		m.readyGroups.addJob(testJob(job.ID(i+1), model.Spec{Resources: memory(60_000 + i)}))
	}
	m.matchJobsToAgents(nil, 1000, 1)
	return m
}

// The leader holds its lock during a line-up, and repeats it at least once a second.
func TestLineUpOfDistinctNeedsIsNotQuadratic(t *testing.T) {
	fastest := func(jobs int) time.Duration {
		m := newMatcherWithDistinctNeeds(jobs)
		best := time.Duration(math.MaxInt64)
		for range 10 {
			start := time.Now()
			m.lineUpForResources()
			best = min(best, time.Since(start))
		}
		return best
	}

	const factor = 32
	if few, many := fastest(250), fastest(250*factor); many > few*factor*factor/2 {
		t.Errorf("lining up %d times as many jobs took %v instead of %v", factor, many, few)
	}
}

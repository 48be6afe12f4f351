package scheduler

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// smallMaxGroupBytes is a memory budget that has space for about ten groups per queue.
const smallMaxGroupBytes = 50_000

// groupBytesPoolsAndSpills returns the bytes charged to the budget, the number of pools and the
// number of spilled queues.
func (h *harness) groupBytesPoolsAndSpills() (bytes, pools, spilled int) {
	synctest.Wait()
	t := h.scheduler.activeTerm.Load()
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.readyGroups.memoryBudget.usedBytes, len(t.placement.pools), len(t.readyGroups.memoryBudget.spilledQueues)
}

func TestSpilledJobsAreDispatchedPastBlockedOnes(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		runWithHarness(t, Config{MaxGroupBytes: smallMaxGroupBytes}, func(h *harness) {
			runnable := make(map[job.ID]bool)
			for i := range 30 {
				h.submitJob(model.Spec{Requires: fmt.Sprintf(`(labels.env == "%d")`, i)})
			}
			for i := range 30 {
				runnable[h.submitJob(model.Spec{Requires: fmt.Sprintf(`(labels.env != "%d")`, i%20)})] = true
			}
			if restart {
				h.restartTerm()
			}
			a := h.connectLabeledAgent("a", 5, map[string]string{"env": "prod"})
			plain := h.submitJob(model.Spec{})
			for second := 0; len(runnable) > 0; second++ {
				for ds := a.takeDispatches(); len(ds) > 0; ds = a.takeDispatches() {
					for _, d := range ds {
						if !runnable[d.Job] && d.Job != plain {
							t.Fatalf("unexpected dispatch of job %d", d.Job)
						}
						delete(runnable, d.Job)
						a.sendMessages(wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed"}})
					}
				}
				h.wantJobState(plain, job.Completed)
				if bytes, _, _ := h.groupBytesPoolsAndSpills(); bytes > smallMaxGroupBytes || second > 120 {
					t.Fatalf("after %d s, groups use %d bytes and %d runnable jobs are still pending", second, bytes, len(runnable))
				}
				h.advanceClock(time.Second)
			}
		})
	}
}

func TestUnservedGroupsAreSpilledUntilAnAgentConnects(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		runWithHarness(t, Config{MaxGroupBytes: smallMaxGroupBytes}, func(h *harness) {
			for i := range 60 {
				h.submitJob(model.Spec{Queue: fmt.Sprint("q", i), Type: fmt.Sprint("t", i)})
			}
			first := h.submitJob(model.Spec{Queue: "z"})
			if restart {
				h.restartTerm()
			}
			h.advanceClock(time.Second)
			term := h.scheduler.activeTerm.Load()
			term.mu.Lock()
			groups := len(term.readyGroups.groups)
			term.mu.Unlock()
			if _, _, spilled := h.groupBytesPoolsAndSpills(); groups > 15 || spilled != 0 {
				t.Fatalf("got %d groups and %d spilled queues, want at most 15 and 0", groups, spilled)
			}
			if reasons, err := h.scheduler.Explain(h.t.Context(), first); err != nil || len(reasons) == 0 || reasons[0].Kind == api.ReasonFairnessWait {
				t.Errorf("Explain() = %+v, %v; want a reason other than FairnessWait", reasons, err)
			}
			other := h.connectAgent("other", 5)
			for _, spec := range []model.Spec{{}, {FairnessKey: "k"}} {
				id := h.submitJob(spec)
				h.advanceClock(time.Second)
				if other.acceptOnlyDispatch().Job != id {
					t.Errorf("job %d was not dispatched", id)
				}
			}
			a := &fakeAgent{harness: h, id: "a", hello: wire.Hello{
				ProtocolVersion: wire.ProtocolVersion, ID: "a", Slots: 5, Queues: []string{"z"}, Capabilities: []job.Capability{{Type: "work"}},
			}}
			h.agents = append(h.agents, a)
			a.connect()
			h.advanceClock(time.Second)
			if d := a.acceptOnlyDispatch(); d.Job != first {
				t.Errorf("job %d was dispatched instead of %d", d.Job, first)
			}
		})
	}
}

func TestSpilledQueueLeavesSpaceForOtherQueues(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{MaxGroupBytes: smallMaxGroupBytes}, func(h *harness) {
		var last job.ID
		for i := range 30 {
			last = h.submitJob(model.Spec{Queue: "crowded", Requires: fmt.Sprint("env=", i)})
		}
		if reasons, err := h.scheduler.Explain(h.t.Context(), last); err != nil || len(reasons) == 0 || reasons[0].Kind != api.ReasonFairnessWait {
			t.Errorf("Explain() = %+v, %v; want FairnessWait", reasons, err)
		}
		a := h.connectAgent("a", 5)
		if id := h.submitJob(model.Spec{FairnessKey: "k"}); a.acceptOnlyDispatch().Job != id {
			t.Error("the job in the other queue was not dispatched")
		}
	})
}

func TestCanceledJobsReleaseTheirGroupsAndPools(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		limit   int
		restart bool
	}{{0, false}, {0, true}, {smallMaxGroupBytes, false}} {
		runWithHarness(t, Config{MaxGroupBytes: c.limit}, func(h *harness) {
			var cancels []command.Command
			for i := range 2 * maxIdlePools {
				cancels = append(cancels, &command.Cancel{Job: h.submitJob(model.Spec{Requires: fmt.Sprint("env=", i)})})
			}
			if c.restart {
				h.restartTerm()
			}
			h.advanceClock(5 * time.Second)
			h.mustApply(cancels...)
			h.advanceClock(time.Minute)
			if bytes, pools, spilled := h.groupBytesPoolsAndSpills(); bytes != 0 || pools >= maxIdlePools || spilled != 0 {
				t.Errorf("%+v: %d bytes, %d pools and %d spilled queues remain", c, bytes, pools, spilled)
			}
		})
	}
}

// The test measures the heap, so it must not run in parallel.
func TestGroupEstimateCoversRetainedHeap(t *testing.T) {
	testenv.SkipIfShort(t)
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	long := func(i int) string { return fmt.Sprintf("%0*d", job.MaxLimitKeyBytes-1, i) }
	for _, c := range []struct {
		name string
		n    int
		set  func(s *model.Spec, i int)
	}{
		{"CEL", 60, func(s *model.Spec, i int) {
			s.Requires = fmt.Sprintf(`labels.a in [%s"%d"]`, strings.Repeat(`"",`, 600), i)
		}},
		{"short form", 2000, func(s *model.Spec, i int) { s.Requires = fmt.Sprint(strings.Repeat("a=b,", 60), "c=", i) }},
		{"sticky", 2000, func(s *model.Spec, i int) { s.Placement = "sticky " + long(i) }},
		{"spread", 2000, func(s *model.Spec, i int) { s.Placement = fmt.Sprint("spread l", i) }},
		{"one key", 2000, func(s *model.Spec, i int) { s.Concurrency = []job.Concurrency{{Key: fmt.Sprint(i), Limit: 1}} }},
		{"all keys", 2000, func(s *model.Spec, i int) {
			s.FairnessKey = long(i)
			for k := range job.MaxLimitKeysPerJob {
				s.Concurrency = append(s.Concurrency, job.Concurrency{Key: fmt.Sprint(k, long(i)), Limit: 1})
				s.Rate = append(s.Rate, job.Rate{Key: fmt.Sprint(k, long(i)), N: 1, Per: job.Second})
			}
		}},
	} {
		runWithHarness(t, Config{}, func(h *harness) {
			matcher := newTerm(h.scheduler, 1).matcher
			before := heap()
			for i := range c.n {
				spec := &model.Spec{Type: "work", Queue: "default"}
				c.set(spec, i)
				matcher.readyGroups.addToWindow(matcher.readyGroups.getOrAddGroup(groupKeyOf(&model.Job{Spec: spec})), window.Job{ID: job.ID(i + 1)})
			}
			matcher.runSelectionRounds()
			matcher.placement.selectorCache = selector.Cache{}
			retained := heap() - before
			t.Logf("%s: %d bytes per group, estimated %d", c.name, retained/c.n, matcher.readyGroups.memoryBudget.usedBytes/c.n)
			const noise = 1 << 20 // allowance for unrelated allocations, including the CEL environment
			if retained > matcher.readyGroups.memoryBudget.usedBytes+noise {
				t.Errorf("%s: groups retain %d bytes but are charged %d", c.name, retained, matcher.readyGroups.memoryBudget.usedBytes)
			}
		})
	}
}

func TestPoolMembersCountTowardTheBudget(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{MaxGroupBytes: smallMaxGroupBytes}, func(h *harness) {
		const agents = 60
		for i := range agents {
			h.connectLabeledAgent(fmt.Sprint("a", i), 1, map[string]string{"env": "prod"}).holdAllWithoutAck()
			h.submitJob(model.Spec{}) // occupies the agent
		}
		for i := range 40 {
			h.submitJob(model.Spec{Requires: fmt.Sprintf(`(labels.env != "%d")`, i)})
		}
		h.advanceClock(time.Second / 2)
		if _, pools, _ := h.groupBytesPoolsAndSpills(); pools == 0 || pools*agents*poolMemberBytes > smallMaxGroupBytes/2 {
			t.Errorf("got %d pools of %d agents, want at least one pool and at most half the budget used", pools, agents)
		}
	})
}

func TestErrorsCountTowardTheBacklogOfResults(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("a", 1)
		h.submitJob(model.Spec{})
		d := a.acceptOnlyDispatch()
		var during int64
		h.setProposeHook(func([]command.Item) error {
			during = max(during, h.scheduler.ResultBacklogBytes())
			return nil
		})
		a.sendResult(d, "failed", &wire.Failure{Kind: "panic", Stack: strings.Repeat("s", 30_000)})
		if after := h.scheduler.ResultBacklogBytes(); during < 30_000 || after != 0 {
			t.Errorf("backlog was %d bytes during the proposal and %d after it, want at least 30000 and 0", during, after)
		}
	})
}

func TestGroupsAreEvictedWhenTheirPoolsGrow(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{MaxGroupBytes: smallMaxGroupBytes}, func(h *harness) {
		const agents = 120
		for range agents {
			h.submitJob(model.Spec{Priority: 9}) // these occupy the agents
		}
		for i := range 8 {
			h.submitJob(model.Spec{Requires: fmt.Sprintf(`(labels.env != "%d")`, i)})
		}
		for i := range agents {
			h.connectLabeledAgent(fmt.Sprint("a", i), 1, map[string]string{"env": "prod"}).holdAllWithoutAck()
		}
		h.advanceClock(2 * groupCleanupInterval)
		if bytes, _, _ := h.groupBytesPoolsAndSpills(); bytes > smallMaxGroupBytes {
			t.Errorf("groups and pools use %d bytes, which exceeds the budget", bytes)
		}
	})
}

package scheduler

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// newTestMatcher returns a matcher and its components, without a scheduler or a state machine.
func newTestMatcher() *dispatchMatcher {
	var cfg Config
	cfg.setDefaults()
	return newMatcher(matcherConfig{
		store: new(fakeStore), clock: termClock{time.Now()}, feedCursor: new(feedCursor), timers: timerq.New(), agents: newAgentRegistry(), log: cfg.Log,
		maxGroupBytes: cfg.MaxGroupBytes, maxInflightBytes: cfg.MaxInflightBytes,
	})
}

// newTestAgent registers an agent that is not enabled yet.
func newTestAgent(m *dispatchMatcher, key model.Key) *agent {
	a := m.placement.agents.add(key)
	m.credits.initAgent(a)
	return a
}

// addTestAgent adds an agent that can receive jobs.
func addTestAgent(m *dispatchMatcher, id string, slots int, queues, types []string) *agent {
	a := newTestAgent(m, model.Key(id))
	a.registration = model.Agent{ID: id, Slots: slots, Queues: queues}
	for _, typ := range types {
		a.registration.Capabilities = append(a.registration.Capabilities, job.Capability{Type: typ})
	}
	a.session = sessionWelcomed
	m.placement.enableAgent(a)
	return a
}

func addPendingJobs(m *dispatchMatcher, queue, typ string, ids ...job.ID) {
	for _, id := range ids {
		m.readyGroups.addJob(&model.Job{ID: id, ReadyAt: job.Time(id), State: job.Pending, Spec: &model.Spec{Queue: queue, Type: typ, Priority: 4}})
	}
}

func matchJobAgentPairs(m *dispatchMatcher) (pairs []string) {
	for _, d := range m.matchJobsToAgents(nil, 1000, 1) {
		pairs = append(pairs, fmt.Sprintf("%d→%s", d.job.ID, d.agent.id))
	}
	return pairs
}

func TestMatch(t *testing.T) {
	t.Parallel()
	q := []string{"default"}
	tests := []struct {
		name string
		set  func(t *dispatchMatcher)
		want []string
	}{
		{"the agent with the fewest jobs per slot receives the job", func(t *dispatchMatcher) {
			addTestAgent(t, "busy", 4, q, []string{"a"}).tentativeDispatches = 2
			addTestAgent(t, "idle", 1, q, []string{"a"})
			addPendingJobs(t, "default", "a", 1)
		}, []string{"1→idle"}},
		{"equally loaded agents alternate", func(t *dispatchMatcher) {
			addTestAgent(t, "x", 2, q, []string{"a"})
			addTestAgent(t, "y", 2, q, []string{"a"})
			addPendingJobs(t, "default", "a", 1, 2, 3, 4)
		}, []string{"1→x", "2→y", "3→x", "4→y"}},
		{"an agent receives no more jobs than it has slots", func(t *dispatchMatcher) {
			addTestAgent(t, "x", 2, q, []string{"a"})
			addPendingJobs(t, "default", "a", 1, 2, 3)
		}, []string{"1→x", "2→x"}},
		{"a group without an agent does not block another", func(t *dispatchMatcher) {
			addPendingJobs(t, "default", "nobody", 1, 2)
			addPendingJobs(t, "default", "a", 3)
			addTestAgent(t, "x", 2, q, []string{"a"})
		}, []string{"3→x"}},
		{"a paused queue does not block another", func(t *dispatchMatcher) {
			addTestAgent(t, "x", 2, []string{"slow", "fast"}, []string{"a"})
			t.gates.setQueuePaused("slow", true)
			addPendingJobs(t, "slow", "a", 1)
			addPendingJobs(t, "fast", "a", 2)
		}, []string{"2→x"}},
		{"a resumed queue is dispatched", func(t *dispatchMatcher) {
			addTestAgent(t, "x", 2, q, []string{"a"})
			t.gates.setQueuePaused("default", true)
			addPendingJobs(t, "default", "a", 1)
			if d := matchJobAgentPairs(t); len(d) > 0 {
				panic(d)
			}
			t.gates.setQueuePaused("default", false)
		}, []string{"1→x"}},
		{"pausing a queue blocks jobs that are already offered to agents", func(t *dispatchMatcher) {
			addPendingJobs(t, "default", "a", 1)
			addTestAgent(t, "x", 2, q, []string{"a"})
			t.gates.setQueuePaused("default", true)
		}, nil},
		{"jobs of different types are dispatched in submission order", func(t *dispatchMatcher) {
			addPendingJobs(t, "default", "a", 1, 4)
			addPendingJobs(t, "default", "b", 2, 3)
			addTestAgent(t, "x", 3, q, []string{"a", "b"})
		}, []string{"1→x", "2→x", "3→x"}},
		{"an agent receives jobs only from its own queues", func(t *dispatchMatcher) {
			addTestAgent(t, "x", 3, []string{"mine"}, []string{"a"})
			addPendingJobs(t, "default", "a", 1)
			addPendingJobs(t, "mine", "a", 2)
		}, []string{"2→x"}},
		{"agents with overlapping types share the jobs", func(t *dispatchMatcher) {
			addTestAgent(t, "narrow", 1, q, []string{"a"})
			addTestAgent(t, "wide", 2, q, []string{"a", "b"})
			addPendingJobs(t, "default", "a", 1, 2)
			addPendingJobs(t, "default", "b", 3, 4)
		}, []string{"1→narrow", "2→wide", "3→wide"}},
		{"a disabled agent receives no jobs", func(t *dispatchMatcher) {
			a := addTestAgent(t, "x", 3, q, []string{"a"})
			addPendingJobs(t, "default", "a", 1)
			t.placement.disableAgent(a)
		}, nil},
		{"a job past its start deadline is skipped", func(t *dispatchMatcher) {
			addTestAgent(t, "x", 3, q, []string{"a"})
			t.readyGroups.addJob(&model.Job{ID: 1, State: job.Pending, Spec: &model.Spec{Queue: "default", Type: "a", ExpiresAt: 1}})
			addPendingJobs(t, "default", "a", 2)
		}, []string{"2→x"}},
		{"a job removed from its window is not dispatched", func(t *dispatchMatcher) {
			addTestAgent(t, "x", 3, q, []string{"a"})
			addPendingJobs(t, "default", "a", 1, 2)
			t.readyGroups.removeJob(groupKey{queue: "default", jobType: "a"}, 1)
		}, []string{"2→x"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			m := newTestMatcher()
			tt.set(m)
			if got := matchJobAgentPairs(m); !slices.Equal(got, tt.want) {
				t.Errorf("got %v, want %v", got, tt.want)
			}
		})
	}
}

func TestMatchRemovesUnusedGroups(t *testing.T) {
	t.Parallel()
	m := newTestMatcher()
	for id := range job.ID(1000) {
		typ := fmt.Sprint("type-", id)
		addPendingJobs(m, "default", typ, id+1)
		m.readyGroups.removeJob(groupKey{queue: "default", jobType: typ}, id+1)
	}
	a := addTestAgent(m, "x", 1, []string{"default"}, []string{"a"})
	addPendingJobs(m, "default", "a", 5000)
	if got := matchJobAgentPairs(m); !slices.Equal(got, []string{"5000→x"}) {
		t.Error(got)
	}
	m.placement.disableAgent(a)
	m.gates.setQueuePaused("mail", true)
	m.gates.setQueuePaused("mail", false)
	if len(m.readyGroups.groups) != 0 || len(m.readyGroups.classesByKey) != 0 || len(m.gates.pausedQueues) != 0 {
		t.Errorf("%d groups, %d classes and %d pauses remain, want none", len(m.readyGroups.groups), len(m.readyGroups.classesByKey), len(m.gates.pausedQueues))
	}
}

func TestManyUnservedGroupsAreNotCached(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	m := newTestMatcher()
	for id := range job.ID(window.MaxTotalJobs + 1000) {
		addPendingJobs(m, "default", fmt.Sprint("type-", id%1000), id+1)
	}
	if m.readyGroups.windowUsage.TotalJobs > window.MaxTotalJobs {
		t.Errorf("%d jobs are in memory, want at most window.MaxTotalJobs", m.readyGroups.windowUsage.TotalJobs)
	}
}

func TestUnservedGroupHasLimitedWindow(t *testing.T) {
	t.Parallel()
	m := newTestMatcher()
	for id := range job.ID(window.MaxCapacity) {
		addPendingJobs(m, "default", "a", id+1)
	}
	g := m.readyGroups.groups[groupKey{queue: "default", jobType: "a"}]
	if !g.jobWindow.HoldsAllJobs {
		t.Error("the window was cleared although it is the only one")
	}
	addPendingJobs(m, "default", "a", window.MaxCapacity+1)
	if g.jobWindow.Len() > maxUnservedWindowJobs || g.jobWindow.HoldsAllJobs {
		t.Errorf("window has %d jobs and HoldsAllJobs = %v, want a small, partial window", g.jobWindow.Len(), g.jobWindow.HoldsAllJobs)
	}
	addTestAgent(m, "x", 1, []string{"default"}, []string{"a"})
	if !slices.Contains(m.readyGroups.refillQueue, g) {
		t.Error("no refill was queued after an agent connected")
	}
}

func TestPrefetch(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name  string
		slots int
		took  []int64 // job durations in microseconds
		want  int
	}{
		{"no prefetch without measurements", 4, nil, 4},
		{"no prefetch for long jobs", 4, []int64{60_000, 80_000}, 4},
		{"one extra job per slot for fairly short jobs", 4, []int64{20_000}, 8},
		{"enough short jobs to keep the agent busy", 1, []int64{1000}, 26},
		{"prefetch is capped for very short jobs", 1, []int64{10}, 65},
		{"the cap grows with the number of slots", 100, []int64{10}, 500},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			a := &agent{registration: model.Agent{Slots: tt.slots}}
			for _, us := range tt.took {
				a.observeJobDuration(time.Duration(us)*time.Microsecond, 1)
			}
			if got := a.maxInflightJobs(); got != tt.want {
				t.Errorf("got %d, want %d", got, tt.want)
			}
		})
	}
}

func BenchmarkMatch(b *testing.B) {
	for _, agents := range []int{1, 100, 10_000} {
		b.Run(fmt.Sprintf("%d agents, 8 groups", agents), func(b *testing.B) {
			m := newTestMatcher()
			types := []string{"a", "b", "c", "d", "e", "f", "g", "h"}
			for i := range agents {
				addTestAgent(m, fmt.Sprint("agent-", i), 100, []string{"default"}, types)
			}
			id := job.ID(0)
			var decisions []dispatchDecision
			b.ReportAllocs()
			for b.Loop() {
				id++
				m.readyGroups.addToWindow(m.readyGroups.getOrAddGroup(groupKey{queue: "default", jobType: types[id%8]}), window.Job{ID: id, ReadyAt: job.Time(id)})
				decisions = m.matchJobsToAgents(decisions[:0], 10, 1)
				m.credits.releaseCredit(decisions[0].agent)
			}
		})
	}
}

// BenchmarkMatchWithManyLimitKeys uses 10,000 groups, each with its own concurrency key. Half of
// the limits are full.
func BenchmarkMatchWithManyLimitKeys(b *testing.B) {
	m := newTestMatcher()
	addTestAgent(m, "agent", 100, []string{"default"}, []string{"a"})
	groups := make([]*readyGroup, 10_000)
	for i := range groups {
		spec := model.Spec{Type: "a", Queue: "default", Concurrency: []job.Concurrency{{Key: fmt.Sprint("key-", i), Limit: 1}}}
		groups[i] = m.readyGroups.getOrAddGroup(groupKeyOf(&model.Job{Spec: &spec}))
		if i%2 == 0 {
			groups[i].constraints.semaphoreClaims[0].runningUnits = 1
			m.readyGroups.addToWindow(groups[i], window.Job{ID: job.ID(i + 1), ReadyAt: 1})
		}
	}
	id := job.ID(len(groups))
	var decisions []dispatchDecision
	b.ReportAllocs()
	for b.Loop() {
		id++
		m.readyGroups.addToWindow(groups[int(id)%len(groups)|1], window.Job{ID: id, ReadyAt: job.Time(id)})
		decisions = m.matchJobsToAgents(decisions[:0], 10, 1)
		m.credits.releaseCredit(decisions[0].agent)
		m.limiters.settleCharge(decisions[0].tentative, 0)
	}
}

package scheduler

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// sharedAgent is a fake agent whose jobs take a whole number of seconds, which depends on their queue.
type sharedAgent struct {
	*fakeAgent

	jobSeconds  map[string]int // 1 if absent
	slotSeconds map[string]int
	running     []*runningJob
	started     []job.ID
}

type runningJob struct {
	*wire.Dispatch

	seconds int
}

func (h *harness) connectSharedAgent(id string, slots int, queues ...string) *sharedAgent {
	a := &fakeAgent{harness: h, id: id, hello: wire.Hello{
		ProtocolVersion: wire.ProtocolVersion, ID: id, Slots: slots, Queues: queues, Capabilities: []job.Capability{{Type: "work"}},
	}}
	h.agents = append(h.agents, a)
	a.connect()

	s := &sharedAgent{fakeAgent: a, jobSeconds: map[string]int{}, slotSeconds: map[string]int{}}
	s.startDispatched()
	return s
}

func (s *sharedAgent) startDispatched() {
	for ds := s.takeDispatches(); len(ds) > 0; ds = s.takeDispatches() {
		for _, d := range ds {
			s.holdAttempt(d)
			s.sendMessages(wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}})
			s.running = append(s.running, &runningJob{Dispatch: d})
			s.started = append(s.started, d.Job)
		}
	}
}

// work runs jobs for the given number of seconds, and resets slotSeconds first.
func (s *sharedAgent) work(seconds int) {
	clear(s.slotSeconds)
	for range seconds {
		s.startDispatched()
		s.harness.advanceClock(time.Second)
		for _, j := range slices.Clone(s.running) {
			j.seconds++
			s.slotSeconds[j.Queue]++
			if j.seconds >= s.jobSeconds[j.Queue] {
				s.running = slices.DeleteFunc(s.running, func(o *runningJob) bool { return o == j })
				s.completeAttempt(j.Dispatch)
				s.startDispatched()
			}
		}
	}
}

// wantNextStart submits a job and fails the test unless the agent's next free slot goes to it.
func (s *sharedAgent) wantNextStart(spec model.Spec) {
	s.harness.t.Helper()
	s.started = nil
	id := s.harness.submitJob(spec)
	for len(s.started) == 0 {
		s.work(1)
	}
	if s.started[0] != id {
		s.harness.t.Errorf("the agent started the jobs %v, want %v of queue %s first", s.started, id, spec.Queue)
	}
}

// wantShare fails the test unless the queue had about the given part of the slot time during the latest work.
func (s *sharedAgent) wantShare(queue string, want float64) {
	s.harness.t.Helper()
	total := 0
	for _, n := range s.slotSeconds {
		total += n
	}
	if got := float64(s.slotSeconds[queue]) / float64(max(1, total)); math.Abs(got-want) > 0.05 {
		s.harness.t.Errorf("queue %s had %.2f of the slot time, want %.2f: %v", queue, got, want, s.slotSeconds)
	}
}

func (h *harness) submitBacklog(n int, specOf func(i int) model.Spec) {
	var commands []command.Command
	for i := range n {
		commands = append(commands, &command.Submit{Spec: specWithTestDefaults(specOf(i))})
	}
	for chunk := range slices.Chunk(commands, 1000) {
		h.mustApply(chunk...)
	}
}

func (h *harness) fillQueues(n int, queues ...string) {
	h.submitBacklog(n*len(queues), func(i int) model.Spec { return model.Spec{Queue: queues[i/n]} })
}

func (h *harness) setQueueWeight(queue string, weight int) {
	h.mustApply(&command.SetLimit{Limit: model.Limit{Key: "queue:" + queue, Weight: weight}})
}

func TestIdleQueueTakesNextSlot(t *testing.T) {
	t.Parallel()
	backlog := 600
	if testenv.IsLongRun() {
		backlog = 100_000
	}
	var queues []string
	for i := range 40 {
		queues = append(queues, fmt.Sprint("q", i))
	}

	plain := func(int) model.Spec { return model.Spec{Queue: "q0"} }
	tests := []struct {
		name    string
		backlog func(i int) model.Spec
		lone    model.Spec
	}{
		{"one backlog", plain, model.Spec{}},
		{"38 backlogs", func(i int) model.Spec { return model.Spec{Queue: queues[i%38]} }, model.Spec{}},
		{"the backlog has a selector", func(int) model.Spec { return model.Spec{Queue: "q0", Requires: "id=a"} }, model.Spec{}},
		{"the job has a selector", plain, model.Spec{Requires: "id=a"}},
		{"fairness keys", func(i int) model.Spec { return model.Spec{Queue: "q0", FairnessKey: fmt.Sprint("t", i%50)} }, model.Spec{FairnessKey: "t0"}},
	}
	for _, tt := range tests {
		for _, slots := range []int{1, 4} {
			t.Run(fmt.Sprintf("%s, %d slots", tt.name, slots), func(t *testing.T) {
				runWithHarness(t, Config{}, func(h *harness) {
					h.submitBacklog(backlog, tt.backlog)
					a := h.connectSharedAgent("a", slots, queues...)
					a.work(12)
					lone := tt.lone
					lone.Queue = "q39"
					a.wantNextStart(lone)
					a.work(3)

					h.restartTerm()
					a.announceSession()
					lone.Queue = "q38"
					a.wantNextStart(lone)
				})
			})
		}
	}
}

func TestQueueShares(t *testing.T) {
	t.Parallel()
	for _, slots := range []int{1, 3, 6} {
		t.Run(fmt.Sprintf("weights divide the time of %d slots, and can change", slots), func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				h.fillQueues(1100, "long", "short")
				a := h.connectSharedAgent("a", slots, "long", "short")
				a.jobSeconds["long"] = 5
				a.work(80)
				a.wantShare("short", 0.5)

				h.setQueueWeight("short", 3)
				a.work(80)
				a.wantShare("short", 0.75)

				h.restartTerm()
				a.announceSession()
				a.work(80)
				a.wantShare("short", 0.75)
			})
		})
	}

	t.Run("fairness keys divide their queue's share", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			h.submitBacklog(200, func(i int) model.Spec { return model.Spec{Queue: "tenants", FairnessKey: fmt.Sprint("t", i/4)} })
			h.fillQueues(200, "plain")
			a := h.connectSharedAgent("a", 3, "tenants", "plain")
			a.work(30)
			a.wantShare("plain", 0.5)

			served := map[string]bool{}
			for _, id := range a.started {
				served[h.getJob(id).FairnessKey] = true
			}
			if len(served) < 40 {
				t.Errorf("%d tenants were served, want at least 40", len(served))
			}
		})
	})

	t.Run("a higher priority wins, and earns the other queue no extra share", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			h.setQueueWeight("y", 3)
			h.submitBacklog(30, func(int) model.Spec { return model.Spec{Queue: "x", Priority: 9} })
			h.fillQueues(100, "x", "y")
			a := h.connectSharedAgent("a", 1, "x", "y")
			a.work(30)
			a.wantShare("x", 1)
			a.work(60)
			a.wantShare("x", 0.25)
		})
	})

	t.Run("a job that started while no other queue waited is not charged", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			h.fillQueues(100, "x")
			a := h.connectSharedAgent("a", 1, "x", "y")
			a.jobSeconds["x"] = 60
			a.work(59)
			h.fillQueues(100, "y")
			a.work(1)

			a.jobSeconds["x"] = 1
			a.work(30)
			a.wantShare("x", 0.5)
		})
	})

	t.Run("queues with a concurrency of one do not starve another", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			h.mustApply(&command.SetLimit{Limit: model.Limit{Key: "queue:q*", Concurrency: 1}})
			h.setQueueWeight("free", 3)
			queues := []string{"free", "q0", "q1", "q2"}
			h.fillQueues(150, queues...)
			a := h.connectSharedAgent("a", 1, queues...)
			for _, queue := range queues[1:] {
				a.jobSeconds[queue] = 4
			}
			a.work(120)
			a.wantShare("free", 0.5)
		})
	})

	t.Run("queues that keep becoming idle do not starve a backlog", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			h.fillQueues(100, "backlog")
			a := h.connectSharedAgent("a", 1, "backlog", "q0", "q1")
			served := 0
			for i := range 40 {
				h.fillQueues(1, fmt.Sprint("q", i%2))
				a.work(1)
				served += a.slotSeconds["backlog"]
			}
			if served < 12 {
				t.Errorf("the backlog had %d of 40 seconds, want about a third", served)
			}
		})
	})

	t.Run("an idle queue saves up no share", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			h.fillQueues(100, "x", "y")
			a := h.connectSharedAgent("a", 1, "x", "y", "late")
			a.work(60)
			h.fillQueues(100, "late")
			a.work(30)
			a.wantShare("late", 1.0/3)
		})
	})

	t.Run("time that no other queue wanted is free, and an idle agent keeps no state", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectSharedAgent("a", 1, "x", "y")
			a.jobSeconds["x"] = 60
			h.fillQueues(1, "x")
			a.work(60)
			term := h.scheduler.loadedTerm()
			term.mu.Lock()
			if term.agents.byKey["a"].shares != nil {
				t.Error("the idle agent still has shares")
			}
			term.mu.Unlock()

			h.fillQueues(100, "y")
			a.work(2)
			a.wantNextStart(model.Spec{Queue: "x"})
		})
	})

	t.Run("a queue that is busy elsewhere gets its share here", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			h.fillQueues(200, "x", "y")
			h.connectSharedAgent("other", 16, "x")
			a := h.connectSharedAgent("a", 2, "x", "y")
			a.work(20)
			a.wantShare("x", 0.5)
		})
	})
}

func TestQueueSharesCannotBeBypassed(t *testing.T) {
	t.Parallel()
	queues, types := []string{"bulk", "mail"}, []string{"work"}

	t.Run("by another agent's choice of a queue", func(t *testing.T) {
		m := newTestMatcher()
		addTestAgent(m, "both", 1, queues, types)
		addPendingJobs(m, "bulk", "work", 1, 2, 3)
		addPendingJobs(m, "mail", "work", 4)
		addTestAgent(m, "bulk-only", 1, queues[:1], types)
		if got, want := matchJobAgentPairs(m), []string{"4→both", "1→bulk-only"}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})

	t.Run("by a dispatch in the submission's entry", func(t *testing.T) {
		m := newTestMatcher()
		addTestAgent(m, "a", 1, queues, types)
		addPendingJobs(m, "mail", "work", 1)
		g := m.readyGroups.getOrAddGroup(groupKey{queue: "bulk", jobType: "work"})
		if _, ok := m.matchNewJob(g, window.Job{Priority: 4}); ok {
			t.Error("a new job overtook another queue's job of equal priority")
		}
		if _, ok := m.matchNewJob(g, window.Job{Priority: 5}); !ok {
			t.Error("a new job waited for another queue's job of lower priority")
		}
	})

	t.Run("by prefetching", func(t *testing.T) {
		m := newTestMatcher()
		a := addTestAgent(m, "a", 1, queues, []string{"short", "long"})
		a.avgJobDuration = time.Millisecond
		m.credits.avgJobDurations.set("short", time.Millisecond)
		addPendingJobs(m, "bulk", "short", 1, 2)
		prefetched := m.matchJobsToAgents(nil, 10, 1)
		if len(prefetched) != 2 {
			t.Fatalf("got %d dispatches, want 2", len(prefetched))
		}

		addPendingJobs(m, "bulk", "short", 3, 4)
		addPendingJobs(m, "mail", "long", 5)
		if got := matchJobAgentPairs(m); len(got) > 0 {
			t.Errorf("got %v while another queue waits for a free slot", got)
		}
		for i := range prefetched {
			m.settle(&prefetched[i], 0)
		}
		if got, want := matchJobAgentPairs(m), []string{"5→a"}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func BenchmarkMatchWithBusyQueues(b *testing.B) {
	for _, n := range []int{1, 2, 40} {
		b.Run(fmt.Sprintf("%d queues", n), func(b *testing.B) {
			m := newTestMatcher()
			var queues []string
			for i := range n {
				queues = append(queues, fmt.Sprint("q", i))
				addPendingJobs(m, queues[i], "work", job.ID(i+1))
			}
			addTestAgent(m, "a", 1, queues, []string{"work"})

			var decisions []dispatchDecision
			b.ReportAllocs()
			for b.Loop() {
				decisions = m.matchJobsToAgents(decisions[:0], 1, 1)
				m.settle(&decisions[0], 0)
				m.readyGroups.addToWindow(decisions[0].group, decisions[0].job)
			}
		})
	}
}

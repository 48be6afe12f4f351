package scheduler

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func submitItem(spec model.Spec) command.Item {
	return command.Item{Command: &command.Submit{Spec: specWithTestDefaults(spec)}}
}

func assignOf(item command.Item) *command.Assignment { return item.Command.(*command.Submit).Assign }

// newLoadedScheduler returns a scheduler whose term is marked as loaded but runs no background
// loops.
func newLoadedScheduler(tb testing.TB) (*Scheduler, *leaderTerm) {
	tb.Helper()
	s := newScheduler(Config{}, nil)
	t := newTerm(s, 1)
	s.machine = clockOnlyMachine{}
	t.loaded.Store(true)
	s.activeTerm.Store(t)
	return s, t
}

func TestPrepareAssignsAgentsAtSubmit(t *testing.T) {
	t.Parallel()
	queues, types := []string{"default"}, []string{"work"}

	t.Run("one log entry submits and dispatches a job when an agent is free", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			agent := h.connectAgent("x", 1)
			index := h.logSequencer.LastIndex
			id := h.submitJob(model.Spec{})
			if d := agent.acceptOnlyDispatch(); d.Job != id || uint64(d.Fence) != index+1 {
				t.Errorf("job was dispatched by entry %d, want %d", d.Fence, index+1)
			}
		})
	})

	t.Run("jobs that cannot run now are not assigned", func(t *testing.T) {
		s, term := newLoadedScheduler(t)
		addTestAgent(term.matcher, "x", 10, queues, types)
		term.gates.setQueuePaused("paused", true)
		items := []command.Item{
			submitItem(model.Spec{RunAt: job.TimeOf(time.Now().Add(time.Hour))}),
			submitItem(model.Spec{Type: "other"}),
			submitItem(model.Spec{Queue: "other"}),
			submitItem(model.Spec{Queue: "paused"}),
			{Command: &command.Cancel{Job: 1}},
			submitItem(model.Spec{RunAt: 1}),
		}
		done := s.PrepareEntry(items)
		for i, item := range items {
			if sub, ok := item.Command.(*command.Submit); ok && (sub.Assign != nil) != (i == 5) {
				t.Errorf("item %d has unexpected assignment %+v", i, sub.Assign)
			}
		}
		done(make([]command.Result, len(items)), nil)
	})

	t.Run("credit is taken once and released if the assignment does not take effect", func(t *testing.T) {
		s, term := newLoadedScheduler(t)
		a := addTestAgent(term.matcher, "x", 2, queues, types)
		items := []command.Item{submitItem(model.Spec{}), submitItem(model.Spec{}), submitItem(model.Spec{})}
		done := s.PrepareEntry(items)
		if assignOf(items[0]) == nil || assignOf(items[1]) == nil || assignOf(items[2]) != nil || a.inflightJobs() != 2 {
			t.Fatalf("got %d jobs in flight, want exactly the first 2 assigned", a.inflightJobs())
		}
		done([]command.Result{{Index: 1, Dispatched: true}, {Index: 1, Existing: true}, {Index: 1}}, nil)
		if a.inflightJobs() != 1 {
			t.Errorf("got %d jobs in flight after an assignment did not take effect, want 1", a.inflightJobs())
		}
		again := s.PrepareEntry(items[1:2])
		again(nil, errors.New("no"))
		if a.inflightJobs() != 1 {
			t.Errorf("got %d jobs in flight after an error, want 1", a.inflightJobs())
		}
	})

	t.Run("a replayed result uses no credit", func(t *testing.T) {
		s, term := newLoadedScheduler(t)
		a := addTestAgent(term.matcher, "x", 2, queues, types)
		term.feedCursor.logIndex = 8
		done := s.PrepareEntry([]command.Item{submitItem(model.Spec{}), submitItem(model.Spec{})})
		done([]command.Result{{Index: 7, Job: 1, Replayed: true}, {Index: 9, Job: 2, Dispatched: true}}, nil)
		if a.inflightJobs() != 1 {
			t.Errorf("got %d jobs in flight after one new and one replayed dispatch, want 1", a.inflightJobs())
		}
		s.PrepareEntry([]command.Item{submitItem(model.Spec{})})([]command.Result{{Index: 7, Job: 1, Replayed: true}}, nil)
		if a.inflightJobs() != 1 {
			t.Errorf("got %d jobs in flight after an entry with only a replayed result, want 1", a.inflightJobs())
		}
	})

	t.Run("repeating a request does not leak the agent's slot", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			agent := h.connectAgent("x", 1)
			item := submitItem(model.Spec{})
			item.Request = command.NewIdempotentRequest("once")
			for range 5 {
				if _, err := h.propose(t.Context(), item); err != nil {
					t.Fatal(err)
				}
			}
			h.advanceClock(time.Second)
			agent.completeAttempt(agent.acceptOnlyDispatch())
			for range 5 {
				if _, err := h.propose(t.Context(), item); err != nil {
					t.Fatal(err)
				}
			}
			h.advanceClock(6 * time.Second)
			if l, ok := h.scheduler.AgentLoad("x"); !ok || l.Assigned != 0 || l.Credit < 1 {
				t.Errorf("got %+v", l)
			}
			h.submitJob(model.Spec{})
			agent.completeAttempt(agent.acceptOnlyDispatch())
		})
	})

	t.Run("a new job does not overtake pending jobs", func(t *testing.T) {
		s, term := newLoadedScheduler(t)
		addPendingJobs(term.matcher, "default", "work", 1)
		addTestAgent(term.matcher, "x", 2, queues, types)
		items := []command.Item{submitItem(model.Spec{Priority: 9}), submitItem(model.Spec{})}
		s.PrepareEntry(items)
		if assignOf(items[0]) == nil || assignOf(items[1]) != nil {
			t.Error("want only the job with the higher priority assigned")
		}
	})

	t.Run("a new job does not overtake a submission that the feed has not reported", func(t *testing.T) {
		s, term := newLoadedScheduler(t)
		a := addTestAgent(term.matcher, "x", 1, queues, types)
		first := s.PrepareEntry([]command.Item{submitItem(model.Spec{}), submitItem(model.Spec{})})
		term.removeAttempt(term.attempts.add(a, &model.Job{ID: 1, Spec: new(model.Spec)}))
		term.credits.releaseCredit(a) // the agent is free again
		try := func() bool {
			items := []command.Item{submitItem(model.Spec{})}
			s.PrepareEntry(items)(nil, errors.New("no"))
			return assignOf(items[0]) != nil
		}
		if try() {
			t.Error("a new job overtook a job that is being proposed")
		}
		first([]command.Result{{Index: 7, Dispatched: true}, {Index: 7}}, nil)
		if try() {
			t.Error("a new job overtook a committed job that the feed has not reported")
		}
		term.feedCursor.logIndex = 7
		if !try() {
			t.Error("a new job was not assigned after the feed caught up")
		}
	})

	t.Run("a stale assignment is cleared", func(t *testing.T) {
		s, _ := newLoadedScheduler(t)
		item := submitItem(model.Spec{})
		item.Command.(*command.Submit).Assign = &command.Assignment{Agent: "gone"}
		s.PrepareEntry([]command.Item{item})
		if assignOf(item) != nil {
			t.Errorf("got %+v", assignOf(item))
		}
	})
}

func BenchmarkPrepare(b *testing.B) {
	queues, types := []string{"default"}, []string{"work"}
	for _, bb := range []struct {
		name string
		set  func(t *leaderTerm)
	}{
		{"no agents", func(*leaderTerm) {}},
		{"all agents busy", func(t *leaderTerm) {
			addTestAgent(t.matcher, "x", 1, queues, types).tentativeDispatches = 1
			t.credits.updateAvailability(t.agents.byKey["x"])
		}},
		{"assigned", func(t *leaderTerm) {
			for i := range 100 {
				addTestAgent(t.matcher, fmt.Sprint("agent-", i), 1000, queues, types)
			}
		}},
	} {
		b.Run(bb.name, func(b *testing.B) {
			s, t := newLoadedScheduler(b)
			bb.set(t)
			items := make([]command.Item, 100)
			for i := range items {
				items[i] = submitItem(model.Spec{})
			}
			results := make([]command.Result, len(items))
			b.ReportAllocs()
			for b.Loop() {
				s.PrepareEntry(items)(results, nil)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(items)), "ns/item")
		})
	}
}

type clockOnlyMachine struct{ stateMachine }

func (clockOnlyMachine) Now() job.Time { return job.TimeOf(time.Now()) }

package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// timedAgent runs jobs in arrival order, as the SDKs do. Its results take 2 ms to reach the leader.
type timedAgent struct {
	*fakeAgent
	runTime func(jobType string) time.Duration

	queued, started []*wire.Dispatch
	finishTimes     []time.Time
	maxQueued       int
}

// newTimedAgent submits a backlog of jobs, slows down commits and connects an agent. Jobs of type
// "work" take 100 ms, and jobs of type "long" take a minute.
func newTimedAgent(h *harness, slots int, commit time.Duration, spec model.Spec, backlog int) *timedAgent {
	h.mustApply(&command.PauseQueue{Queue: "default", Paused: true})
	a := h.connectAgent("a", slots)
	a.hello.Capabilities = []job.Capability{{Type: "long"}, {Type: "work"}}
	a.connect()
	commands := []command.Command{&command.PauseQueue{Queue: "default"}}
	for range backlog {
		commands = append(commands, &command.Submit{Spec: specWithTestDefaults(spec)})
	}
	h.setProposeHook(func(items []command.Item) error {
		if _, ok := items[0].Command.(*command.Dispatch); ok {
			time.Sleep(commit)
		}
		return nil
	})
	h.mustApply(commands...)
	return &timedAgent{fakeAgent: a, runTime: func(jobType string) time.Duration {
		if jobType == "long" {
			return time.Minute
		}
		return 100 * time.Millisecond
	}}
}

// run runs jobs for d, and returns the fraction of that time for which the slots were busy.
func (a *timedAgent) run(d time.Duration) float64 {
	busy := 0
	for range d.Milliseconds() {
		a.finishTimes = slices.DeleteFunc(a.finishTimes, func(at time.Time) bool { return !at.After(time.Now()) })
		a.queued = append(a.queued, a.takeDispatches()...)
		for len(a.queued) > 0 && len(a.finishTimes) < a.hello.Slots {
			next := a.queued[0]
			took := a.runTime(next.Type)
			a.queued, a.started, a.finishTimes = a.queued[1:], append(a.started, next), append(a.finishTimes, time.Now().Add(took))
			time.AfterFunc(took+2*time.Millisecond, func() {
				result := wire.Message{Result: &wire.Result{Job: next.Job, Fence: next.Fence, Outcome: "completed", RunMicros: took.Microseconds()}}
				a.harness.scheduler.Deliver([]wire.Envelope{{Session: a.sessionID, Node: "n1", Agent: a.id, Messages: []wire.Message{result}}})
			})
		}
		busy, a.maxQueued = busy+len(a.finishTimes), max(a.maxQueued, len(a.queued))
		time.Sleep(time.Millisecond)
		synctest.Wait()
	}
	return float64(busy) / float64(a.hello.Slots) / float64(d.Milliseconds())
}

func TestSlotsStayBusyWithSlowCommits(t *testing.T) {
	t.Parallel()
	for _, slots := range testenv.ShortOrNormal([]int{4}, []int{1, 4, testenv.NormalOrLong(16, 128)}) {
		for _, commit := range []time.Duration{4 * time.Millisecond, 15 * time.Millisecond} {
			for _, jitter := range []int{0, 50} {
				t.Run(fmt.Sprintf("slots=%d,commit=%s,jitter=%dms", slots, commit, jitter), func(t *testing.T) {
					runWithHarness(t, Config{}, func(h *harness) {
						a := newTimedAgent(h, slots, commit, model.Spec{}, 22*slots)
						random := rand.New(rand.NewPCG(1, 2))
						a.runTime = func(string) time.Duration {
							return time.Duration(100-jitter+random.IntN(2*jitter+1)) * time.Millisecond
						}
						a.run(500 * time.Millisecond)
						if busy := a.run(time.Second); busy < 0.98 {
							t.Errorf("slots were %.1f%% busy, want at least 98%%", 100*busy)
						}
					})
				})
			}
		}
	}
}

func TestJobsThatAreNotPrefetched(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		commit, runTime time.Duration
		spec            model.Spec
	}{
		"fast commits":      {time.Millisecond, 100 * time.Millisecond, model.Spec{}},
		"long jobs":         {50 * time.Millisecond, 600 * time.Millisecond, model.Spec{}},
		"concurrency limit": {10 * time.Millisecond, 100 * time.Millisecond, model.Spec{Concurrency: []job.Concurrency{{Key: "k", Limit: 5}}}},
	} {
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				a := newTimedAgent(h, 2, tt.commit, tt.spec, 20)
				a.runTime = func(string) time.Duration { return tt.runTime }
				if a.run(4 * tt.runTime); a.maxQueued > 0 || len(a.started) < 6 {
					t.Errorf("prefetched %d jobs and started %d, want 0 and at least 6", a.maxQueued, len(a.started))
				}
			})
		})
	}
}

func TestUrgentLongJobAmongPrefetchedJobs(t *testing.T) {
	t.Parallel()
	// With the small backlog, the last submission is the only pending job of its type.
	for _, backlog := range []int{3, 20} {
		runWithHarness(t, Config{}, func(h *harness) {
			a := newTimedAgent(h, 1, 10*time.Millisecond, model.Spec{}, backlog)
			a.run(270 * time.Millisecond)
			ahead := len(a.started) + len(a.queued)
			urgent := h.submitJob(model.Spec{Type: "long", Priority: 9})
			h.submitJob(model.Spec{})
			a.run(500 * time.Millisecond)
			if a.maxQueued != 1 || len(a.started) != ahead+1 || a.started[ahead].Job != urgent {
				t.Errorf("backlog %d: prefetched %d jobs and started %d, want 1 and %d, ending with the urgent job", backlog, a.maxQueued, len(a.started), ahead+1)
			}
			if len(a.queued) > 0 {
				t.Errorf("backlog %d: a job was prefetched behind the long job", backlog)
			}
		})
	}
}

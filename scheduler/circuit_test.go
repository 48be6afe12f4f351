package scheduler

import (
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// circuitTest has a job type with a circuit breaker, and one agent.
type circuitTest struct {
	*harness
	agent *fakeAgent
	// results holds the handler's result for each job. Without one, the job succeeds. A result without
	// an outcome hangs, and one with waits suspends the job for an hour.
	results map[job.ID]wire.Result
}

var failing = wire.Result{Outcome: "failed"}

func (c *circuitTest) submit(n int, spec model.Spec, res wire.Result) (ids []job.ID) {
	for i := range n {
		ids = append(ids, c.submitJob(spec))
		c.results[ids[i]] = res
	}
	return ids
}

// work runs the agent for a time, and returns the number of attempts.
func (c *circuitTest) work(d time.Duration) (attempts int) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		dispatches := c.agent.takeDispatches()
		for _, d := range dispatches {
			res, ok := c.results[d.Job]
			if !ok {
				res.Outcome = "completed"
			}
			switch res.Job, res.Fence = d.Job, d.Fence; {
			case res.Waits != nil:
				c.agent.suspendFor(d, job.Hour)
			case res.Outcome == "":
				c.agent.holdAttempt(d)
			default:
				c.agent.sendMessages(wire.Message{Result: &res})
			}
		}
		if attempts += len(dispatches); len(dispatches) == 0 {
			c.advanceClock(time.Second)
		}
	}
	return attempts
}

func (c *circuitTest) wantOpen(want bool) {
	c.t.Helper()
	if got := c.machine.Type("work").CircuitOpenedAt != 0; got != want {
		c.t.Fatalf("open = %t, want %t", got, want)
	}
}

func (c *circuitTest) wantAttempts(ids []job.ID, want int) {
	c.t.Helper()
	for _, id := range ids {
		if n := len(c.getJob(id).Attempts); n != want {
			c.t.Fatalf("job %d ran %d times, want %d", id, n, want)
		}
	}
}

func (c *circuitTest) makeRemote() {
	c.agent.hello.Capabilities = []job.Capability{{Type: "work", RemoteTimeoutMillis: 60_000}}
	c.agent.connect()
}

func (c *circuitTest) trip(spec model.Spec) []job.ID {
	c.t.Helper()
	ids := c.submit(40, spec, failing)
	c.work(2 * time.Second)
	c.wantOpen(true)
	return ids
}

var circuitTests = map[string]func(*circuitTest){
	"attempts in flight and probes are free": func(c *circuitTest) {
		ids, failures := c.trip(model.Spec{}), 0
		if n := c.work(time.Minute); n != 12 {
			c.t.Errorf("%d probes in a minute, want 12", n)
		}
		for _, id := range ids {
			failures += c.getJob(id).Failures
		}
		if failures != circuitFailures-1 {
			c.t.Errorf("%d failures were charged, want %d", failures, circuitFailures-1)
		}
		if r, err := c.scheduler.Explain(c.t.Context(), c.submitJob(model.Spec{})); len(r) != 1 || r[0].Kind != api.ReasonCircuitOpen || !strings.HasSuffix(r[0].Text, "without an error message") {
			c.t.Errorf("Explain() = %v, %v", r, err)
		}
	},
	"a remote handler uses its attempts, but slowly": func(c *circuitTest) {
		c.makeRemote()
		ids := c.trip(model.Spec{MaxAttempts: 2})
		last := c.getJob(ids[circuitFailures])
		if wait := last.ReadyAt.Sub(last.Attempts[0].FinishedAt); wait < circuitSnooze/2 {
			c.t.Errorf("the retry waits %s, want about %s", wait, circuitSnooze)
		}
		c.work(10 * time.Minute)
		c.wantAttempts(ids, 2)
	},
	"a remote handler runs at-most-once jobs once": func(c *circuitTest) {
		c.makeRemote()
		ids := c.trip(model.Spec{MaxAttempts: 1})
		clear(c.results)
		c.work(2 * circuitCooldown)
		c.wantAttempts(ids, 1)
	},
	"three jobs are protected up to max_snoozes": func(c *circuitTest) {
		c.setSetting("max_snoozes", 3)
		ids := c.submit(3, model.Spec{}, failing)
		c.work(time.Minute)
		c.wantOpen(true)
		c.work(5 * time.Minute)
		for _, id := range ids {
			if n := c.wantJobState(id, job.Failed).Snoozed; n != 3 {
				c.t.Errorf("job %d was snoozed %d times, want 3", id, n)
			}
		}
		c.submitJob(model.Spec{})
		c.work(2 * probeInterval)
		c.wantOpen(false)
	},
	"bad jobs, permanent errors and snoozes are no outage": func(c *circuitTest) {
		var bad []job.ID
		for range 20 {
			c.submitJob(model.Spec{})
			bad = c.submit(1, model.Spec{}, failing)
		}
		c.submit(20, model.Spec{}, wire.Result{Outcome: "failed", Error: &wire.Failure{Permanent: true}})
		c.submit(20, model.Spec{}, wire.Result{Outcome: "snoozed", SnoozeMillis: 60_000})
		c.work(30 * time.Second)
		c.wantOpen(false)
		c.wantJobState(bad[0], job.Failed)
	},
	"a burst of bad jobs ends in the dead-letter queue": func(c *circuitTest) {
		bad := c.submit(100, model.Spec{}, failing)
		c.work(10 * time.Minute)
		for range 60 {
			c.submitJob(model.Spec{})
			c.work(probeInterval)
		}
		c.wantOpen(false)
		for _, id := range bad {
			c.wantJobState(id, job.Failed)
		}
	},
	"a stream of bad jobs delays no good ones": func(c *circuitTest) {
		for range 30 {
			c.submit(3, model.Spec{}, wire.Result{Outcome: "completed"})
			c.submit(3, model.Spec{}, failing)
			c.work(time.Second)
			c.wantOpen(false)
		}
	},
	"at-most-once jobs are rare probes": func(c *circuitTest) {
		ids := c.trip(model.Spec{MaxAttempts: 1})
		if n := c.work(3*circuitCooldown + time.Minute); n != 3 {
			c.t.Errorf("%d probes, want 3", n)
		}
		clear(c.results)
		c.work(circuitCooldown)
		c.wantOpen(false)
		c.wantAttempts(ids, 1)
	},
	"a probe that suspends counts only after failures stop": func(c *circuitTest) {
		c.trip(model.Spec{})
		suspending := wire.Result{Waits: []string{"nap"}}
		c.submit(5, model.Spec{}, suspending)
		c.work(2 * circuitCooldown)
		c.submit(40, model.Spec{}, suspending)
		for id := range c.results {
			c.results[id] = suspending
		}
		c.work(time.Minute)
		c.wantOpen(true)
		c.work(circuitCooldown)
		c.wantOpen(false)
	},
	"probes get past bad jobs and unserved queues": func(c *circuitTest) {
		c.trip(model.Spec{Priority: 9})
		c.submit(5, model.Spec{Queue: "unserved", Priority: 9}, failing)
		good := c.submit(60, model.Spec{}, wire.Result{Outcome: "completed"})
		c.work(5 * time.Minute)
		c.wantJobState(good[0], job.Completed)
	},
	"a hanging probe blocks no others": func(c *circuitTest) {
		for _, id := range c.trip(model.Spec{}) {
			c.results[id] = wire.Result{}
		}
		c.work(probeInterval)
		clear(c.results)
		c.work(probeInterval)
		c.wantOpen(false)
	},
	"a pause stops probes": func(c *circuitTest) {
		c.trip(model.Spec{FairnessKey: "k"})
		clear(c.results)
		for i, d := range []time.Duration{circuitCooldown, time.Minute, time.Minute} {
			c.mustApply(&command.PauseJobType{Name: "work", Paused: i == 0}, &command.PauseQueue{Queue: "default", Paused: i == 1}, &command.PauseLimit{Key: "k", Paused: i == 2})
			if n := c.work(d); n != 0 {
				c.t.Errorf("%d probes during pause %d", n, i)
			}
		}
		c.wantOpen(true)
	},
	"opting out closes the circuit but keeps a pause": func(c *circuitTest) {
		ids := c.trip(model.Spec{})
		clear(c.results)
		c.mustApply(&command.PauseJobType{Name: "work", Paused: true}, &command.SetJobType{Name: "work"})
		c.wantOpen(false)
		c.wantJobState(ids[39], job.Pending)
		c.mustApply(&command.PauseJobType{Name: "work"})
		c.work(time.Second)
		c.wantJobState(ids[39], job.Completed)
	},
}

func TestCircuitBreaker(t *testing.T) {
	t.Parallel()
	for name, test := range circuitTests {
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				h.mustApply(&command.SetJobType{Name: "work", Spec: job.TypeSpec{CircuitBreaker: true}})
				test(&circuitTest{h, h.connectAgent("x", 16), map[job.ID]wire.Result{}})
			})
		})
	}
}

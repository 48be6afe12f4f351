package scheduler

import (
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

func notReady(outcome string) wire.Result {
	return wire.Result{Outcome: outcome, RunMicros: 100, Error: &wire.Failure{Kind: wire.KindNotReady, Message: "404"}}
}

var handlerBackoffTests = map[string]func(*circuitTest){
	"an outage costs little and ends promptly": func(c *circuitTest) {
		ids := append(c.submit(10, model.Spec{MaxAttempts: 1}, notReady("snoozed")), c.submit(10, model.Spec{MaxAttempts: 2}, notReady("failed"))...)
		c.work(time.Minute)
		if n := c.work(5 * time.Minute); n != 2*30 {
			c.t.Errorf("%d attempts, want one per slot every 10 seconds", n)
		}
		c.restartTerm()
		c.agent.connect()
		c.work(time.Minute)
		clear(c.results)
		c.work(maxHandlerPause + time.Second)
		for _, id := range ids {
			c.wantJobState(id, job.Completed)
		}
	},
	"other types and agents continue": func(c *circuitTest) {
		c.agent.hello.Capabilities = []job.Capability{{Type: "other"}, {Type: "work"}}
		c.agent.connect()
		res := notReady("snoozed")
		res.Error.RetryAfterMillis = 60_000
		ids, other := c.submit(20, model.Spec{}, res), c.submitJob(model.Spec{Type: "other"})
		c.work(time.Second)
		c.wantJobState(other, job.Completed)
		if n := c.work(50 * time.Second); n != 0 {
			c.t.Errorf("%d attempts during the requested pause", n)
		}
		if r, err := c.scheduler.Explain(c.t.Context(), ids[19]); len(r) != 1 || !strings.HasSuffix(r[0].Text, "not ready: 404") {
			c.t.Errorf("Explain() = %v, %v", r, err)
		}
		c.connectAgent("y", 1).acceptOnlyDispatch()
	},
	"an at-most-once job that may have run fails": func(c *circuitTest) {
		ids := c.submit(5, model.Spec{MaxAttempts: 1}, notReady("failed"))
		if n := c.work(time.Minute); n != 5 {
			c.t.Errorf("%d attempts, want 5", n)
		}
		c.wantJobState(ids[4], job.Failed)
	},
	"a job that is refused among successes fails eventually": func(c *circuitTest) {
		ids := c.submit(1, model.Spec{MaxAttempts: 1}, notReady("snoozed"))
		for range 10 {
			c.submitJob(model.Spec{})
			c.work(time.Second)
		}
		c.wantJobState(ids[0], job.Failed)
	},
}

func TestHandlerBackoff(t *testing.T) {
	t.Parallel()
	for name, test := range handlerBackoffTests {
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				h.setSetting("max_snoozes", 2)
				test(&circuitTest{h, h.connectAgent("x", 2), map[job.ID]wire.Result{}})
			})
		})
	}
}

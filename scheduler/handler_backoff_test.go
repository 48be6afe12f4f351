package scheduler

import (
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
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
	"a missing result uses attempts slowly": func(c *circuitTest) {
		res := notReady("failed")
		res.Error.Kind, res.RunMicros = wire.KindNoResult, 0 // no prefetching
		ids := c.submit(20, model.Spec{MaxAttempts: 3}, res)
		if early, late := c.work(5*time.Second), c.work(10*time.Minute); early >= 20 || early+late != 60 {
			c.t.Errorf("%d attempts and then %d, want a slow start and 60 in all", early, late)
		}
		c.wantJobState(ids[19], job.Failed)
	},
	"refusals among successes cost no attempt and delay no other job": func(c *circuitTest) {
		c.setSetting("max_snoozes", 1000)
		refused := notReady("snoozed")
		refused.SnoozeMillis, refused.Error.HTTPStatus = 2000, 404
		ids := c.submit(6, model.Spec{MaxAttempts: 1}, refused)
		for i := range 200 {
			healthy := c.submitJob(model.Spec{})
			if c.work(time.Second); i > 40 { // the first refusals look like an outage
				c.wantJobState(healthy, job.Completed)
			}
		}
		clear(c.results)
		c.work(10 * time.Second)
		for _, id := range ids {
			c.wantJobState(id, job.Completed)
		}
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

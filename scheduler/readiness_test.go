package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

var readinessTests = map[string]func(*circuitTest){
	"only the unready handler's jobs wait": func(c *circuitTest) {
		c.agent.hello.Capabilities = []job.Capability{{Type: "*"}, {Type: "email.*"}, {Type: "email.log"}}
		c.agent.hello.Handlers = []wire.HandlerStatus{{Types: []string{"email.*"}, NotReady: true, Cause: "404"}}
		c.agent.connect()
		if got := c.agent.sendHeartbeat().AwaitedTypes; len(got) != 0 {
			c.t.Errorf("awaited = %q without jobs", got)
		}
		withheld := []job.ID{c.submitJob(model.Spec{Type: "email.send"}), c.submitJob(model.Spec{Type: "email.send", Requires: "type=email.send"})}
		c.submitJob(model.Spec{Type: "email.log"})
		c.submitJob(model.Spec{Type: "other"})
		privileged := c.submitJob(model.Spec{Type: "system.ping"})
		if n := c.work(time.Minute); n != 2 {
			c.t.Errorf("%d attempts, want 2", n)
		}
		c.restartTerm()
		c.agent.connect()
		if got := c.agent.sendHeartbeat().AwaitedTypes; !slices.Equal(got, []string{"email.*"}) {
			c.t.Errorf("awaited = %q", got)
		}
		if r, err := c.scheduler.Explain(c.t.Context(), withheld[0]); len(r) != 1 || !strings.HasSuffix(r[0].Text, "not ready: 404") {
			c.t.Errorf("Explain() = %v, %v", r, err)
		}
		c.agent.hello.Handlers = nil
		c.agent.sendHeartbeat()
		c.work(2 * time.Second)
		for _, id := range withheld {
			c.wantJobState(id, job.Completed)
		}
		c.wantJobState(privileged, job.Pending)
	},
	"a job that did not start uses no attempt": func(c *circuitTest) {
		ids := c.submit(1, model.Spec{MaxAttempts: 1}, wire.Result{Outcome: "not_ready", Error: &wire.Failure{Kind: wire.KindNotReady}})
		c.work(10 * time.Second)
		clear(c.results)
		c.work(3 * time.Second)
		c.wantJobState(ids[0], job.Completed)
	},
	"a job that may have run uses its attempts": func(c *circuitTest) {
		c.submit(10, model.Spec{MaxAttempts: 2}, wire.Result{Outcome: "failed", Error: &wire.Failure{Kind: wire.KindNotReady}})
		if n := c.work(5 * time.Minute); n != 20 {
			c.t.Errorf("%d attempts, want 20", n)
		}
	},
}

func TestReadiness(t *testing.T) {
	t.Parallel()
	for name, test := range readinessTests {
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				h.setSetting("max_snoozes", 2)
				test(&circuitTest{h, h.connectAgent("x", 2), map[job.ID]wire.Result{}})
			})
		})
	}
}

package featuretest_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// connectWithGeneratedID starts an agent in zone z, and returns its ID. The agent does not record its work.
func (f *fleet) connectWithGeneratedID() string {
	a := f.sim.StartAgent(agent.Config{Labels: map[string]string{"zone": "z"}}, func(a *agent.Agent) {
		agent.Handle(a, "do", func(context.Context, *agent.Job[string]) (string, error) { return "", nil })
	})
	f.agents[a.ID()] = a
	return a.ID()
}

func (f *fleet) awaitSignalStep(id job.ID) {
	f.await("the run waits for a signal", func() bool {
		r, err := f.Runs.Get(f.t.Context(), id)
		return err == nil && len(r.Waiting) > 0
	})
}

func TestRolloutIgnoresGeneratedIDAfterCleanExit(t *testing.T) {
	withFleet(t, "", func(t *testing.T, f *fleet) {
		const step = `steps: [{agents: zone=z, job: do, with: x}]`
		f.disconnect(f.connectWithGeneratedID())
		current := f.connectWithGeneratedID()
		f.want(f.start("restarted", step), job.RunCompleted, current+":1:succeeded")

		// After a crash, nothing shows that the machine was meant to go away.
		f.agents[current].Crash()
		time.Sleep(time.Minute)
		f.want(f.start("crashed", step), job.RunFailed, current+":0:unreachable")
	})
}

func TestRolloutDoesNotWaitForRetiredAgent(t *testing.T) {
	withFleet(t, "a1", func(t *testing.T, f *fleet) {
		retired := f.connectWithGeneratedID()
		succeeds(f.Agents.Cordon(t.Context(), retired, api.CordonRequest{}))(t)
		id := f.start("w", `steps: [{agents: {offline: wait}, job: do, with: x}]`)
		f.await("the other agent has finished", func() bool { return f.targets(id) == retired+":0:waiting a1:1:succeeded" })
		f.disconnect(retired)
		f.want(id, job.RunFailed, retired+":0:unreachable a1:1:succeeded", "x@a1")
	})
}

// The machine is back under another ID, but has not been updated.
func TestRolloutFailsIfTargetRetiresBeforeItsWork(t *testing.T) {
	withFleet(t, "", func(t *testing.T, f *fleet) {
		ids := []string{f.connectWithGeneratedID(), f.connectWithGeneratedID()}
		slices.Sort(ids)
		id := f.start("w", `steps: [{agents: {batch: 1, between: [{delay: 1m}]}, job: do, with: x}]`)
		time.Sleep(10 * time.Second)
		f.disconnect(ids[1])
		f.connectWithGeneratedID()
		f.want(id, job.RunFailed, ids[0]+":1:succeeded "+ids[1]+":0:unreachable")
	})
}

func TestRolloutFailsIfAgentRetiresDuringItsWork(t *testing.T) {
	withFleet(t, "", func(t *testing.T, f *fleet) {
		retired := f.connectWithGeneratedID()
		id := f.start("w", `steps: [{agents: {unreachable_after: 1d}, steps: [{job: do, with: x}, {wait: {signal: go}}, {job: do, with: y}]}]`)
		f.awaitSignalStep(id)
		f.disconnect(retired)
		r := f.want(f.must(f.Runs.Signal(t.Context(), id, "go", nil)), job.RunFailed, retired+":1:unknown")
		if !strings.Contains(r.Error.Message, "--id") {
			t.Errorf("got the error %q, want the advice to use a fixed ID", r.Error.Message)
		}
	})
}

func TestRolloutReportsUnsuitableTarget(t *testing.T) {
	withFleet(t, "a1", func(t *testing.T, f *fleet) {
		f.define("child", `steps: [{job: other}]`)
		for name, c := range map[string]struct{ work, want string }{
			"type":     {`job: other`, `does not handle job type "other"`},
			"exec":     {`job: exec, with: {argv: ["true"]}`, "start it with --exec"},
			"queue":    {`job: do, with: x, queue: slow`, `does not serve queue "slow"`},
			"requires": {`steps: [{job: do, with: x, requires: zone=b}]`, "zone=b"},
			"child":    {`workflow: child`, `does not handle job type "other"`},
		} {
			// Skipping offline agents must not hide the mistake.
			started := time.Now()
			r := f.want(f.start("with-"+name, "steps: [{agents: {offline: skip}, "+c.work+"}]"), job.RunFailed, "a1:1:failed")
			if took := time.Since(started); r.Error.Kind != "agent_unsuitable" || !strings.Contains(r.Error.Message, c.want) || took > 3*time.Second {
				t.Errorf("%s: got the error %+v after %v, want %q immediately", name, r.Error, took, c.want)
			}
		}

		// A gauge can change at any time, so the job waits.
		id := f.start("gauge", `steps: [{agents: {}, steps: [{job: do, with: x, requires: "gauges.free>1"}]}]`)
		time.Sleep(time.Minute)
		f.want(id, job.RunRunning, "a1:1:running")
	})
}

func TestRolloutReportsCordonedTarget(t *testing.T) {
	withFleet(t, "a1", func(t *testing.T, f *fleet) {
		id := f.start("during", `steps: [{agents: {unreachable_after: 1d}, steps: [{wait: {signal: go}}, {job: do, with: x}]}]`)
		f.awaitSignalStep(id)
		succeeds(f.Agents.Cordon(t.Context(), "a1", api.CordonRequest{}))(t)
		for _, id := range []job.ID{f.must(f.Runs.Signal(t.Context(), id, "go", nil)), f.start("before", `steps: [{agents: {}, job: do, with: x}]`)} {
			if r := f.want(id, job.RunFailed, "a1:0:unreachable"); !strings.Contains(r.Error.Message, "a1 (cordoned)") {
				t.Errorf("got the error %q, want it to name the cordon", r.Error.Message)
			}
		}
	})
}

func TestRolloutPercentageChoosesTheSameAgents(t *testing.T) {
	withFleet(t, "a1 a2 a3", func(t *testing.T, f *fleet) {
		f.define("w", `steps: [{agents: {target: 30%}, job: do, with: x}]`)
		for range 10 {
			succeeds(f.Runs.Wait(t.Context(), f.must(f.Runs.Start(t.Context(), "w", nil, client.RunOptions{}))))(t)
		}

		f.mu.Lock()
		defer f.mu.Unlock()
		if !slices.Equal(slices.Compact(f.record), []string{"x@a1"}) {
			t.Errorf("the runs recorded %v, want only a1", f.record)
		}
	})
}

func TestRolloutSampleSpreadsRunsOverThePool(t *testing.T) {
	withFleet(t, "a1 a2 a3", func(t *testing.T, f *fleet) {
		f.define("w", `steps: [{agents: {target: 1}, job: do, with: x}, {agents: {target: 1}, job: do, with: x}]`)
		const runs = 30
		for range runs {
			succeeds(f.Runs.Wait(t.Context(), f.must(f.Runs.Start(t.Context(), "w", nil, client.RunOptions{}))))(t)
		}

		f.mu.Lock()
		defer f.mu.Unlock()
		counts := map[string]int{}
		for i := range runs {
			first, second := f.record[2*i], f.record[2*i+1]
			if first != second {
				t.Errorf("one run recorded %s and %s, want both steps on one agent", first, second)
			}
			counts[first]++
		}
		if min(counts["x@a1"], counts["x@a2"], counts["x@a3"]) < 4 {
			t.Errorf("runs by agent = %v, want about a third on each", counts)
		}
	})
}

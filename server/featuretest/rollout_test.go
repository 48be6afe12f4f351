package featuretest_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// fleet is a node with agents that record their work. Each job's payload is the name of an action, and
// is recorded as "ACTION@AGENT".
type fleet struct {
	*client.Client

	t      *testing.T
	sim    *simtest.Cluster
	agents map[string]*simtest.Agent
	mu     sync.Mutex
	record []string
	// failing holds the entries that fail.
	failing []string
}

// withFleet runs a parallel test in virtual time. ids lists the agents, separated by spaces.
func withFleet(t *testing.T, ids string, test func(*testing.T, *fleet)) {
	t.Helper()
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		f := &fleet{Client: sim.StartStandalone().Client, t: t, sim: sim, agents: map[string]*simtest.Agent{}}
		for id := range strings.FieldsSeq(ids) {
			f.connect(id)
		}
		test(t, f)
	})
}

// connect starts an agent. Its zone is the first letter of its ID.
func (f *fleet) connect(id string) {
	f.agents[id] = f.sim.StartAgent(agent.Config{ID: id, Labels: map[string]string{"zone": id[:1]}}, func(a *agent.Agent) {
		agent.Handle(a, "do", func(_ context.Context, j *agent.Job[string]) (string, error) {
			entry := j.Args + "@" + id
			f.mu.Lock()
			f.record = append(f.record, entry)
			fails := slices.Contains(f.failing, entry)
			f.mu.Unlock()
			if fails {
				return "", agent.Permanent(errors.New("broken"))
			}
			return entry, nil
		})
	})
}

func (f *fleet) disconnect(id string) {
	_ = f.agents[id].Close()
	f.await("the agent has left", func() bool {
		a, err := f.Agents.Get(f.t.Context(), id)
		return err == nil && a.Status == job.AgentLeft
	})
}

func (f *fleet) setFailing(entries ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failing = entries
}

func (f *fleet) await(what string, done func() bool) {
	f.t.Helper()
	f.sim.Eventually(what, func() error { return errUnless(done(), false) })
}

func (f *fleet) must(r *api.Run, err error) job.ID {
	f.t.Helper()
	mustSucceed(f.t, err)
	return r.ID
}

func (f *fleet) define(name, fields string) {
	f.t.Helper()
	succeeds(f.Workflows.Put(f.t.Context(), name, []byte("workflow: "+name+"\n"+fields), client.Precondition{}))(f.t)
}

func (f *fleet) start(name, fields string) job.ID {
	f.t.Helper()
	f.define(name, fields)
	return f.must(f.Runs.Start(f.t.Context(), name, nil, client.RunOptions{}))
}

// targets describes each target as "AGENT:BATCH:STATE", followed by the state of its rollback if it has one.
func (f *fleet) targets(id job.ID) string {
	f.t.Helper()
	list, err := f.Runs.Targets(f.t.Context(), id, "")
	mustSucceed(f.t, err)
	var words []string
	for _, x := range list.Targets {
		words = append(words, strings.TrimSuffix(fmt.Sprintf("%s:%d:%s:%s", x.Agent, x.Batch, x.State, x.Rollback), ":"))
	}
	return strings.Join(words, " ")
}

// want waits until the run is in the given state, and checks its targets. It also checks and clears the
// record. Each of the groups lists entries that may occur in any order.
func (f *fleet) want(id job.ID, state job.RunState, targets string, groups ...string) (r *api.Run) {
	f.t.Helper()
	f.await("the run is "+state.String(), func() bool {
		var err error
		r, err = f.Runs.Get(f.t.Context(), id)
		return err == nil && (r.State == state || r.State.Ended())
	})
	if got := f.targets(id); r.State != state || got != targets {
		f.t.Fatalf("the run is %s with the error %+v and the targets %q, want %s and %q", r.State, r.Error, got, state, targets)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	rest := f.record
	for _, group := range groups {
		want := strings.Fields(group)
		if len(rest) < len(want) || !slices.Equal(slices.Sorted(slices.Values(rest[:len(want)])), slices.Sorted(slices.Values(want))) {
			f.t.Fatalf("the agents recorded %q, want %q", f.record, groups)
		}
		rest = rest[len(want):]
	}
	if len(rest) > 0 {
		f.t.Fatalf("the agents recorded %q, want %q", f.record, groups)
	}
	f.record = nil
	return r
}

func TestRolloutRollsBackBatchesNewestFirst(t *testing.T) {
	withFleet(t, "a1 a2 a3 b1 b2 b3 lb", func(t *testing.T, f *fleet) {
		f.setFailing("verify@a2", "undo@a1")
		id := f.start("w", `
on_failure: compensate
steps:
  - agents:
      match: zone!=l
      batch: [1, 2]
      spread: zone
      between: [{job: do, requires: id=lb, with: "gate${{ batch.number }}${{ batch.agents[0] }}"}]
    steps:
      - {job: do, pin: false, requires: id=lb, with: "drain-${{ agent.id }}"}
      - {job: do, with: "install-${{ agent.labels.zone }}", compensate: {job: do, with: undo}}
      - {job: do, with: verify}`)
		r := f.want(id, job.RunFailed, "a1:1:succeeded:failed b1:2:succeeded:restored a2:2:failed:restored b2:0:skipped a3:0:skipped b3:0:skipped",
			"drain-a1@lb", "install-a@a1", "verify@a1", "gate1a1@lb",
			"drain-b1@lb drain-a2@lb install-b@b1 install-a@a2 verify@b1 verify@a2", "undo@b1 undo@a2", "undo@a1")
		if !strings.Contains(r.Error.Message, "could not restore a1") || !slices.Contains(r.Tags, api.RolloutTag) {
			t.Errorf("got the error %+v and the tags %q, want the name of the agent and the rollout tag", r.Error, r.Tags)
		}
		f.setFailing()
		r = f.want(f.must(f.Runs.Retry(t.Context(), id, api.RetryRunRequest{})), job.RunFailed,
			"a1:1:succeeded:restored b1:2:succeeded:restored a2:2:failed:restored b2:0:skipped a3:0:skipped b3:0:skipped", "undo@a1")
		if r.Error.Agent != "a2" {
			t.Errorf("got the error %+v, want the original failure of a2", r.Error)
		}
	})
}

func TestRolloutRetryAndRequestedRollback(t *testing.T) {
	withFleet(t, "a1 a2 a3", func(t *testing.T, f *fleet) {
		f.setFailing("install@a1")
		id := f.start("w", `
steps:
  - {agents: {batch: 1, tolerate: 1}, job: do, with: install, compensate: {job: do, with: undo, always: true}}
  - {job: do, requires: id=a3, with: announce}`)
		f.want(id, job.RunCompleted, "a1:1:failed a2:2:succeeded a3:3:succeeded", "install@a1", "install@a2", "install@a3", "announce@a3")
		f.setFailing()
		f.want(f.must(f.Runs.Retry(t.Context(), id, api.RetryRunRequest{})), job.RunCompleted, "a1:4:succeeded a2:2:succeeded a3:3:succeeded", "install@a1")
		if _, err := f.Runs.Retry(t.Context(), id, api.RetryRunRequest{}); err == nil {
			t.Error("a rollout without failed targets was retried")
		}
		f.want(f.must(f.Runs.RollBack(t.Context(), id, "")), job.RunCancelled,
			"a1:4:succeeded:restored a2:2:succeeded:restored a3:3:succeeded:restored", "undo@a1", "undo@a3", "undo@a2")
		if _, err := f.Runs.RollBack(t.Context(), id, ""); err == nil {
			t.Error("a run was rolled back twice")
		}
	})
}

func TestRolloutPausesOverBudget(t *testing.T) {
	withFleet(t, "a1 a2 a3 a4", func(t *testing.T, f *fleet) {
		f.setFailing("install@a1", "install@a3")
		f.define("child", "on_failure: stop\n"+`steps: [{job: do, with: install}, {job: do, with: "start-${{ agent.id }}", compensate: {job: do, with: stop}}]`)
		id := f.start("w", `steps: [{agents: {batch: 1, on_budget_exceeded: pause}, workflow: child}]`)
		f.want(id, job.RunPaused, "a1:1:failed a2:2:pending a3:3:pending a4:4:pending", "install@a1")
		f.want(f.must(f.Runs.Resume(t.Context(), id)), job.RunPaused, "a1:1:failed a2:2:succeeded a3:3:failed a4:4:pending", "install@a2", "start-a2@a2", "install@a3")
		f.want(f.must(f.Runs.RollBack(t.Context(), id, "")), job.RunCancelled, "a1:1:failed a2:2:succeeded:restored a3:3:failed a4:0:skipped", "stop@a2")
	})
}

func TestRolloutWithOfflineAgents(t *testing.T) {
	withFleet(t, "a1 a2 a3", func(t *testing.T, f *fleet) {
		f.disconnect("a2")
		r := f.want(f.start("fail", `steps: [{agents: {}, job: do, with: x}]`), job.RunFailed, "a2:0:unreachable a1:0:skipped a3:0:skipped")
		if !strings.Contains(r.Error.Message, "a2") {
			t.Errorf("the error %q does not name the offline agent", r.Error.Message)
		}
		r = f.want(f.start("skip", `steps: [{agents: {offline: skip}, job: do, with: x}]`), job.RunCompleted, "a2:0:skipped a1:1:succeeded a3:1:succeeded", "x@a1 x@a3")
		if got := string(r.Output); !strings.Contains(got, `"a2":{"state":"skipped"`) || !strings.Contains(got, `"a3":{"state":"succeeded","output":"x@a3"`) {
			t.Errorf("the output %s does not list the results by agent", got)
		}
		id := f.start("wait", `steps: [{agents: {offline: wait, batch: 1}, job: do, with: x}]`)
		f.await("the connected agents have finished", func() bool { return f.targets(id) == "a2:0:waiting a1:1:succeeded a3:2:succeeded" })
		f.connect("a2")
		f.want(id, job.RunCompleted, "a2:3:succeeded a1:1:succeeded a3:2:succeeded", "x@a1", "x@a3", "x@a2")
	})
}

func TestRolloutCountsAgentThatDisappearsAsFailure(t *testing.T) {
	withFleet(t, "a1 a2", func(t *testing.T, f *fleet) {
		id := f.start("w", `
steps:
  - agents: {batch: 1, offline: skip, unreachable_after: 1ms}
    steps: [{job: do, with: install}, {wait: {signal: go}}, {job: do, with: verify}]`)
		f.await("the first agent has installed", func() bool {
			r, err := f.Runs.Get(t.Context(), id)
			return err == nil && len(r.Waiting) > 0
		})
		f.disconnect("a1")
		f.want(f.must(f.Runs.Signal(t.Context(), id, "go", nil)), job.RunFailed, "a1:1:unknown a2:0:skipped", "install@a1")
	})
}

func TestRolloutsWithTheSameLockExcludeEachOther(t *testing.T) {
	withFleet(t, "a1", func(t *testing.T, f *fleet) {
		first := f.start("first", `steps: [{agents: {lock: deploy}, steps: [{job: do, with: stop}, {wait: {signal: go}}, {job: do, with: start}]}]`)
		f.await("the first rollout has the lock", func() bool {
			r, err := f.Runs.Get(t.Context(), first)
			return err == nil && len(r.Waiting) > 0
		})
		second := f.start("second", `steps: [{agents: {lock: deploy}, steps: [{job: do, with: reboot}]}]`)
		f.want(f.start("other", `steps: [{agents: {lock: other}, steps: [{job: do, with: read}]}]`), job.RunCompleted, "a1:1:succeeded", "stop@a1", "read@a1")
		f.await("the second rollout explains its wait", func() bool {
			list, err := f.Runs.Targets(t.Context(), second, "")
			if err != nil || len(list.Targets) == 0 {
				return false
			}
			explanation, err := f.Runs.Explain(t.Context(), list.Targets[0].Run)
			return err == nil && strings.Contains(fmt.Sprint(explanation), "release the lock deploy/a1")
		})
		f.must(f.Runs.Signal(t.Context(), first, "go", nil))
		f.want(second, job.RunCompleted, "a1:1:succeeded", "start@a1", "reboot@a1")
	})
}

func TestRolloutRetryDoesNotBypassTheGate(t *testing.T) {
	withFleet(t, "a1 a2 a3 a4", func(t *testing.T, f *fleet) {
		f.setFailing("x@a2", "gate@a4")
		id := f.start("w", `steps: [{agents: {batch: 2, between: [{job: do, requires: id=a4, with: gate}]}, job: do, with: x}]`)
		f.want(id, job.RunFailed, "a1:1:succeeded a2:1:failed a3:0:skipped a4:0:skipped", "x@a1 x@a2")
		f.setFailing("gate@a4")
		f.want(f.must(f.Runs.Retry(t.Context(), id, api.RetryRunRequest{})), job.RunFailed, "a1:1:succeeded a2:2:succeeded a3:0:skipped a4:0:skipped", "x@a2", "gate@a4")
		f.setFailing()
		f.want(f.must(f.Runs.Retry(t.Context(), id, api.RetryRunRequest{})), job.RunCompleted, "a1:1:succeeded a2:2:succeeded a3:3:succeeded a4:3:succeeded", "gate@a4", "x@a3 x@a4")
	})
}

func TestRolloutLocksCannotBeNested(t *testing.T) {
	withFleet(t, "a1 a2", func(t *testing.T, f *fleet) {
		id := f.start("w", `steps: [{agents: {lock: outer}, steps: [{pin: false, steps: [{agents: {lock: inner}, steps: [{job: do, with: x}]}]}]}]`)
		if r := f.want(id, job.RunFailed, "a1:1:failed a2:1:failed"); !strings.Contains(r.Error.Message, "locks cannot be nested") {
			t.Errorf("got the error %+v, want one about nested locks", r.Error)
		}
	})
}

func TestRolloutPercentages(t *testing.T) {
	withFleet(t, "a1 a2 a3 a4 b1 b2 b3 b4", func(t *testing.T, f *fleet) {
		f.disconnect("a1")
		f.setFailing("x@a3")
		// Both budgets are rounded down to 1. Half of the 7 connected agents is rounded up to 4.
		id := f.start("budgets", `steps: [{agents: {batch: [1, 50%], tolerate: 20%, tolerate_unreachable: 20%}, job: do, with: x}]`)
		f.want(id, job.RunCompleted, "a1:0:unreachable a2:1:succeeded a3:2:failed a4:2:succeeded b1:2:succeeded b2:2:succeeded b3:3:succeeded b4:3:succeeded",
			"x@a2", "x@a3 x@a4 x@b1 x@b2", "x@b3 x@b4")
		id = f.start("canary", `steps: [{agents: {target: 20%, spread: zone}, job: do, with: y}]`)
		succeeds(f.Runs.Wait(t.Context(), id))(t)
		if got := f.targets(id); !regexp.MustCompile(`^a[2-4]:1:succeeded b\d:1:succeeded$`).MatchString(got) {
			t.Errorf("got the targets %q, want one connected agent from each zone", got)
		}
	})
}

func TestHandlerErrorCannotMakeATargetSkipped(t *testing.T) {
	withFleet(t, "", func(t *testing.T, f *fleet) {
		f.sim.StartAgent(agent.Config{ID: "a1"}, func(a *agent.Agent) {
			agent.Handle(a, "do", func(context.Context, *agent.Job[string]) (string, error) {
				return "", agent.Permanent(&agent.Error{Kind: "agent_unreachable", Message: "cannot reach the metrics agent"})
			})
		})
		f.want(f.start("w", `steps: [{agents: {offline: skip}, job: do, with: x}]`), job.RunFailed, "a1:1:unknown")
	})
}

// A device can stay offline for longer than the agent_retention period.
func TestRolloutWaitsForAgentThatIsNoLongerRegistered(t *testing.T) {
	withFleet(t, "a1 a2", func(t *testing.T, f *fleet) {
		f.disconnect("a2")
		id := f.start("w", `steps: [{agents: {offline: wait}, job: do, with: x}]`)
		f.await("the connected agent has finished", func() bool { return f.targets(id) == "a2:0:waiting a1:1:succeeded" })
		mustSucceed(t, f.Agents.Delete(t.Context(), "a2"))
		f.connect("a2")
		f.want(id, job.RunCompleted, "a2:2:succeeded a1:1:succeeded", "x@a1", "x@a2")
	})
}

func TestRolloutReportsUnregisteredAgent(t *testing.T) {
	withFleet(t, "a1", func(t *testing.T, f *fleet) {
		const step = "steps: [{id: s, job: do, with: x, agents: {match: 'id=a1|b1', offline: %s}}]"
		f.want(f.start("skip", fmt.Sprintf(step, "skip")), job.RunCompleted, "b1:0:skipped a1:1:succeeded", "x@a1")
		id := f.start("wait", fmt.Sprintf(step, "wait"))
		f.await("b1 is waiting", func() bool {
			list, err := f.Runs.Targets(t.Context(), id, "")
			return err == nil && len(list.Targets) == 2 && list.Targets[1].State == api.TargetSucceeded
		})
		f.connect("b1")
		f.want(id, job.RunCompleted, "b1:2:succeeded a1:1:succeeded", "x@a1", "x@b1")
	})
}

func TestRolloutFailsIfGaugesAreUnknown(t *testing.T) {
	withFleet(t, "a1 b1", func(t *testing.T, f *fleet) {
		f.disconnect("b1")
		f.await("a1 has sent a heartbeat", func() bool {
			_, err := f.Agents.Matching("id=a1,!gauges.x").Uncordon(t.Context())
			return err == nil
		})
		id := f.start("both", "steps: [{id: s, job: do, with: x, agents: '!gauges.x'}]")
		var r *api.Run
		f.await("the run has ended", func() bool {
			var err error
			r, err = f.Runs.Get(t.Context(), id)
			return err == nil && r.State.Ended()
		})
		if r.Error == nil || r.Error.Kind != "selector_undecided" || !strings.Contains(r.Error.Message, "b1") {
			t.Fatalf("got the error %+v, want selector_undecided for b1", r.Error)
		}
		f.want(f.start("one", "steps: [{id: s, job: do, with: x, agents: 'zone=a,!gauges.x'}]"), job.RunCompleted, "a1:1:succeeded", "x@a1")
	})
}

func TestRolloutReportsUnregisteredIDInRequires(t *testing.T) {
	withFleet(t, "a1", func(t *testing.T, f *fleet) {
		r := f.want(f.start("undecided", "steps: [{job: do, with: x, agents: zone=a, requires: 'id=a1|typo'}]"), job.RunFailed, "")
		if r.Error.Kind != "selector_undecided" || !strings.Contains(r.Error.Message, "typo") {
			t.Errorf("got the error %+v, want selector_undecided for typo", r.Error)
		}
		f.want(f.start("offline", "steps: [{job: do, with: x, agents: {}, requires: 'id=a1|typo'}]"), job.RunFailed, "typo:0:unreachable a1:0:skipped")
		f.want(f.start("excluded", "steps: [{job: do, with: x, agents: id=a1, requires: 'id=a1|typo'}]"), job.RunCompleted, "a1:1:succeeded", "x@a1")
	})
}

func TestFailedRetryOfCompletedRolloutRollsNothingBack(t *testing.T) {
	withFleet(t, "a1 a2", func(t *testing.T, f *fleet) {
		f.disconnect("a2")
		f.setFailing("x@a2")
		id := f.start("w", `
on_failure: compensate
steps: [{agents: {offline: skip}, job: do, with: x, compensate: {job: do, with: undo}}]`)
		f.want(id, job.RunCompleted, "a2:0:skipped a1:1:succeeded", "x@a1")
		f.connect("a2")
		f.want(f.must(f.Runs.Retry(t.Context(), id, api.RetryRunRequest{})), job.RunFailed, "a2:2:failed a1:1:succeeded", "x@a2")
		f.want(f.must(f.Runs.RollBack(t.Context(), id, "")), job.RunFailed, "a2:2:failed a1:1:succeeded:restored", "undo@a1")
	})
}

func TestRetryKeepsTheFailureOfAnOfflineTarget(t *testing.T) {
	for _, offline := range []string{"fail", "skip", "wait"} {
		t.Run(offline, func(t *testing.T) {
			withFleet(t, "a1 a2", func(t *testing.T, f *fleet) {
				f.setFailing("x@a1")
				id := f.start("w", `steps: [{agents: {batch: 1, offline: `+offline+`}, job: do, with: x}]`)
				f.want(id, job.RunFailed, "a1:1:failed a2:0:skipped", "x@a1")
				f.disconnect("a1")
				f.must(f.Runs.Retry(t.Context(), id, api.RetryRunRequest{}))
				if offline == "wait" {
					f.await("the connected agent has finished", func() bool { return f.targets(id) == "a1:1:waiting a2:2:succeeded" })
					f.want(f.must(f.Runs.Cancel(t.Context(), id, "")), job.RunCancelled, "a1:1:failed a2:2:succeeded", "x@a2")
					return
				}
				if r := f.want(id, job.RunFailed, "a1:1:failed a2:0:skipped"); r.Error.Message != "agent a1: broken" {
					t.Errorf("got the error %+v, want the original failure", r.Error)
				}
				mustSucceed(t, f.Agents.Delete(t.Context(), "a1"))
				f.want(f.must(f.Runs.Retry(t.Context(), id, api.RetryRunRequest{})), job.RunCompleted, "a1:1:failed a2:2:succeeded", "x@a2")
			})
		})
	}
}

func TestCordonedAgentCountsAsOffline(t *testing.T) {
	withFleet(t, "a1 a2", func(t *testing.T, f *fleet) {
		succeeds(f.Agents.Cordon(t.Context(), "a2", api.CordonRequest{}))(t)
		id := f.start("wait", `steps: [{agents: {offline: wait}, job: do, with: y}]`)
		f.await("the other agent has finished", func() bool { return f.targets(id) == "a2:0:waiting a1:1:succeeded" })
		succeeds(f.Agents.Uncordon(t.Context(), "a2"))(t)
		f.want(id, job.RunCompleted, "a2:2:succeeded a1:1:succeeded", "y@a1", "y@a2")
	})
}

func TestRollbackSkipsTargetWhoseJobNeverStarted(t *testing.T) {
	withFleet(t, "a1", func(t *testing.T, f *fleet) {
		const work = `job: do, queue: unserved, with: x, compensate: {job: do, queue: default, with: undo, always: true}`
		for name, step := range map[string]string{"job": work, "group": "steps: [{" + work + "}]"} {
			id := f.start(name, "on_failure: compensate\nsteps: [{agents: {}, "+step+"}]")
			f.await("the job exists", func() bool {
				// A stale list could still show the previous run's job as pending.
				return count(f.Jobs.List(t.Context(), client.ListOptions{Filter: client.Filter{States: []job.State{job.Pending}}})) > 0
			})
			f.want(f.must(f.Runs.Cancel(t.Context(), id, "")), job.RunCancelled, "a1:1:failed")
		}
	})
}

func TestNestedRolloutMustBeUnpinned(t *testing.T) {
	withFleet(t, "a1 a2", func(t *testing.T, f *fleet) {
		f.define("fleet", `steps: [{agents: {}, job: do, with: x}]`)
		for name, work := range map[string]string{"child": "workflow: fleet", "inline": "steps: [{agents: {}, job: do, with: x}]"} {
			if r := f.want(f.start(name, "steps: [{agents: id=a1, "+work+"}]"), job.RunFailed, "a1:1:failed"); r.Error.Kind != "nested_rollout" {
				t.Errorf("%s: got the error %+v, want nested_rollout", name, r.Error)
			}
		}
		if _, err := f.Rollouts.Plan(t.Context(), api.RolloutRequest{Match: "id=a1", Workflow: "fleet"}); err == nil || !strings.Contains(err.Error(), "already a rollout") {
			t.Errorf("got the error %v, want the workflow to be rejected", err)
		}
		f.want(f.start("unpinned", `steps: [{agents: id=a1, steps: [{pin: false, steps: [{agents: id=a2, job: do, with: y}]}, {pin: false, workflow: fleet}]}]`),
			job.RunCompleted, "a1:1:succeeded", "y@a2", "x@a1 x@a2")
	})
}

func TestPlanOfAWorkflowListsBatches(t *testing.T) {
	withFleet(t, "a1 a2 a3", func(t *testing.T, f *fleet) {
		f.define("w", `
input: {zone: {type: string}}
steps:
  - {id: known, agents: {match: "zone=${{ input.zone }}", batch: [1, 2]}, job: do}
  - {agents: "id=${{ steps.known.items.total }}", job: do}`)
		steps, err := f.Runs.Plan(t.Context(), "w", map[string]string{"zone": "a"}, 0)
		want := []api.RolloutTarget{{Agent: "a1", State: "pending", Batch: 1}, {Agent: "a2", State: "pending", Batch: 2}, {Agent: "a3", State: "pending", Batch: 2}}
		if err != nil || !slices.Equal(steps[0].Targets, want) || steps[1].Targets != nil {
			t.Errorf("got the plan %+v and the error %v, want targets only for the first step", steps, err)
		}
		if steps, err = f.Runs.Plan(t.Context(), "w", map[string]string{"zone": "b"}, 0); err != nil || steps[0].Action != "fail" {
			t.Errorf("got the plan %+v and the error %v, want a failure because no agent matches", steps, err)
		}
	})
}

func TestCompletedRolloutIsNotRetriedOutOfOrder(t *testing.T) {
	withFleet(t, "a1 a2", func(t *testing.T, f *fleet) {
		f.setFailing("stop@a2")
		f.define("child", "steps: [{agents: {}, job: do, with: start}]")
		for name, later := range map[string]string{
			"rollout":      "agents: {}, job: do, with: start",
			"compensation": "job: do, with: start, compensate: {job: do}",
			"parent":       "workflow: child",
			"loop":         "foreach: [1], steps: [{agents: {}, job: do, with: start}]",
		} {
			id := f.start(name, `steps: [{agents: {tolerate: 1}, job: do, with: stop}, {id: start, `+later+`}]`)
			succeeds(f.Runs.Wait(t.Context(), id))(t)
			if _, err := f.Runs.Retry(t.Context(), id, api.RetryRunRequest{}); err == nil || !strings.Contains(err.Error(), "the later step start") {
				t.Errorf("%s: got the error %v, want the retry to be rejected", name, err)
			}
		}
	})
}

// startAndLoseCanary starts a rollout with the given options, and disconnects its first target, a1, before
// that target does any work.
func (f *fleet) startAndLoseCanary(options string) job.ID {
	id := f.start("w", `
steps:
  - agents: {unreachable_after: 1ms, `+options+`}
    steps: [{wait: {signal: go}, if: "${{ agent.id == 'a1' }}"}, {job: do, with: x}]`)
	f.await("the canary has been chosen", func() bool {
		r, err := f.Runs.Get(f.t.Context(), id)
		return err == nil && len(r.Waiting) > 0
	})
	f.disconnect("a1")
	return f.must(f.Runs.Signal(f.t.Context(), id, "go", nil))
}

func TestOfflineCanaryIsReplaced(t *testing.T) {
	withFleet(t, "a1 a2 a3", func(t *testing.T, f *fleet) {
		id := f.startAndLoseCanary(`offline: skip, batch: [1, 100%], between: [{job: do, requires: "id=${{ batch.agents[0] }}", with: gate}]`)
		f.want(id, job.RunCompleted, "a1:0:skipped a2:1:succeeded a3:2:succeeded", "x@a2", "gate@a2", "x@a3")
	})
}

func TestSampleFailsIfItRunsNowhere(t *testing.T) {
	withFleet(t, "a1 a2", func(t *testing.T, f *fleet) {
		f.disconnect("a2") // so that the sample is a1
		id := f.startAndLoseCanary("offline: skip, target: 1")
		f.want(id, job.RunFailed, "a1:0:skipped")
		f.connect("a2")
		// The retry selects another agent. Removing that agent after it has failed must not pass the step either.
		f.setFailing("x@a2")
		f.want(f.must(f.Runs.Retry(t.Context(), id, api.RetryRunRequest{})), job.RunFailed, "a2:1:failed", "x@a2")
		f.disconnect("a2")
		mustSucceed(t, f.Agents.Delete(t.Context(), "a2"))
		f.want(f.must(f.Runs.Retry(t.Context(), id, api.RetryRunRequest{})), job.RunFailed, "a2:1:failed")
	})
}

func TestBatchGrowsOnlyAfterASuccess(t *testing.T) {
	withFleet(t, "a1 a2 a3 a4", func(t *testing.T, f *fleet) {
		f.setFailing("x@a1")
		id := f.start("w", `steps: [{agents: {batch: [1, 100%], tolerate: 1}, job: do, with: x}]`)
		f.want(id, job.RunCompleted, "a1:1:failed a2:2:succeeded a3:3:succeeded a4:3:succeeded", "x@a1", "x@a2", "x@a3 x@a4")
	})
}

func TestCanaryGateRunsAfterTheFirstSuccess(t *testing.T) {
	const gate = `batch: 1, between: [{if: "${{ batch.canary }}", job: do, requires: "id=${{ batch.agents[0] }}", with: soak}]`
	t.Run("the canary failed", func(t *testing.T) {
		withFleet(t, "a1 a2 a3", func(t *testing.T, f *fleet) {
			f.setFailing("x@a1")
			id := f.start("w", `steps: [{agents: {`+gate+`}, job: do, with: x}]`)
			f.want(id, job.RunFailed, "a1:1:failed a2:0:skipped a3:0:skipped", "x@a1")
			f.setFailing()
			f.want(f.must(f.Runs.Retry(t.Context(), id, api.RetryRunRequest{})), job.RunCompleted,
				"a1:2:succeeded a2:3:succeeded a3:4:succeeded", "x@a1", "soak@a1", "x@a2", "x@a3")
		})
	})
	t.Run("the canary was unreachable", func(t *testing.T) {
		withFleet(t, "a1 a2", func(t *testing.T, f *fleet) {
			id := f.startAndLoseCanary("offline: fail, " + gate)
			f.want(id, job.RunFailed, "a1:0:unreachable a2:0:skipped")
			f.connect("a1")
			f.want(f.must(f.Runs.Retry(t.Context(), id, api.RetryRunRequest{})), job.RunCompleted, "a1:2:succeeded a2:3:succeeded", "x@a1", "soak@a1", "x@a2")
		})
	})
}

func TestGateAfterARetryChecksEarlierSuccesses(t *testing.T) {
	withFleet(t, "a1 a2 a3 a4", func(t *testing.T, f *fleet) {
		f.setFailing("x@a2", "x@a4")
		id := f.start("w", `steps: [{agents: {batch: [1, 3], between: [{job: do, requires: id=a1, with: "${{ batch.agents.join('+') }}"}]}, job: do, with: x}]`)
		f.want(id, job.RunFailed, "a1:1:succeeded a2:2:failed a3:2:succeeded a4:2:failed", "x@a1", "a1@a1", "x@a2 x@a3 x@a4")
		f.setFailing()
		f.want(f.must(f.Runs.Retry(t.Context(), id, api.RetryRunRequest{})), job.RunCompleted, "a1:1:succeeded a2:3:succeeded a3:2:succeeded a4:4:succeeded",
			"x@a2", "a2+a3@a1", "x@a4")
	})
}

package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// startFleet connects count agents to the nodes, and waits until all are registered. For each job of the
// type "do", an agent calls do with its ID and the job's payload.
func (t *testCluster) startFleet(count int, do func(ctx context.Context, agentID, action string) error) {
	t.t.Helper()
	var running sync.WaitGroup
	ctx, stop := context.WithCancel(context.Background())
	t.t.Cleanup(func() { stop(); running.Wait() })
	for i := range count {
		cfg := agent.Config{ID: fmt.Sprintf("a%05d", i), Slots: 1, Log: slog.New(slog.DiscardHandler)}
		for j := range t.nodes {
			cfg.Addrs = append(cfg.Addrs, "http://"+t.nodes[(i+j)%len(t.nodes)].httpAddr)
		}
		a, err := agent.New(cfg)
		if err != nil {
			t.t.Fatal(err)
		}
		agent.Handle(a, "do", func(ctx context.Context, j *agent.Job[string]) (bool, error) { return true, do(ctx, cfg.ID, j.Args) })
		running.Go(func() { _ = a.Run(ctx) })
	}
	t.eventually("all agents are registered", func() (bool, string) {
		agents, err := t.nodes[0].client.Agents(timeoutContext(t.t))
		return len(agents) == count, fmt.Sprintf("%d agents, %v", len(agents), err)
	})
}

// startWorkflow defines a workflow from the given YAML fields and starts a run of it.
func (n *testNode) startWorkflow(fields string) job.ID {
	t := n.testCluster.t
	t.Helper()
	if _, err := n.client.PutWorkflow(timeoutContext(t), "w", []byte("workflow: w\n"+fields), client.Precondition{}); err != nil {
		t.Fatal(err)
	}
	r, err := n.client.StartRun(timeoutContext(t), "w", nil, client.RunOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return r.ID
}

// A release that fails on every agent must stop after the batch that exceeds its budget, and roll back.
// The leader is killed so often that no single leader sees enough failures to exceed the budget.
func TestBadReleaseStopsAtItsBudgetAcrossFailovers(t *testing.T) {
	t.Parallel()
	agents, batch, budget := testenv.NormalOrLong(20, 500), testenv.NormalOrLong(3, 10), testenv.NormalOrLong(4, 35)
	jobsPerLeader := testenv.NormalOrLong(5, 13)
	c := newTestCluster(t)
	nodes := c.addNodes(3)
	env := []string{joinEnvFor(nodes...), bootstrapExpectEnvFor(len(nodes)), leaseEnv + "=1m"}
	for _, n := range nodes {
		n.spawn(env...)
	}
	waitForNodesReady(t, nodes...)

	// Each job reports to the loop below, and therefore waits while the loop replaces the leader.
	type report struct{ agentID, action string }
	reports := make(chan report)
	c.startFleet(agents, func(ctx context.Context, agentID, action string) error {
		select {
		case reports <- report{agentID, action}:
		case <-ctx.Done():
			return ctx.Err()
		}
		if action == "verify" {
			return agent.Permanent(errors.New("the new release does not start"))
		}
		return nil
	})
	id := nodes[0].startWorkflow(fmt.Sprintf(`
on_failure: compensate
steps:
  - agents: {batch: %d, tolerate: %d}
    steps: [{job: do, with: install, compensate: {job: do, with: restore}}, {job: do, with: verify}]`, batch, budget))

	lastAction, jobs := map[string]string{}, 0
	for ended := false; !ended; {
		var r report
		c.eventually("a job starts or the rollout ends", func() (bool, string) {
			select {
			case r = <-reports:
				return true, ""
			default:
				run, err := nodes[0].client.GetRun(timeoutContext(t), id)
				ended = err == nil && run.State == job.RunFailed
				return ended, fmt.Sprintf("%+v, %v", run, err)
			}
		})
		if ended {
			break
		}
		if lastAction[r.agentID] = r.action; len(lastAction) > budget+batch {
			t.Fatalf("the release reached %d agents, although the budget is %d and a batch has %d", len(lastAction), budget, batch)
		}
		if jobs++; jobs%jobsPerLeader == 0 {
			leader := c.waitForLeader(nodes...)
			leader.Kill()
			leader.spawn(env...)
			waitForNodesReady(t, leader)
		}
	}
	if len(lastAction) <= budget {
		t.Errorf("the rollout stopped after %d failures, although it tolerates %d", len(lastAction), budget)
	}
	list, err := nodes[0].client.RunTargets(timeoutContext(t), id, "")
	if err != nil || len(list.Targets) != agents {
		t.Fatalf("got the targets %+v and the error %v, want %d targets", list, err, agents)
	}
	for _, target := range list.Targets {
		switch action := lastAction[target.Agent]; {
		case action == "restore" && target.State == api.TargetFailed && target.Rollback == api.RollbackRestored:
		case action == "" && target.State == api.TargetSkipped:
		default:
			t.Errorf("the last action on %s was %q, but the rollout reports %+v", target.Agent, action, target)
		}
	}
	t.Logf("the release reached %d of %d agents, and the leader was killed %d times", len(lastAction), agents, jobs/jobsPerLeader)
}

package demo

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

const (
	// shortLease is the lease while an agent is killed. The agent's jobs are retried only after its
	// lease expires, so the default would keep the user waiting.
	shortLease = 2 * time.Second

	firstJobID      = job.ID(1)
	submitBatchSize = 500
)

// runScenario runs the stages in order. The agent crashes before the leader does, because a new
// leader would assume that the agent still holds the default lease, and would wait that long.
func (d *demo) runScenario(ctx context.Context) error {
	stages := []func(context.Context) error{d.startAgents, d.crashAgent, d.crashLeader, d.verifyResults, d.verifyReplicas}
	for _, stage := range stages {
		if err := stage(ctx); err != nil {
			return err
		}
	}
	return nil
}

// startAgents waits for the cluster to form, and starts one agent for each node.
func (d *demo) startAgents(ctx context.Context) error {
	leader, err := d.waitForLeader(ctx, NodeCount)
	if err != nil {
		return err
	}
	d.step("cluster", "%d nodes found each other by gossip and elected %s", NodeCount, leader.name)

	shorten := client.SettingsChange{Values: map[string]string{"lease": shortLease.String()}}
	if _, err := d.client.Settings.Patch(ctx, shorten); err != nil {
		return err
	}

	for i, node := range d.nodes {
		agent := &process{name: "agent-" + strconv.Itoa(i+1), args: []string{"--addr", node.url}, url: node.url}
		d.agents = append(d.agents, agent)
		if err := d.start(agent); err != nil {
			return err
		}
	}
	for _, agent := range d.agents {
		if _, err := d.waitForAgent(ctx, agent); err != nil {
			return err
		}
	}
	d.step("agents", "%d agents (workers) connected by WebSocket, one to each node", NodeCount)
	return nil
}

// crashAgent submits the first third of the jobs, and kills the agent that runs the first job. That job
// blocks until a marker file exists, so it cannot finish before the kill. Once another agent has finished
// the job, crashAgent restores the default lease and restarts the killed agent.
func (d *demo) crashAgent(ctx context.Context) error {
	files := d.inputFiles[:d.thirds(1)]
	killedMarker := filepath.Join(d.tempDir, "agent-killed")
	if err := d.submitHashJobs(ctx, files[:1], killedMarker); err != nil {
		return err
	}
	running, err := d.waitForFirstJob(ctx, func(state job.State) bool { return state == job.Running })
	if err != nil {
		return err
	}
	if err := d.submitHashJobs(ctx, files[1:], ""); err != nil {
		return err
	}

	victimIndex := slices.IndexFunc(d.agents, func(agent *process) bool { return agent.name == running.Agent })
	victim := d.agents[victimIndex]
	d.step("kill -9", "%s, while it runs job %d", victim.name, running.ID)
	victim.kill()
	if err := os.WriteFile(killedMarker, nil, 0o600); err != nil {
		return err
	}

	retried, err := d.waitForFirstJob(ctx, job.State.Terminal)
	if err != nil {
		return err
	}
	d.step("retry", "%s's lease expired, and %s finished job %d", victim.name, retried.Agent, retried.ID)

	if _, err := d.client.Settings.Patch(ctx, client.SettingsChange{Reset: []string{"lease"}}); err != nil {
		return err
	}
	if err := d.start(victim); err != nil {
		return err
	}
	_, err = d.waitForAgent(ctx, victim)
	return err
}

// crashLeader submits the second third of the jobs, kills the leader and submits the rest. It then
// restarts the node, and waits for all jobs to finish.
func (d *demo) crashLeader(ctx context.Context) error {
	submitted, remaining := d.thirds(2), d.inputFiles[d.thirds(2):]
	if err := d.submitHashJobs(ctx, d.inputFiles[d.thirds(1):submitted], ""); err != nil {
		return err
	}
	victim, err := d.waitForLeader(ctx, NodeCount)
	if err != nil {
		return err
	}
	finished, err := d.countFinishedJobs(ctx)
	if err != nil {
		return err
	}

	d.step("kill -9", "%s, the leader, with %s unfinished", victim.name, textutil.FormatCount(submitted-finished, "job"))
	killedAt := time.Now()
	victim.kill()

	if err := d.submitHashJobs(ctx, remaining, ""); err != nil {
		return err
	}
	leader, err := d.waitForLeader(ctx, NodeCount-1)
	if err != nil {
		return err
	}
	downtime := output.FormatElapsed(time.Since(killedAt))
	d.step("failover", "%s took over in %s, and accepted %s", leader.name, downtime, textutil.FormatCount(len(remaining), "more job"))

	stranded := d.agents[slices.Index(d.nodes, victim)] // startAgents gave each agent the node with the same index
	newNode, err := d.waitForAgent(ctx, stranded)
	if err != nil {
		return err
	}
	d.step("agents", "%s was given only %s's address, but found %s", stranded.name, victim.name, newNode.name)

	if err := d.start(victim); err != nil {
		return err
	}
	if _, err := d.waitForLeader(ctx, NodeCount); err != nil {
		return err
	}
	d.step("restart", "%s rejoined the cluster", victim.name)
	return d.waitForAllJobs(ctx)
}

// thirds returns the number of files in the first n thirds. It rounds up, so the first third is never empty.
func (d *demo) thirds(n int) int { return (n*len(d.inputFiles) + 2) / 3 }

// submitHashJobs submits one job per file. See [hashArgs.WaitFor] for the last argument.
func (d *demo) submitHashJobs(ctx context.Context, files []inputFile, waitFor string) error {
	for chunk := range slices.Chunk(files, submitBatchSize) {
		batch := make([]api.Submission, len(chunk))
		for i, file := range chunk {
			batch[i] = api.Submission{
				Type:     hashJobType,
				Payload:  hashArgs{Path: file.path, WaitFor: waitFor},
				Tags:     []string{"demo"},
				Metadata: map[string]string{"file": textutil.ValidUTF8Prefix(file.relPath, job.MaxLabelValueBytes)},
			}
		}

		res, err := d.client.SubmitBatch(ctx, batch, client.BatchOptions{Atomic: true})
		if err != nil {
			return err
		}
		if res.Rejected > 0 {
			return fmt.Errorf("the cluster rejected %d jobs", res.Rejected)
		}
	}
	return nil
}

func (d *demo) waitForFirstJob(ctx context.Context, isWanted func(job.State) bool) (first *job.Job, err error) {
	err = waitFor(ctx, "the first job", func(ctx context.Context) (bool, error) {
		first, err = d.client.Jobs.Get(ctx, firstJobID)
		return err == nil && isWanted(first.State), err
	})
	return first, err
}

// waitForAllJobs waits until every job has finished. Each waitFor call waits only for the count to grow,
// so the timeout applies to a stall and not to the total time.
func (d *demo) waitForAllJobs(ctx context.Context) error {
	for finished := 0; finished < len(d.inputFiles); {
		before := finished
		err := waitFor(ctx, "the jobs", func(ctx context.Context) (_ bool, err error) {
			finished, err = d.countFinishedJobs(ctx)
			return finished > before, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *demo) countFinishedJobs(ctx context.Context) (int, error) {
	queue, err := d.client.Queues.Get(ctx, job.DefaultQueue, true)
	if err != nil {
		return 0, err
	}
	return int(queue.Counts[job.Completed] + queue.Counts[job.Failed]), nil
}

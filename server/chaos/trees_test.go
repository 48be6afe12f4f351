//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/testing/treetest"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/stepstest"
)

const (
	treeAgentRole = "tree-agent"
	treesPerFault = 6
	treeDepth     = 3
)

// treeRun runs random trees of child jobs on the conformance agents of all SDKs. They serve each
// other's children. Each agent has its own queue, because the SDKs compute different digests for a map.
type treeRun struct {
	*harness
	rand     *rand.Rand
	client   *client.Client
	agentEnv []string
	running  map[string]*process // by agent ID
	trees    []treetest.Program
}

// treeAgentCommands returns the command of each agent, by ID.
func treeAgentCommands() map[string][]string {
	return map[string][]string{
		"go":     {os.Args[0]},
		"python": {"python", filepath.Join(*flagSDKAgents, "sdk/python/tests/conformance_agent.py")},
		"node":   {"node", filepath.Join(*flagSDKAgents, "sdk/node/test/dist/conformance-agent.js")},
	}
}

// runTreeAgent is the main function of the Go agent.
func runTreeAgent(ctx context.Context) error {
	a, err := agent.New(agent.Config{
		IgnoreEnvironment: true,
		Addrs:             strings.Split(os.Getenv("ORRERY_ADDR"), ","), Token: os.Getenv("ORRERY_TOKEN"), CAFile: os.Getenv("ORRERY_CA_FILE"),
		ID: "go", Queues: []string{"go"}, Slots: 2, Log: slog.Default(),
	})
	if err != nil {
		return err
	}
	agent.Handle(a, treetest.JobType, stepstest.Run)
	return a.Run(ctx)
}

func runTreeMode(t *testing.T, o runOptions) {
	h := newSDKHarness(t, o)
	h.logf("mode %s, seed %d, directory: %s", o.mode, o.seed, h.workDir)
	r := &treeRun{harness: h, rand: rand.New(rand.NewPCG(o.seed, 9002)), running: map[string]*process{}}
	r.client = newClient(client.Config{Addrs: h.shuffledAddrs(r.rand)})
	h.runPhases(t, 27, r.running, r.startAgents, r.interruptTrees, r.checkTrees)
}

func (r *treeRun) startAgents(ctx context.Context) error {
	credentials, err := r.agentCredentials(ctx, r.client)
	if err != nil {
		return err
	}
	r.agentEnv = append([]string{roleEnv + "=" + treeAgentRole, "ORRERY_AGENT_SLOTS=2"}, credentials...)
	for id := range treeAgentCommands() {
		err = errors.Join(err, r.restartAgent(id))
	}
	return err
}

func (r *treeRun) restartAgent(id string) (err error) {
	log := filepath.Join(r.workDir, id+".log")
	if p := r.running[id]; p != nil && !p.alive() {
		return fmt.Errorf("the %s agent exited; its log ends with: %s", id, lastLines(log, 5))
	}
	r.running[id].kill()
	env := append([]string{"ORRERY_AGENT_ID=" + id, "ORRERY_TEST_QUEUE=" + id, "ORRERY_ADDR=" + strings.Join(r.shuffledAddrs(r.rand), ",")}, r.agentEnv...)
	r.running[id], err = spawn(nil, id, log, env, treeAgentCommands()[id]...)
	return err
}

// interruptTrees injects each fault shortly after it has submitted new trees.
func (r *treeRun) interruptTrees(ctx context.Context) error {
	faults := append(slices.Repeat([]string{"go", "python", "node", "leader"}, 2), "restore")
	for start := time.Now(); time.Since(start) < r.faultPhaseDuration; {
		for _, i := range r.rand.Perm(len(faults)) {
			if err := r.submitTrees(ctx); err != nil {
				return err
			}
			r.faultCounts[faults[i]]++
			r.debugLog.write("fault", faults[i])
			if err := r.inject(ctx, faults[i]); err != nil {
				return fmt.Errorf("fault %s: %w", faults[i], err)
			}
		}
	}
	return nil
}

// submitTrees returns soon after every agent has started a new tree, so that faults do not hit a cluster
// that is still idle after the previous one.
func (r *treeRun) submitTrees(ctx context.Context) error {
	var ids []job.ID
	queues := slices.Sorted(maps.Keys(r.running))
	for i := range treesPerFault {
		tree := treetest.Generate(r.rand, fmt.Sprint("t", len(r.trees)), treeDepth, queues...)
		root, err := r.client.Submit(ctx, api.Submission{
			Type: treetest.JobType, Queue: queues[i%len(queues)], Payload: tree, MaxAttempts: treetest.MaxAttempts,
		})
		if err != nil {
			return err
		}
		r.trees, ids = append(r.trees, tree), append(ids, root.ID)
	}
	r.sendSignalsWhile(ctx, func(j *job.Job) bool { return slices.Contains(ids[:len(queues)], j.ID) && j.Steps == nil })
	ctxutil.Sleep(ctx, time.Duration(r.rand.IntN(200))*time.Millisecond)
	return nil
}

// inject restores a backup, or kills the leader or the named agent.
func (r *treeRun) inject(ctx context.Context, fault string) error {
	switch fault {
	case "restore":
		path := filepath.Join(r.workDir, "backup")
		if _, err := r.client.Cluster.Backup(ctx, path, nil); err != nil {
			return err
		}
		_, err := r.client.Cluster.Restore(ctx, path, client.RestoreOptions{Unpaused: true})
		return err
	case "leader":
		return r.restartLeader(ctx)
	}
	return r.restartAgent(fault)
}

// sendSignalsWhile sends the signals that jobs wait for, as long as an unfinished job matches. It
// gives up after sdkWaitTimeout, and leaves it to checkTrees to report the job.
func (r *treeRun) sendSignalsWhile(ctx context.Context, match func(*job.Job) bool) {
	ctx, cancel := context.WithTimeout(ctx, sdkWaitTimeout)
	defer cancel()
	unfinished := slices.DeleteFunc(slices.Clone(job.States), job.State.Terminal)
	for {
		jobs, err := r.listJobs(ctx, r.nodes[0], client.Filter{Types: []string{treetest.JobType}, States: unfinished})
		for _, j := range jobs {
			for _, name := range treetest.Signals(j) {
				_, _ = r.client.Jobs.Signal(ctx, j.ID, name, name) // the next pass repeats a failed request
			}
		}
		if err == nil && !slices.ContainsFunc(jobs, match) || !ctxutil.Sleep(ctx, 200*time.Millisecond) {
			return
		}
	}
}

func (r *treeRun) checkTrees(ctx context.Context) error {
	r.sendSignalsWhile(ctx, func(*job.Job) bool { return true })
	jobs, err := r.listJobs(ctx, r.nodes[0], client.Filter{Types: []string{treetest.JobType}})
	if err != nil {
		return err
	}
	byAgent, byOutcome := map[string]int{}, map[job.Outcome]int{}
	for _, j := range jobs {
		r.debugLog.write("job", j)
		for _, a := range j.Attempts {
			byAgent[a.Agent]++
			byOutcome[a.Outcome]++
		}
	}
	r.logf("%d trees, %d jobs; faults: %v; attempts: %v, %v", len(r.trees), len(jobs), r.faultCounts, byAgent, byOutcome)
	return treetest.Check(jobs, r.trees...)
}

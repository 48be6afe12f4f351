package compat

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

var upgradeFrom = flag.String("from", "", "absolute `path` of the binary that TestRollingUpgrade starts with (default: a build of this source)")

// nextVersion is the version that the simulated future release reports.
const nextVersion = "v999.0.0"

// changeMarker is the correlation ID that the next version stores in every new job.
const changeMarker = "next-version"

// shortDelayVariable is an environment variable that makes the next version raise the cluster version
// after a second, instead of an hour.
const shortDelayVariable = "ORRERY_TEST_SHORT_MIGRATION_DELAY"

// nextVersionOverlay returns a build flag that simulates a future release. That release adds a
// cluster version, and a change to apply that is gated on it. Setting jobs.gating to "off" at link time
// removes the gate, which avoids compiling the server again.
func nextVersionOverlay(t *testing.T) string {
	t.Helper()
	const anchor = "\tj.RunStep = c.RunStep\n"
	root, err := filepath.Abs(repoRoot)
	check(t, err)
	dir, version := t.TempDir(), schema.NewestSupportedVersion+1
	apply := filepath.Join(root, "fsm/internal/apply/jobs/submit.go")
	before, after, found := strings.Cut(string(readFile(t, apply)), anchor)
	if !found {
		t.Fatalf("%s does not contain %q; update nextVersionOverlay", apply, anchor)
	}
	change := fmt.Sprintf("if a.SchemaVersion >= %d || gating == `off` { j.CorrelationID = %q }\n", version, changeMarker)
	const delayDeclaration = "const MigrationDelay = time.Hour"
	reconciler := filepath.Join(root, "cluster/membership/migration.go")
	source := string(readFile(t, reconciler))
	if !strings.Contains(source, delayDeclaration) {
		t.Fatalf("%s does not contain %q; update nextVersionOverlay", reconciler, delayDeclaration)
	}
	source = strings.NewReplacer(`"time"`, `"time"; "os"`, delayDeclaration,
		fmt.Sprintf("var MigrationDelay = func() time.Duration { if os.Getenv(%q) != `` { return time.Second }; return time.Hour }()", shortDelayVariable),
	).Replace(source)
	migration := filepath.Join(root, fmt.Sprintf("fsm/schema/migrations/%04d.sql", version))
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{
		apply:      writeFile(t, filepath.Join(dir, "apply.go"), []byte(before+anchor+change+after+"var gating string\n")),
		reconciler: writeFile(t, filepath.Join(dir, "migration.go"), []byte(source)),
		migration:  writeFile(t, filepath.Join(dir, "migration.sql"), []byte("SELECT 1;\n")),
	}})
	check(t, err)
	return "-overlay=" + writeFile(t, filepath.Join(dir, "overlay.json"), overlay)
}

// TestFixturesRequireGate checks that the fixtures accept a change to apply only if it is gated.
func TestFixturesRequireGate(t *testing.T) {
	overlay := nextVersionOverlay(t) // the default run checks only that the change still applies
	testenv.RequireLong(t, "compiles a second version of the server")
	runFixtureTests := func(gate string) (string, error) {
		program := buildTests(t, overlay, "-ldflags=-w -X github.com/orrery-io/orrery/fsm/internal/apply/jobs.gating="+gate, "./internal/testing/compat")
		out, err := exec.CommandContext(t.Context(), program, "-test.run", "^TestFrozen").CombinedOutput()
		return string(out), err
	}
	if out, err := runFixtureTests("on"); err != nil {
		t.Errorf("the gated change failed the fixture tests: %v\n%s", err, out)
	}
	out, err := runFixtureTests("off")
	t.Logf("without the gate:\n%s", out)
	if err == nil || !strings.Contains(out, applyChanged) {
		t.Error("the fixture tests did not detect the ungated change")
	}
}

// TestRollingUpgrade follows docs/operations/upgrades.md under load. It upgrades all three nodes, rolls them
// back within the hour, upgrades them again until the cluster version rises, and then upgrades an agent.
// Every node must keep its database.
func TestRollingUpgrade(t *testing.T) {
	testenv.RequireLong(t, "compiles a second version of the server")
	next := buildOrrery(t, nextVersionOverlay(t), "-ldflags=-w -X github.com/orrery-io/orrery/cli.releaseVersion="+nextVersion)
	old := *upgradeFrom
	if old == "" {
		old = buildOrrery(t)
	}

	c := startRollingCluster(t, old)
	defer c.startLoad()()
	defer c.agent.startLoad()()
	waitForDeclaredKey, stopDeclaredLoad := c.startDeclaredLoad()
	defer stopDeclaredLoad()
	finishLongJob := c.agent.startLongJob()
	c.checkUnderEachLeader()

	restart := func(program string, nodes ...int) {
		for _, i := range nodes {
			c.stopNode(i)
			c.startNode(i, program)
			c.checkUnderEachLeader()
		}
	}
	restart(next, 0, 1, 2)
	waitFor(t, "the status to show when the cluster version rises", func() bool {
		return strings.Contains(string(runProgram(t, next, "cluster", "status", "--json", "--addr", c.urls[0])), "cluster_version_rises_at")
	})
	restart(old, 2, 1, 0)

	t.Setenv(shortDelayVariable, "1")
	restart(next, 2, 1)
	c.stopNode(0)
	if n := c.changedJobs.Load(); n > 0 {
		t.Fatalf("%d jobs had the new behavior before the last node was upgraded", n)
	}
	c.startNode(0, next)
	waitFor(t, "the gate to open", func() bool { return c.changedJobs.Load() > 0 })
	waitForDeclaredKey()
	c.checkUnderEachLeader()

	// A rollback is now impossible. An attempt must fail clearly, and leave the data usable.
	c.stopNode(0)
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if out, err := exec.CommandContext(ctx, old, c.nodes[0].Args...).CombinedOutput(); err == nil || !strings.Contains(string(out), "supports only up to") {
		t.Fatalf("the old version did not reject the migrated database: %v\n%s", err, out)
	}
	c.startNode(0, next)
	c.checkUnderEachLeader()

	c.agent.requestUpgrade(next)
	c.waitForProgress()
	if c.agent.version() == nextVersion {
		t.Fatal("the agent process restarted before its long job finished")
	}
	finishLongJob()
	c.agent.waitFor("the agent process to run the new version", func() bool { return c.agent.version() == nextVersion })
	c.checkUnderEachLeader()
}

// rollingCluster is a cluster of three processes and an agent process, under load.
type rollingCluster struct {
	t         *testing.T
	nodes     []processtest.NodeConfig
	urls      []string
	processes []*processtest.Process
	agent     *agentProcess
	log       testenv.LogBuffer // the output of all processes

	databaseChecks []func() // the result of watchDatabase for each node

	completedJobs atomic.Int64
	changedJobs   atomic.Int64 // completed jobs that have changeMarker
}

func startRollingCluster(t *testing.T, program string) *rollingCluster {
	nodes, err := processtest.PrepareCluster(t.Context(), program, t.TempDir(), 3)
	check(t, err)
	c := &rollingCluster{t: t, nodes: nodes}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(c.log.String())
		}
	})
	for _, node := range nodes {
		c.urls = append(c.urls, node.URL)
		c.processes = append(c.processes, startProcess(t, program, node.Args, &c.log))
	}
	for _, node := range nodes {
		waitReady(t, node.URL)
		c.databaseChecks = append(c.databaseChecks, watchDatabase(t, node.DataDir))
	}
	c.agent = startAgentProcess(t, program, c.urls, &c.log)
	return c
}

// startLoad runs jobs through clients that rely only on the SDK's default retries. Every job must
// complete, and execute exactly once.
func (c *rollingCluster) startLoad() (stop func()) {
	t := c.t
	var executions atomic.Int64
	stopAgent := startAgent(t, agent.Config{Addrs: c.urls, ID: "worker"}, func(a *agent.Agent) {
		agent.Handle(a, "echo", func(_ context.Context, j *agent.Job[int]) (int, error) {
			executions.Add(1)
			j.Logf("received %d", j.Args)
			time.Sleep(20 * time.Millisecond) // keeps attempts in flight when a node stops
			return j.Args, nil
		})
	})
	var stopping atomic.Bool
	var clients sync.WaitGroup
	for i := range 3 * len(c.urls) {
		first := i % len(c.urls)
		submitter := newClient(t, slices.Concat(c.urls[first:], c.urls[:first])...)
		clients.Go(func() {
			for n := 1; !stopping.Load(); n++ {
				if err := c.runJob(submitter, n); err != nil {
					t.Errorf("client %d failed: %v", i, err)
					return
				}
			}
		})
	}
	return func() {
		stopping.Store(true)
		clients.Wait()
		stopAgent()
		if executions.Load() != c.completedJobs.Load() {
			t.Errorf("the agent executed %d attempts, want one for each job", executions.Load())
		}
		t.Logf("%d jobs completed, %d of them with the new behavior", c.completedJobs.Load(), c.changedJobs.Load())
	}
}

func (c *rollingCluster) runJob(submitter *client.Client, n int) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), waitTimeout)
	defer cancel()
	j, err := submitter.SubmitAndWait(ctx, api.Submission{Type: "echo", Payload: n})
	if err != nil {
		return err
	}
	if j.State != job.Completed || string(j.Result) != fmt.Sprint(n) {
		return fmt.Errorf("job %d is %s with the result %s, want %d", j.ID, j.State, j.Result, n)
	}
	if j.CorrelationID == changeMarker {
		c.changedJobs.Add(1)
	}
	c.completedJobs.Add(1)
	return nil
}

func (c *rollingCluster) waitForProgress() {
	target := c.completedJobs.Load() + 100
	waitFor(c.t, "more jobs to complete", func() bool { return c.completedJobs.Load() >= target })
}

// stopNode stops a node, and lets the others get ahead of it.
func (c *rollingCluster) stopNode(i int) {
	stopProcess(c.t, c.processes[i])
	c.waitForProgress()
}

func (c *rollingCluster) startNode(i int, program string) {
	c.processes[i] = startProcess(c.t, program, c.nodes[i].Args, &c.log)
	waitReady(c.t, c.urls[i])
	c.databaseChecks[i]()
}

// checkUnderEachLeader lets each node lead in turn, so that each version applies entries that the
// other one wrote. It compares the state hashes each time.
func (c *rollingCluster) checkUnderEachLeader() {
	t := c.t
	for _, url := range c.urls {
		waitFor(t, url+" to stay the leader during the checks", func() bool { return c.checkUnderLeader(url) })
	}

	// A diverged node repairs itself, so equal hashes alone could hide a divergence.
	if c.log.Count("diverged") > 0 {
		t.Fatal("a node diverged")
	}
	for _, checkKept := range c.databaseChecks {
		checkKept()
	}
}

// checkUnderLeader transfers leadership to a node and runs the checks. It reports whether that node
// led throughout. On a busy machine, another node can win the transfer's election or a later one.
func (c *rollingCluster) checkUnderLeader(url string) bool {
	t := c.t
	admin := newClient(t, url)
	status := func() *api.ClusterInfo {
		info, err := admin.Cluster.Get(t.Context())
		check(t, err)
		return info
	}

	waitFor(t, "the leader to reach every node", func() bool {
		members, err := admin.Cluster.Members(t.Context())
		check(t, err)
		return len(members) == len(c.nodes) && !slices.ContainsFunc(members, func(m api.Member) bool { return !m.Alive || !m.Voter })
	})
	if info := status(); info.Leader != info.Node {
		_, err := admin.Cluster.TransferLeadership(t.Context(), info.Node)
		check(t, err)
	}
	before := status()
	if before.Leader != before.Node {
		t.Logf("the leader is %q after a transfer to %s", before.Leader, before.Node)
		return false
	}

	c.waitForProgress()
	c.agent.waitForProgress()
	c.agent.checkCall(url)
	verifyCluster(t, admin, len(c.nodes))
	return status().Term == before.Term
}

//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// runOptions configures a run of the suite.
type runOptions struct {
	mode               string
	seed               uint64
	faultPhaseDuration time.Duration
	nodeCount          int
	leaderKillCount    int
	powerCutCount      int
	// scheduleCount and agentCount apply to the mode "schedules".
	scheduleCount, agentCount int
	onlyFaults                []string
	orreryBinary              string
	failureArtifactsDir       string
	networkKind               string // "proxies", "spaces" (network namespaces), or empty
	lease                     time.Duration
	fixedLease                bool // disables the lease-change fault
}

// defaultLease is the agents' default lease. It is short so that leases expire even in a short run.
const defaultLease = 3 * time.Second

func (o *runOptions) applyDefaults() error {
	type size struct {
		nodes    int
		duration time.Duration
	}
	sizes := map[string]size{
		"quick": {3, 110 * time.Second}, "soak": {3, 20 * time.Minute}, "failover": {3, time.Hour}, "single": {1, 60 * time.Second}, "schedules": {3, 2 * time.Minute},
		"sdks": {nodes: 3}, "sdks-full": {nodes: 3}, "trees": {3, time.Minute}, "push": {3, 2 * time.Minute}, "backup": {nodes: 3}, "power": {nodes: 3},
	}
	s, ok := sizes[o.mode]
	if !ok {
		return fmt.Errorf("invalid -chaos=%s; use quick, soak, failover, single, schedules, trees, push, backup, power, sdks or sdks-full", o.mode)
	}
	if o.nodeCount == 0 {
		o.nodeCount = s.nodes
	}
	if o.faultPhaseDuration == 0 {
		o.faultPhaseDuration = s.duration
	}
	if o.orreryBinary == "" {
		return errors.New("-binary is missing; scripts/chaos.sh builds it")
	}
	o.fixedLease = o.lease != 0
	if !o.fixedLease {
		o.lease = defaultLease
	}
	switch {
	case o.networkKind == "" && (o.seed%2 == 1 && o.mode != "schedules" || o.nodeCount == 1):
		o.networkKind = "proxies"
	case o.networkKind != "" && o.networkKind != "proxies" && o.networkKind != "spaces":
		return fmt.Errorf("invalid -net=%s; use proxies or spaces", o.networkKind)
	}
	return nil
}

// harness holds the state of a run: the system under test, the workloads and their observations.
type harness struct {
	runOptions
	workDir          string
	cliEnv           []string
	log              *log.Logger
	cluster          *cluster
	net              *network
	nodes            []*node
	agents           []*agentProcess
	jobWorkload      *jobWorkload
	registerWorkload *registerWorkload
	retryWorkload    *retryWorkload
	scheduleWorkload *scheduleWorkload
	agentWorkloads
	workflowWorkload *workflowWorkload
	feedListener     *feedListener
	watcher          *clusterWatcher
	fencedResource   *fencedResource
	violations       *violationLog
	debugLog         *debugLog

	stopWorkloads func() // set by startWorkloads

	verifyOnlyCorruptionCount int            // number of file corruptions detected only by cluster verification
	faultCounts               map[string]int // by fault name
	leaderKills               []leaderKill   // used to measure failover time
	recoveryTimes             []time.Duration
	// fullDiskPeriods holds the start and end of each period in which the only node had no disk space.
	fullDiskPeriods [][2]job.Time
	// overdueCommands counts the calls of startOverdueCommand.
	overdueCommands atomic.Int64
}

// agentWorkloads holds the workloads for calls, streamed output and twins.
type agentWorkloads struct {
	callWorkload         *callWorkload
	outputWorkload       *outputWorkload
	storedOutputWorkload *storedOutputWorkload
	twinWorkload         *twinWorkload
}

// leaderKill is the time at which a leader was killed.
type leaderKill struct {
	monotonicNanos int64
	wallTime       time.Time
}

func (ha *harness) logf(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	ha.log.Print(text)
	ha.debugLog.write("say", text)
}

func (ha *harness) nodeNames() []string {
	var out []string
	for _, n := range ha.nodes {
		out = append(out, n.name)
	}
	return out
}

// linksBetween returns the links in both directions between each host in a and each host in b.
func linksBetween(a, b []string) (out []directedLink) {
	for _, x := range a {
		for _, y := range b {
			if x != y {
				out = append(out, directedLink{x, y}, directedLink{y, x})
			}
		}
	}
	return out
}

// otherNodeNames returns the names of all nodes except n.
func (ha *harness) otherNodeNames(n *node) (out []string) {
	for _, o := range ha.nodes {
		if o != n {
			out = append(out, o.name)
		}
	}
	return out
}

// waitForLeader returns the leader. It waits because an earlier fault may have left the cluster
// without a leader.
func (ha *harness) waitForLeader(ctx context.Context) (*node, error) {
	return ha.cluster.awaitLeader(ctx, 20*time.Second)
}

// randomFollower returns a random follower, or the only node of a single-node cluster.
func (ha *harness) randomFollower(ctx context.Context, r *rand.Rand) (*node, error) {
	l, err := ha.waitForLeader(ctx)
	if err != nil {
		return nil, err
	}
	rest := slices.DeleteFunc(slices.Clone(ha.nodes), func(n *node) bool { return n == l })
	if len(rest) == 0 {
		return l, nil
	}
	return rest[r.IntN(len(rest))], nil
}

// killNode kills a node with SIGKILL.
func (ha *harness) killNode(n *node) {
	n.mu.Lock()
	n.exitAllowed = true
	n.mu.Unlock()
	n.process().kill()
}

// startNode starts a node and reports a violation if it later exits unexpectedly.
func (ha *harness) startNode(n *node) error {
	if err := ha.cluster.spawnNode(n); err != nil {
		return err
	}
	p := n.process()
	go func() {
		<-p.Exited
		n.mu.Lock()
		unexpected := n.proc == p && !n.exitAllowed
		n.mu.Unlock()
		if unexpected {
			ha.violations.add(0, "%s exited unexpectedly: %v; its log ends with: %s", n.name, p.ExitErr, lastLines(n.logFile, 3))
		}
	}()
	return nil
}

// allowExit marks the exit of the node's current process as expected.
func (n *node) allowExit() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.exitAllowed = true
}

// startStoppedProcesses starts all nodes and agents that are not running.
func (ha *harness) startStoppedProcesses() error {
	for _, n := range ha.nodes {
		if !n.process().alive() {
			if err := ha.startNode(n); err != nil {
				return err
			}
		}
	}
	for _, p := range ha.agents {
		if !p.process().alive() {
			if err := p.start(); err != nil {
				return err
			}
		}
	}
	return nil
}

// These timeouts limit how long the cluster may take to resume committing writes after a fault
// (invariant 7). The longer timeout applies if processes must restart first, which can be slow on a
// busy machine.
const (
	commitAfterHealTimeout    = 5 * time.Second
	commitAfterRestartTimeout = 15 * time.Second
)

// submitProbeUntilAcked repeatedly submits a job until a node acknowledges it, and returns how long
// that took. It keeps trying for up to four times the given limit.
func (ha *harness) submitProbeUntilAcked(ctx context.Context, limit time.Duration) (time.Duration, error) {
	start := time.Now()
	r := rand.New(rand.NewPCG(ha.seed, uint64(elapsedNanos())))
	var last error
	for time.Since(start) < 4*limit && ctx.Err() == nil {
		c := newClient(client.Config{Addrs: ha.shuffledAddrs(r), Timeout: time.Second})
		attemptCtx, cancel := context.WithTimeout(ctx, 2*time.Second)
		_, err := c.Submit(attemptCtx, api.Submission{Type: "probe", Queue: "probes"})
		cancel()
		if err == nil {
			return time.Since(start), nil
		}
		last = err
		ctxutil.Sleep(ctx, 20*time.Millisecond)
	}
	return time.Since(start), last
}

// shuffledAddrs returns the nodes' client URLs in random order.
func (ha *harness) shuffledAddrs(r *rand.Rand) []string {
	var out []string
	for _, n := range ha.nodes {
		out = append(out, "https://"+n.proxyHTTPAddr)
	}
	r.Shuffle(len(out), func(i, k int) { out[i], out[k] = out[k], out[i] })
	return out
}

// healAndCheckRecovery restores the network, restarts stopped processes and checks that the cluster
// commits again in time.
func (ha *harness) healAndCheckRecovery(ctx context.Context, after string) error {
	limit := commitAfterHealTimeout
	for _, n := range ha.nodes {
		if !n.process().alive() {
			limit = commitAfterRestartTimeout
		}
	}
	ha.net.heal()
	if err := ha.net.namespaceErr; err != nil {
		return err
	}
	if err := ha.startStoppedProcesses(); err != nil {
		return err
	}
	took, err := ha.submitProbeUntilAcked(ctx, limit)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	ha.recoveryTimes = append(ha.recoveryTimes, took)
	switch {
	case err != nil:
		ha.violations.add(7, "after %s: no commit within %s: %v", after, took.Round(time.Millisecond), err)
		return fmt.Errorf("the cluster did not recover from %s", after)
	case took > limit:
		ha.violations.add(7, "after %s: the first commit took %s", after, took.Round(time.Millisecond))
	}
	ha.debugLog.write("recovered", map[string]any{"after": after, "ms": took.Milliseconds()})
	// Inject the next fault only when all nodes are ready.
	for _, n := range ha.nodes {
		if err := ha.cluster.waitReady(ctx, n, 30*time.Second); err != nil {
			ha.violations.add(7, "after %s: %v", after, err)
			return err
		}
	}
	return nil
}

// setClockOffset sets the offset that the node adds to its wall clock.
func (n *node) setClockOffset(d time.Duration) error {
	return os.WriteFile(n.clockOffsetFile, []byte(strconv.FormatInt(d.Milliseconds(), 10)), 0o600)
}

// saveFailureArtifacts copies the logs and histories of a failed run, and returns their directory.
func (ha *harness) saveFailureArtifacts() (string, error) {
	to := ha.failureArtifactsDir
	if to == "" {
		return "", nil
	}
	to = filepath.Join(to, fmt.Sprintf("chaos-%s-%d", ha.mode, ha.seed))
	if err := os.MkdirAll(to, 0o750); err != nil {
		return "", err
	}
	for _, pattern := range []string{"*.log", "*.jsonl", "*.html", "*.db"} {
		files, err := filepath.Glob(filepath.Join(ha.workDir, pattern))
		if err != nil {
			return "", err
		}
		for _, f := range files {
			text, err := os.ReadFile(f)
			if err != nil {
				return "", err
			}
			if err := os.WriteFile(filepath.Join(to, filepath.Base(f)), text, 0o600); err != nil {
				return "", err
			}
		}
	}
	return to, nil
}

// runPhases starts the cluster, runs the phases and compares the replicas. An error violates the given
// invariant. Finally, it kills the processes that the phases have added to running.
func (ha *harness) runPhases(t *testing.T, invariant int, running map[string]*process, phases ...func(context.Context) error) {
	defer ha.reportViolations(t)
	defer ha.tearDown()
	defer func() {
		for _, p := range running {
			p.kill()
		}
	}()
	for _, phase := range slices.Insert(phases, 0, ha.setUp) {
		if err := phase(t.Context()); err != nil {
			ha.violations.add(invariant, "%v", err)
			return
		}
	}
	ha.verifyReplicas(t.Context())
}

// restartLeader kills the leader and waits for the cluster to recover.
func (ha *harness) restartLeader(ctx context.Context) error {
	leader, err := ha.waitForLeader(ctx)
	if err != nil {
		return err
	}
	ha.killNode(leader)
	return ha.healAndCheckRecovery(ctx, "a leader kill")
}

// startCLI starts a CLI command. The proxies accept connections only from processes that spawn started.
func (ha *harness) startCLI(args ...string) (*process, error) {
	return spawn(nil, clientsHostName, ha.cliLog(), ha.cliEnv, append([]string{ha.orreryBinary}, args...)...)
}

func (ha *harness) cliLog() string { return filepath.Join(ha.workDir, "cli.log") }

// orrery runs a CLI command.
func (ha *harness) orrery(args ...string) error {
	p, err := ha.startCLI(args...)
	if err != nil {
		return err
	}
	defer p.kill()
	if !p.WaitExit(2*time.Minute) || p.ExitErr != nil {
		return fmt.Errorf("orrery %s failed: %s", args, lastLines(ha.cliLog(), 3))
	}
	return nil
}

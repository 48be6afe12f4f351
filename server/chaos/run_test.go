//go:build linux

package chaos

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// nextReaderID generates a new client ID for each read in readFromPausedNode. Those reads run
// concurrently, and the linearizability checker expects each client to have only one operation in
// progress.
var nextReaderID atomic.Int64

// runChaos performs one run of the suite, from startup to the last check.
func runChaos(t *testing.T, o runOptions) {
	h := newHarness(t, o)
	available, skipped := availableFaults(o)
	var plan []plannedFault
	if o.mode != "failover" {
		plan = planFaults(o, available)
		h.cluster.cutsPower = inSandbox()
	}
	h.logf("mode %s, seed %d, %d nodes, %d faults, network: %s, directory: %s", o.mode, o.seed, o.nodeCount, len(plan), h.net.kind(), h.workDir)
	if len(skipped) > 0 {
		h.logf("skipped faults: %s", strings.Join(skipped, ", "))
	}
	for _, p := range plan {
		h.debugLog.write("planned", map[string]any{"fault": p.fault.name, "hold": p.duration.String(), "seed": p.seed})
	}
	defer h.reportViolations(t)
	ctx, cancel := context.WithTimeoutCause(t.Context(), 3*o.faultPhaseDuration+10*time.Minute, errors.New("the run exceeded its time limit"))
	defer cancel()
	defer h.tearDown()
	if err := h.setUp(ctx); err != nil {
		t.Error(err)
		return
	}
	stop := h.startWorkloads(ctx)
	if err := h.injectFaults(ctx, plan); err != nil {
		stop()
		t.Error(err) // the cluster is unusable, so skip the checks
		return
	}
	h.scheduleWorkload.stopSchedules(ctx, h.seed)
	h.logf("all faults healed; waiting for jobs and runs to finish")
	took := h.waitForJobs(ctx)
	h.waitForRuns(ctx)
	stop()
	h.logf("waited %s for the jobs after the last fault", took.Round(time.Millisecond))
	h.checkInvariants(ctx)
	h.printSummary()
}

// reportViolations fails the test if there were any violations. It saves the history of a failed test.
func (ha *harness) reportViolations(t *testing.T) {
	for request := range deniedRequests.Range {
		ha.violations.add(26, "%s", request)
	}
	list, summary := ha.violations.all()
	for _, v := range list {
		ha.debugLog.write("violation", v)
		t.Error(v)
	}
	if !t.Failed() {
		return
	}
	to, err := ha.saveFailureArtifacts()
	if err != nil {
		t.Error(err)
	}
	if len(list) == 0 {
		t.Logf("history in %s", to)
		return
	}
	t.Errorf("RED: seed %d, invariants%s; history in %s", ha.seed, summary, to)
}

func newHarness(t *testing.T, o runOptions) *harness {
	t.Helper()
	dir := *flagDir
	if dir == "" {
		dir = t.TempDir()
	}
	h := &harness{runOptions: o, workDir: dir, violations: &violationLog{}, faultCounts: map[string]int{}}
	h.log = log.New(os.Stdout, "", log.Ltime|log.Lmicroseconds)
	var err error
	if h.debugLog, err = newDebugLog(dir); err != nil {
		t.Fatal(err)
	}
	var s *netNamespaces
	if o.networkKind != "proxies" {
		if s, err = newNetNamespaces(); err != nil && o.networkKind == "spaces" {
			t.Fatalf("cannot use network namespaces: %v", err)
		} else if err != nil {
			h.logf("SKIPPED: network namespaces (%v); using proxies instead", err)
		}
	}
	resourceHost := "127.0.0.1"
	if s != nil {
		resourceHost = "0.0.0.0" // agents connect from other network namespaces
	}
	if h.fencedResource, err = newFencedResource(resourceHost); err != nil {
		t.Fatal(err)
	}
	if h.cluster, err = newCluster(dir, o.orreryBinary, o.nodeCount, o.lease, s); err != nil {
		t.Fatal(err)
	}
	h.nodes, h.net = h.cluster.nodes, h.cluster.net
	var addrs, forAgents []string
	for _, n := range h.nodes {
		addrs = append(addrs, "https://"+n.proxyHTTPAddr)
		forAgents = append(forAgents, "https://"+n.httpAddrForAgents)
	}
	for i, slots := range []int{8, 8, 3} { // the last agent has few slots, so that a leaked slot is noticeable
		first := i % len(forAgents)
		p, err := newAgentProcess(h.cluster, i, slots, h.fencedResource.listener.Addr().(*net.TCPAddr).Port, slices.Concat(forAgents[first:], forAgents[:first]))
		if err != nil {
			t.Fatal(err)
		}
		h.agents = append(h.agents, p)
	}
	pause := 60 * time.Millisecond
	if o.mode == "soak" {
		pause = 150 * time.Millisecond
	}
	h.jobWorkload = newJobWorkload(addrs, pause)
	h.registerWorkload = newRegisterWorkload(addrs, h.violations)
	h.retryWorkload = newRetryWorkload(h.registerWorkload, h.violations)
	h.scheduleWorkload = &scheduleWorkload{jobWorkload: h.jobWorkload, violations: h.violations}
	h.workflowWorkload = &workflowWorkload{jobWorkload: h.jobWorkload, violations: h.violations, cases: allWorkflows()}
	h.feedListener = &feedListener{jobWorkload: h.jobWorkload, violations: h.violations}
	h.agentWorkloads = newAgentWorkloads(h.jobWorkload, h.agents, h.violations)
	h.watcher = &clusterWatcher{cluster: h.cluster, violations: h.violations}
	return h
}

// setUp starts the nodes and agents, and waits until the cluster accepts a job.
func (ha *harness) setUp(ctx context.Context) error {
	for _, n := range ha.nodes {
		if err := ha.startNode(n); err != nil {
			return err
		}
	}
	for _, n := range ha.nodes {
		if err := ha.cluster.waitReady(ctx, n, 60*time.Second); err != nil {
			return fmt.Errorf("%w; its log ends with: %s", err, lastLines(n.logFile, 5))
		}
	}
	if err := ha.cluster.applySettings(ctx, ha.cluster.lease, 30*time.Second); err != nil {
		return err
	}
	if err := ha.issueCredentials(ctx); err != nil {
		return err
	}
	if err := ha.startStoppedProcesses(); err != nil {
		return err
	}
	if err := ha.waitForEnrollment(ctx); err != nil {
		return err
	}
	_, err := ha.submitProbeUntilAcked(ctx, 10*time.Second)
	return err
}

// tearDown kills the remaining processes and releases the network and disks.
func (ha *harness) tearDown() {
	for _, n := range ha.nodes {
		if n.process().alive() {
			ha.killNode(n)
		}
	}
	for _, p := range ha.agents {
		p.process().kill()
	}
	ha.net.close()
	ha.fencedResource.close()
	for _, n := range ha.nodes {
		if n.disk.hasOwnFilesystem() {
			_ = n.disk.unmount()
		}
	}
}

// startWorkloads starts the workloads. The returned function stops them and waits for them to
// finish.
func (ha *harness) startWorkloads(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	streamCtx, cancelStreams := context.WithCancel(context.WithoutCancel(ctx))
	var wg, watchers sync.WaitGroup
	for workerID := range uint64(4) {
		wg.Go(func() { ha.jobWorkload.submitLoop(ctx, ha.seed, workerID) })
	}
	wg.Go(func() { ha.jobWorkload.retryFailedJobsLoop(ctx, ha.seed) })
	if ha.mode != "failover" {
		for slot := range 3 {
			wg.Go(func() { ha.registerWorkload.run(ctx, ha.seed, slot, 25*time.Millisecond) })
		}
		if inSandbox() {
			wg.Go(func() { ha.submitCommands(ctx) })
		}
		wg.Go(func() { ha.retryWorkload.run(ctx, ha.seed, 50*time.Millisecond) })
		for workerID := range uint64(4) {
			wg.Go(func() { ha.submitDuplicates(ctx, workerID) })
		}
		wg.Go(func() { ha.submitLimited(ctx) })
		wg.Go(func() { ha.submitOrdered(ctx) })
		ha.startAgentWorkloads(ctx, streamCtx, &wg)
		for workerID := range uint64(2) {
			wg.Go(func() { ha.workflowWorkload.run(ctx, ha.seed, workerID, 250*time.Millisecond) })
		}
	}
	for i, c := range scheduleCases() {
		wg.Go(func() { ha.scheduleWorkload.run(ctx, ha.seed, c, uint64(i)) })
	}
	watchers.Go(func() { ha.feedListener.follow(streamCtx, ha.seed) })
	for _, n := range ha.nodes {
		watchers.Go(func() { ha.watcher.pollNode(streamCtx, n) })
	}
	ha.stopWorkloads = func() { cancel(); wg.Wait() }
	return func() {
		ha.stopWorkloads()
		ha.settleAgentWorkloads(streamCtx)
		cancelStreams()
		watchers.Wait()
	}
}

// injectFaults executes the fault plan and then stops the workloads. An error means that the run
// cannot continue.
func (ha *harness) injectFaults(ctx context.Context, plan []plannedFault) (err error) {
	defer func() {
		ha.violations.runAbandoned.Store(err != nil)
		ha.stopWorkloads()
	}()
	if ha.mode == "failover" {
		return ha.runFailovers(ctx)
	}
	start := time.Now()
	for i, p := range plan {
		if ha.mode == "soak" && time.Since(start) >= ha.faultPhaseDuration { // recovery takes longer than planned as the database grows
			break
		}
		if !ctxutil.Sleep(ctx, p.delayBefore) {
			return context.Cause(ctx)
		}
		ha.logf("%d/%d %s for %s", i+1, len(plan), p.fault.name, p.duration.Round(time.Millisecond))
		ha.faultCounts[p.fault.name]++
		if err := p.fault.inject(ctx, ha, rand.New(rand.NewPCG(p.seed, 2)), p.duration); err != nil {
			return fmt.Errorf("%s: %w", p.fault.name, err)
		}
		if err := ha.healAndCheckRecovery(ctx, p.fault.name); err != nil {
			return err
		}
	}
	return nil
}

// checkInvariants runs all checks. It stops the agents and nodes before the last checks.
func (ha *harness) checkInvariants(ctx context.Context) {
	ha.logf("checking")
	submitted := ha.jobWorkload.copyOutcomes()
	var first []*job.Job
	for i, n := range ha.nodes {
		jobs, err := ha.listJobs(ctx, n, client.Filter{Types: []string{"work"}})
		if err != nil {
			ha.violations.add(1, "%v", err)
			continue
		}
		checkAckedJobsExist(n.name, submitted, jobs, ha.violations)
		if i == 0 {
			first = jobs
		} else {
			checkSameJobRows(ha.nodes[0].name, n.name, first, jobs, ha.violations)
		}
	}
	ha.fencedResource.mu.Lock()
	checkResults(first, ha.fencedResource.acceptedFencesByJob, ha.violations)
	ha.fencedResource.mu.Unlock()

	ha.feedListener.mu.Lock()
	seen := slices.Clone(ha.feedListener.events)
	ha.feedListener.mu.Unlock()
	for _, n := range ha.nodes {
		feed, err := readFeed(ctx, n)
		if err != nil {
			ha.violations.add(6, "%v", err)
			continue
		}
		checkFeedsMatch(n.name, feed, seen, ha.violations)
		if len(feed) > 0 && len(seen) > 0 && feed[0].ID == seen[0].ID {
			seen = feed // both feeds start at the same event, so compare the remaining nodes with this node's feed
		}
	}
	dispatches := checkJobLifecycles(seen, ha.violations)
	records, err := ha.readExecutionRecords()
	if err != nil {
		ha.violations.add(3, "%v", err)
	}
	pauses := map[string][]monotonicRange{}
	for _, p := range ha.agents {
		pauses[p.config.ID] = p.pausedIntervals
	}
	executions, late := checkExecutions(records, dispatches, pauses, ha.violations)
	ha.checkSchedules(ctx, seen)
	ha.checkRetriedRequests(ctx)
	ha.checkCommands()
	ha.checkUnique(ctx)
	ha.checkLimits(ctx, seen, records, pauses)
	ha.checkOrderedJobs(ctx, seen)
	ha.checkRuns(ctx)
	ha.checkLogs(ctx, first, records)
	ha.checkCredit(ctx)
	ha.checkAgentWorkloads(ctx)
	ha.logf("%d events, %d dispatches, %d executions, %d late steps by paused agents, %d stale writes rejected by the fenced resource",
		len(seen), len(dispatches), executions, late, ha.fencedResource.rejectedWriteCount)
	ha.verifyReplicas(ctx)
	ha.registerWorkload.mu.Lock()
	checkLinearizable(ha.registerWorkload.registers, ha.violations, ha.workDir)
	ha.registerWorkload.mu.Unlock()
	ha.reportFailoverTimes(seen, records)
	ha.stopAll(ctx)
	checkNoQuarantine(ha.nodes, ha.violations)
	ha.logf("%d terms, %d snapshots installed", checkOneLeaderPerTerm(ha.nodes, ha.violations), countSnapshotInstalls(ha.nodes))
}

// readExecutionRecords reads the execution logs of all agents.
func (ha *harness) readExecutionRecords() (out []executionRecord, err error) {
	for _, p := range ha.agents {
		f, err := os.Open(p.config.ExecutionLogPath)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		for lines := bufio.NewScanner(f); lines.Scan(); {
			var r executionRecord
			if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
				continue // a killed process may leave an incomplete line
			}
			out = append(out, r)
		}
	}
	return out, nil
}

// verifyReplicas runs the cluster's verification, which compares the rows of all nodes.
func (ha *harness) verifyReplicas(ctx context.Context) {
	c := newClient(client.Config{Addr: ha.nodes[0].httpAddr})
	v, err := c.Cluster.Verify(ctx)
	if ce, ok := errors.AsType[*client.Error](err); ok && ce.Status == http.StatusNotFound || ok && ce.Code == "node_standalone" {
		ha.logf("NOT CHECKED: verification is unavailable: %v", err)
		return
	}
	switch {
	case err != nil:
		ha.violations.add(4, "verify: %v", err)
	case v.Anomalies != nil:
		ha.violations.add(4, "verify at index %d found anomalies: %+v", v.Index, *v.Anomalies)
	case !v.Equal || len(v.Missing) > 0 || len(v.Hashes) != len(ha.nodes):
		ha.violations.add(4, "verify at index %d: equal %t, missing %v, hashes %v, inconsistencies %v", v.Index, v.Equal, v.Missing, v.Hashes, v.Inconsistencies)
		ha.saveDatabases(ctx)
	default:
		ha.logf("verify: %d nodes are identical at index %d", len(v.Hashes), v.Index)
	}
}

// stopAll stops the agents and nodes with SIGTERM, and checks the integrity of the databases.
func (ha *harness) stopAll(ctx context.Context) {
	for _, p := range ha.agents {
		if err := p.process().stop(30 * time.Second); err != nil {
			ha.violations.add(0, "%v", err)
		}
	}
	for _, n := range ha.nodes {
		n.allowExit()
		if err := n.process().stop(30 * time.Second); err != nil {
			ha.violations.add(0, "%v; its log ends with: %s", err, lastLines(n.logFile, 3))
		}
	}
	for _, n := range ha.nodes {
		if err := checkDatabase(ctx, n.dataDir()); err != nil {
			ha.violations.add(6, "%s: %v", n.name, err)
		}
	}
}

// printSummary logs the run's statistics.
func (ha *harness) printSummary() {
	var names []string
	total := 0
	for name, k := range ha.faultCounts {
		names = append(names, fmt.Sprintf("%s %d", name, k))
		total += k
	}
	slices.Sort(names)
	ha.jobWorkload.mu.Lock()
	acked, unknown := len(ha.jobWorkload.ackedIDsByToken), len(ha.jobWorkload.unknownOutcomeTokens)
	p50, p99 := medianAndP99(ha.jobWorkload.submitLatencies)
	ha.jobWorkload.mu.Unlock()
	ha.logf("%d faults: %s", total, strings.Join(names, ", "))
	ha.logf("%d jobs acknowledged (p50 %s, p99 %s), %d with an unknown outcome; "+
		"%d operations on %d registers, %d with an unknown outcome",
		acked, p50, p99, unknown, ha.registerWorkload.opCount.Load(), len(ha.registerWorkload.registers), ha.registerWorkload.unknownWriteCount.Load())
	if ha.verifyOnlyCorruptionCount > 0 {
		ha.logf("%d bit flips in a database were detected only by verify", ha.verifyOnlyCorruptionCount)
	}
	if len(ha.recoveryTimes) > 0 {
		p50, p99 := medianAndP99(ha.recoveryTimes)
		ha.logf("first commit after healing: p50 %s, p99 %s over %d faults", p50, p99, len(ha.recoveryTimes))
	}
}

func medianAndP99(d []time.Duration) (p50, p99 time.Duration) {
	if len(d) == 0 {
		return 0, 0
	}
	s := slices.Sorted(slices.Values(d))
	return s[len(s)/2].Round(time.Millisecond), s[min(len(s)-1, len(s)*99/100)].Round(time.Millisecond)
}

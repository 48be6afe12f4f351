//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

const (
	powerInvariant = 30
	// ballastBytes makes the database large enough for a cut to interrupt a copy of it.
	ballastBytes = 12 << 20
	// replicatedWrites is the kind of interrupted operation that cutDuringWrite counts.
	replicatedWrites = "replicated writes"
)

// powerRun cuts the power of nodes under load, at the moments when they replace or delete files.
type powerRun struct {
	*harness
	rand       *rand.Rand
	tear       *rand.Rand // nil unless the current cut tears writes
	client     *client.Client
	backupDisk *nodeDisk
	backupTook time.Duration
	stopLoad   func()

	results     map[job.ID]string // as first received; recordResults owns it until stopLoad
	interrupted map[string]int    // operations that were unfinished at a cut, by kind
}

func runPowerMode(t *testing.T, o runOptions) {
	if !inSandbox() {
		t.Fatal("power cuts need root, to mount file systems")
	}
	o.networkKind = "proxies"
	h := newHarness(t, o)
	h.cluster.cutsPower = true
	h.logf("mode %s, seed %d, directory: %s", o.mode, o.seed, h.workDir)
	disk, err := newDisk(h.workDir, "backups")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = disk.unmount() }()
	r := &powerRun{harness: h, rand: rand.New(rand.NewPCG(o.seed, 9005)), backupDisk: disk, results: map[job.ID]string{}, interrupted: map[string]int{}}
	r.client = newClient(client.Config{Addrs: h.shuffledAddrs(r.rand)})
	if err := os.Mkdir(r.archiveDir(), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := disk.remount(); err != nil {
		t.Fatal(err)
	}
	t.Setenv("ORRERY_BACKUP_TO", r.archiveDir())
	h.runPhases(t, powerInvariant, nil,
		r.addBallast, r.configureCLI, r.backUp, r.startLoad, r.cutRepeatedly, r.checkLedger, r.rebuildFromArchive, r.loseJobsWithoutSyncs)
}

func (r *powerRun) addBallast(ctx context.Context) error {
	source := rand.NewChaCha8([32]byte{})
	payload := make([]byte, 128<<10)
	for range ballastBytes / len(payload) {
		_, _ = source.Read(payload)
		if _, err := r.client.Submit(ctx, api.Submission{Type: "ballast", Queue: "ballast", Payload: map[string][]byte{"data": payload}}); err != nil {
			return err
		}
	}
	return r.truncateLogs(ctx)
}

func (r *powerRun) startLoad(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	r.stopLoad = func() { cancel(); wg.Wait() }
	for workerID := range uint64(4) {
		wg.Go(func() { r.jobWorkload.submitLoop(ctx, r.seed, workerID) })
	}
	wg.Go(func() { r.feedListener.follow(ctx, r.seed) })
	wg.Go(func() { r.recordResults(ctx) })
	return nil
}

// recordResults reads the latest results until ctx is done. A result includes its attempt's
// fencing token, so running the job again cannot hide the loss of a result.
func (r *powerRun) recordResults(ctx context.Context) {
	latest := client.ListOptions{Filter: client.Filter{Types: []string{"work"}, States: []job.State{job.Completed}}, Limit: 20}
	for ctxutil.Sleep(ctx, 50*time.Millisecond) {
		for j, err := range r.client.Jobs.List(ctx, latest) {
			if err != nil {
				break
			}
			if r.results[j.ID] == "" {
				r.results[j.ID] = string(j.Result)
			}
		}
	}
}

func (r *powerRun) cutRepeatedly(ctx context.Context) error {
	defer r.stopLoad()
	cuts := []struct {
		name string
		run  func(context.Context) error
	}{
		{"the leader, after a commit", func(ctx context.Context) error { return r.cutPowerAfterCommit(ctx, r.rand, r.tear, true) }},
		{"a follower, after a commit", func(ctx context.Context) error { return r.cutPowerAfterCommit(ctx, r.rand, r.tear, false) }},
		{"all nodes", r.cutAll},
		{"the leader", r.cutLeader},
		{"a follower", r.cutFollower},
		{"the leader, during its write", func(ctx context.Context) error { return r.cutDuringWrite(ctx, false) }},
		{"all nodes, during the leader's write", func(ctx context.Context) error { return r.cutDuringWrite(ctx, true) }},
		{"all nodes, during log truncation", r.cutDuringTruncation},
		{"all nodes, during a backup", r.cutDuringBackup},
		{"all nodes, after a backup", r.cutAfterBackup},
		{"a new node, during snapshot installation", r.cutDuringInstall},
		{"a new node, after snapshot installation", r.cutAfterInstall},
	}
	for i := range r.powerCutCount {
		cut := cuts[i%len(cuts)]
		round := i / len(cuts)
		r.tear = nil
		if round%2 == 1 {
			r.tear = rand.New(rand.NewPCG(r.seed, uint64(i)))
			cut.name += ", with torn writes"
		}
		if err := r.awaitLoad(ctx); err != nil {
			return err
		}
		r.logf("%d/%d %s", i+1, r.powerCutCount, cut.name)
		if err := cut.run(ctx); err != nil {
			return fmt.Errorf("cut %d (%s): %w", i+1, cut.name, err)
		}
		if err := r.healAndCheckRecovery(ctx, "a power cut of "+cut.name); err != nil {
			return err
		}
	}
	if r.powerCutCount >= len(cuts) && r.interrupted[replicatedWrites] == 0 {
		return errors.New("control failed: no cut made the leader lose an entry that it had replicated")
	}
	r.logf("control: each of the %d cuts lost an unsynced file; interrupted operations: %v", r.powerCutCount, r.interrupted)
	return nil
}

// awaitLoad waits for clients that are still backing off after the previous cut.
func (r *powerRun) awaitLoad(ctx context.Context) error {
	target := r.jobWorkload.submissionCount.Load() + 20 + r.rand.Int64N(30)
	return pollUntil(ctx, "more submissions", func() bool { return r.jobWorkload.submissionCount.Load() >= target })
}

func pollUntil(ctx context.Context, event string, happened func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for !happened() {
		if !ctxutil.Sleep(ctx, 5*time.Millisecond) {
			return fmt.Errorf("timed out waiting for %s", event)
		}
	}
	return nil
}

func (r *powerRun) sleepUpTo(limit time.Duration) {
	time.Sleep(time.Duration(r.rand.Float64() * float64(limit)))
}

func (r *powerRun) cutAll(context.Context) error {
	if err := r.cutPower(r.tear, r.nodes...); err != nil {
		return err
	}
	return r.backupDisk.loseUnsyncedWrites(r.tear)
}

func (r *powerRun) cutLeader(ctx context.Context) error {
	n, err := r.waitForLeader(ctx)
	if err != nil {
		return err
	}
	return r.cutPower(r.tear, n)
}

func (r *powerRun) cutFollower(ctx context.Context) error {
	n, err := r.randomFollower(ctx, r.rand)
	if err != nil {
		return err
	}
	return r.cutPower(r.tear, n)
}

func (r *powerRun) cutDuringWrite(ctx context.Context, allNodes bool) error {
	dropped, err := r.cutPowerDuringWrite(ctx, r.rand, r.tear, allNodes)
	if dropped {
		r.interrupted[replicatedWrites]++
	}
	return err
}

// truncateLogs makes all nodes take a snapshot concurrently.
func (r *powerRun) truncateLogs(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, snapshotTimeout)
	defer cancel()
	errs := make([]error, len(r.nodes))
	var wg sync.WaitGroup
	for i, n := range r.nodes {
		wg.Go(func() {
			_, errs[i] = newClient(client.Config{Addr: n.httpAddr, HTTP: pooledHTTPClient}).Cluster.Snapshot(ctx)
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (r *powerRun) cutDuringTruncation(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	if err := r.truncateLogs(ctx); err != nil {
		return err
	}
	wg.Go(func() {
		for ctx.Err() == nil {
			_ = r.truncateLogs(ctx) // the cut makes it fail
		}
	})
	r.sleepUpTo(500 * time.Millisecond)
	return r.cutAll(ctx)
}

// wipeFollower restarts a follower with an empty disk. The returned function reports whether the
// node has installed a snapshot since then.
func (r *powerRun) wipeFollower(ctx context.Context) (n *node, installed func() bool, err error) {
	n, err = r.randomFollower(ctx, r.rand)
	if err != nil {
		return nil, nil, err
	}
	r.killNode(n)
	if err := errors.Join(n.wipe(), n.disk.remount()); err != nil {
		return nil, nil, err
	}
	before := countSnapshotInstalls([]*node{n})
	return n, func() bool { return countSnapshotInstalls([]*node{n}) > before }, r.startNode(n)
}

func (r *powerRun) cutDuringInstall(ctx context.Context) error {
	n, installed, err := r.wipeFollower(ctx)
	if err != nil {
		return err
	}
	err = pollUntil(ctx, "a snapshot to arrive", func() (arriving bool) {
		_ = n.disk.walkFiles(func(path string, size int64) error {
			arriving = arriving || size > ballastBytes/4 && strings.HasPrefix(path, filepath.Join(n.dataDir(), "db"))
			return nil
		})
		return arriving
	})
	if err != nil {
		return err
	}
	r.sleepUpTo(200 * time.Millisecond)
	err = r.cutPower(r.tear, n)
	if !installed() {
		r.interrupted["installations"]++
	}
	return err
}

func (r *powerRun) cutAfterInstall(ctx context.Context) error {
	n, installed, err := r.wipeFollower(ctx)
	if err != nil {
		return err
	}
	if err := pollUntil(ctx, "a snapshot installation", installed); err != nil {
		return fmt.Errorf("%w; if the nodes have not truncated their logs, use a binary built with -tags chaos", err)
	}
	r.sleepUpTo(30 * time.Millisecond)
	return r.cutPower(r.tear, n)
}

// checkLedger checks that every node has the jobs, results and events that clients received.
func (r *powerRun) checkLedger(ctx context.Context) error {
	r.waitForJobs(ctx)
	submitted := r.jobWorkload.copyOutcomes()
	for _, n := range r.nodes {
		jobs, err := r.listJobs(ctx, n, client.Filter{Types: []string{"work"}})
		if err != nil {
			return err
		}
		checkAckedJobsExist(n.name, submitted, jobs, r.violations)
		for _, j := range jobs {
			if want, ok := r.results[j.ID]; ok && want != string(j.Result) {
				r.violations.add(powerInvariant, "job %d has the result %s on %s, but a client received %s", j.ID, j.Result, n.name, want)
			}
		}
		feed, err := readFeed(ctx, n)
		if err != nil {
			return err
		}
		checkFeedsMatch(n.name, feed, r.feedListener.events, r.violations)
	}
	if len(r.results) == 0 {
		return errors.New("no job completed between the cuts")
	}
	r.logf("checked %d acknowledged jobs, %d results and %d events; %d terms, %d snapshots installed",
		len(submitted.ackedIDsByToken), len(r.results), len(r.feedListener.events), checkOneLeaderPerTerm(r.nodes, r.violations), countSnapshotInstalls(r.nodes))
	r.verifyReplicas(ctx)
	r.stopAll(ctx)
	checkNoQuarantine(r.nodes, r.violations)
	return nil
}

// loseJobsWithoutSyncs is a control: the same cut must lose jobs if the nodes do not sync.
func (r *powerRun) loseJobsWithoutSyncs(ctx context.Context) error {
	const jobCount = 20
	r.agents = nil
	r.tear = nil
	for _, n := range r.nodes {
		if err := n.disk.remount(); err != nil {
			return err
		}
	}
	r.cluster.disableSyncs = true
	if err := r.healAndCheckRecovery(ctx, "disabling syncs"); err != nil {
		return err
	}
	for range jobCount {
		if _, err := r.client.Submit(ctx, api.Submission{Type: "unsynced"}); err != nil {
			return err
		}
	}
	if err := r.cutAll(ctx); err != nil {
		return err
	}
	r.cluster.disableSyncs = false
	if err := r.healAndCheckRecovery(ctx, "the control's power cut"); err != nil {
		return err
	}
	jobs, err := r.listJobs(ctx, r.nodes[0], client.Filter{Types: []string{"unsynced"}})
	if err != nil {
		return err
	}
	if len(jobs) == jobCount {
		return errors.New("control failed: nodes that do not sync lost no jobs")
	}
	r.logf("control: without syncs, the nodes lost %d of %d acknowledged jobs", jobCount-len(jobs), jobCount)
	return nil
}

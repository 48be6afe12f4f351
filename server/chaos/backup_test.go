//go:build linux

package chaos

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/backup/archive"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sys/objectstore"
	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/internal/testing/s3test"
	"github.com/orrery-io/orrery/sdk/go/client"
)

const (
	backupInvariant = 29
	backupURL       = "s3://" + s3test.Bucket + "/chaos"
	maxBackupLag    = 10 * time.Second
)

// backupRun runs jobs through faults, deletes every node, and rebuilds the cluster from its bucket.
type backupRun struct {
	*harness
	t        *testing.T
	rand     *rand.Rand
	client   *client.Client
	bucket   *processtest.Process
	archive  archive.Config
	keyFile  string
	running  map[string]*process
	samples  []stateSample
	stopLoad func()
	// The restore rolls back to restoredTo. It runs from restoreStart until restoreEnd.
	restoredTo, restoreStart, restoreEnd, deletedAt time.Time

	loadMu sync.Mutex // held during each submission, so locking it pauses the load
	acked  []ackedJob
}

type ackedJob struct {
	id          job.ID
	payload     int
	sent, acked time.Time
}

// stateSample is a verification of the live cluster, and the time of its response.
type stateSample struct {
	*api.Verification
	at job.Time
}

func runBackupMode(t *testing.T, o runOptions) {
	h := newSDKHarness(t, o)
	h.logf("mode %s, seed %d, directory: %s", o.mode, o.seed, h.workDir)
	h.cluster.useDefaultSettings = false // compact the log often
	h.cluster.retainLog = true           // the outage of the bucket must leave no gap
	r := &backupRun{harness: h, t: t, rand: rand.New(rand.NewPCG(o.seed, 9004)), bucket: s3test.Start(t), running: map[string]*process{}}
	r.client = newClient(client.Config{Addrs: h.shuffledAddrs(r.rand)})
	if err := r.configure(); err != nil {
		t.Fatal(err)
	}
	h.runPhases(t, backupInvariant, r.running,
		r.startLoad, r.awaitBackup, r.sample, r.restartLeader, r.sample,
		r.awaitBackup, r.restore, r.awaitBackup, r.sample,
		r.freezeBucket, r.restartLeader, r.sample, r.thawBucket, r.awaitBackup,
		r.restartLeader, r.sample, r.awaitBackup,
		r.deleteNodes, r.rebuild, r.checkJobs, r.awaitBackup, r.checkHashes)
}

func (r *backupRun) configure() error {
	r.keyFile = filepath.Join(r.t.TempDir(), "backup.key")
	public, keygenErr := exec.Command(r.orreryBinary, "backup", "keygen", r.keyFile).Output()
	r.t.Setenv("ORRERY_BACKUP_TO", backupURL)
	r.t.Setenv("ORRERY_BACKUP_ENCRYPT_TO", strings.TrimSpace(string(public)))
	keys, keyErr := backupfile.ReadIdentities(r.keyFile)
	store, err := objectstore.Open(backupURL)
	r.archive = archive.Config{Store: store, Keys: keys}
	return errors.Join(keygenErr, keyErr, err)
}

func (r *backupRun) startLoad(ctx context.Context) error {
	env, err := r.agentCredentials(ctx, r.client)
	if err != nil {
		return err
	}
	env = append(env, "ORRERY_ADDR="+strings.Join(r.shuffledAddrs(r.rand), ","))
	r.cliEnv = slices.Concat(env, []string{"ORRERY_TOKEN=" + rootToken})
	r.running["agent"], err = spawn(nil, "agent", filepath.Join(r.workDir, "agent.log"), env, r.orreryBinary, "agent", "start", "--id", "worker")
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	r.stopLoad = func() { cancel(); wg.Wait() }
	wg.Go(func() {
		for n := 1; ctxutil.Sleep(ctx, 5*time.Millisecond); n++ {
			r.loadMu.Lock()
			sent := time.Now()
			if j, err := r.client.Submit(ctx, api.Submission{Type: "echo", Payload: n}); err == nil {
				r.acked = append(r.acked, ackedJob{j.ID, n, sent, time.Now()})
			}
			r.loadMu.Unlock()
		}
	})
	return err
}

// sample records the live state hash at four random times.
func (r *backupRun) sample(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for range 4 {
		time.Sleep(time.Duration(r.rand.Int64N(int64(3 * time.Second))))
		if err := r.sampleOnce(ctx); err != nil {
			return fmt.Errorf("verify: %w", err)
		}
	}
	return nil
}

// sampleOnce verifies until two verifications have only an audit entry between them. The first one
// is then the last entry of its millisecond, so a time can select it.
func (r *backupRun) sampleOnce(ctx context.Context) error {
	r.loadMu.Lock()
	defer r.loadMu.Unlock()
	for previous := (stateSample{Verification: &api.Verification{}}); ; time.Sleep(5 * time.Millisecond) {
		v, err := r.client.Cluster.Verify(ctx)
		if err != nil {
			return err
		}
		if v.Index <= previous.Index+2 && len(previous.Hashes) > 0 {
			r.samples = append(r.samples, previous)
			return nil
		}
		previous = stateSample{v, job.TimeOf(time.Now())}
	}
}

// awaitBackup waits until the bucket can restore the cluster's current state.
func (r *backupRun) awaitBackup(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 90*time.Second)
	defer cancel()
	start := time.Now()
	v, err := r.client.Cluster.Verify(ctx)
	if err != nil {
		return err
	}
	for ctxutil.Sleep(ctx, 200*time.Millisecond) {
		if ranges, _ := archive.Ranges(ctx, r.archive.Store, nil); len(ranges) > 0 && ranges[len(ranges)-1].LastIndex >= v.Index {
			r.logf("the backup reached index %d in %.1f s", v.Index, time.Since(start).Seconds())
			return nil
		}
	}
	return fmt.Errorf("the backup did not reach index %d", v.Index)
}

func (r *backupRun) restore(context.Context) error {
	at := r.samples[len(r.samples)/2].at
	r.restoredTo, r.restoreStart = at.Time().Add(time.Millisecond), time.Now()
	err := r.orrery("restore", backupURL, "--at", at.String(), "--decrypt-with", r.keyFile, "--paused=false", "--yes")
	r.restoreEnd = time.Now()
	return err
}

// freezeBucket starts an outage that outlasts the nodes' request timeout.
func (r *backupRun) freezeBucket(context.Context) error {
	defer time.Sleep(2 * maxBackupLag)
	return r.bucket.Signal(syscall.SIGSTOP)
}

func (r *backupRun) thawBucket(context.Context) error { return r.bucket.Signal(syscall.SIGCONT) }

// deleteNodes first waits, so that checkJobs requires jobs that awaitBackup did not wait for.
func (r *backupRun) deleteNodes(context.Context) (err error) {
	defer r.stopLoad()
	time.Sleep(maxBackupLag + time.Duration(5000+r.rand.IntN(5000))*time.Millisecond)
	r.deletedAt = time.Now()
	for _, n := range r.nodes {
		r.killNode(n)
	}
	for _, n := range r.nodes {
		err = errors.Join(err, n.wipe())
	}
	return err
}

func (r *backupRun) rebuild(ctx context.Context) error {
	args := []string{"cluster", "recover", "--data", r.nodes[0].dataDir(), "--from-backup", backupURL, "--yes"}
	if r.orrery(args...) == nil {
		return errors.New("the backup is readable without its key")
	}
	if err := r.orrery(append(args, "--decrypt-with", r.keyFile)...); err != nil {
		return err
	}
	for _, n := range r.nodes {
		if err := errors.Join(r.startNode(n), r.cluster.waitReady(ctx, n, time.Minute)); err != nil {
			return err
		}
	}
	return nil
}

func (r *backupRun) checkJobs(ctx context.Context) error {
	jobs, err := r.listJobs(ctx, r.nodes[0], client.Filter{Types: []string{"echo"}})
	if err != nil {
		return err
	}
	payloads, counts, lag := map[job.ID]string{}, map[string]int{}, time.Duration(0)
	for _, j := range jobs {
		payloads[j.ID] = string(j.Payload)
		counts[j.State.String()]++
	}
	for _, j := range r.acked {
		found, afterTarget := payloads[j.id] == fmt.Sprint(j.payload), j.sent.After(r.restoredTo)
		switch {
		case found && afterTarget && j.acked.Before(r.restoreStart):
			return fmt.Errorf("the rebuild revived job %d, which the restore had discarded", j.id)
		case found:
		case afterTarget && j.sent.Before(r.restoreEnd):
			counts["discarded"]++
		default:
			counts["lost"]++
			if lag = max(lag, r.deletedAt.Sub(j.acked)); lag > maxBackupLag {
				return fmt.Errorf("job %d is lost, but was acknowledged %s before the nodes were deleted", j.id, lag)
			}
		}
	}
	r.logf("%d acknowledged jobs: %v; the last %.1f s are lost", len(r.acked), counts, lag.Seconds())
	if counts["completed"] == 0 || counts["discarded"] == 0 || r.deletedAt.Sub(r.acked[len(r.acked)-1].acked) > maxBackupLag/2 {
		return errors.New("the load did not run throughout the test")
	}
	return nil
}

func (r *backupRun) checkHashes(ctx context.Context) error {
	for _, s := range r.samples {
		path := filepath.Join(r.t.TempDir(), "restored")
		r.archive.At = s.at
		info, err := archive.Restore(ctx, path, r.archive)
		if err == nil && info.AppliedIndex == s.Index+1 { // leave out the audit entry
			r.archive.At = info.CreatedAt - 1
			info, err = archive.Restore(ctx, path, r.archive)
		}
		if err != nil {
			return fmt.Errorf("restore to %s: %w", s.at, err)
		}
		got := hex.EncodeToString(fsmtest.BackupStateHash(r.t, path))
		for node, want := range s.Hashes {
			if got != want || info.AppliedIndex != s.Index {
				return fmt.Errorf("%s restores to hash %s at index %d, but %s had %s at index %d", s.at, got, info.AppliedIndex, node, want, s.Index)
			}
		}
	}
	r.logf("%d restored states match the live cluster's hashes", len(r.samples))
	return nil
}

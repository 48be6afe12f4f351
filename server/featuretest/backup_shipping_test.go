package featuretest_test

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/cluster/backup/archive"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/sys/objectstore"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/recovery"
	"github.com/orrery-io/orrery/server/simtest"
)

// backupFailure ignores the condition about the local disk, which every temporary directory causes.
func backupFailure(r *api.HealthReport) string {
	for i := range r.Conditions {
		if c := &r.Conditions[i]; c.ID == api.ConditionBackupLagging {
			return c.Cause
		}
	}
	return ""
}

func (p healthProbe) backupFails(text string) {
	p.t.Helper()
	p.await("a backup failure with "+text, func(r *api.HealthReport) bool { return strings.Contains(backupFailure(r), text) })
}

func (p healthProbe) backupRecovered() {
	p.t.Helper()
	p.await("the backup recovers", func(r *api.HealthReport) bool {
		return backupFailure(r) == "" && r.Checked(api.ConditionBackupLagging, "")
	})
}

func TestBackupOnLocalDiskIsReported(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		p := startProbedNode(t, sim, func(cfg *server.Config) { cfg.BackupTo = t.TempDir() })
		p.reported("backup_lagging/local_disk", "would be lost with that node")
	})
}

// TestShippingSurvivesCompaction compacts every node's log while the location is unusable.
func TestShippingSurvivesCompaction(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
			ctx, dir, key := t.Context(), t.TempDir(), succeeds(age.GenerateHybridIdentity())(t)
			nodes := sim.Start(size, func(cfg *server.Config) { cfg.BackupTo, cfg.BackupEncryptTo = dir, []string{key.Recipient().String()} })
			for _, n := range nodes {
				n.Stop()
				overrideRaftConfig(n, func(cfg *cluster.Config) { cfg.TrailingLogs, cfg.MaxRetainedLogBytes = 4, 1<<20 })
				n.Start()
			}
			store, p := succeeds(objectstore.Open(dir))(t), healthProbe{t, sim, sim.Client()}
			p.set("health_grace", "1s")
			outage := func(payloadBytes, wantBases int) {
				time.Sleep(10 * time.Second)
				mustSucceed(t, os.Rename(dir, dir+".away"))
				writeFile(t, dir, "")
				payload := make([]byte, payloadBytes)
				rand.Read(payload)
				for range 70 {
					p.submit(api.Submission{Type: "none", Payload: job.JSON(strconv.Quote(base64.StdEncoding.EncodeToString(payload)))})
				}
				p.backupFails("not a directory")
				for range 2 { // the second compaction moves the entries to the retained log
					p.submit(api.Submission{Type: "none"})
					time.Sleep(time.Second)
					for _, n := range nodes {
						p.must(n.RaftNode.Snapshot(ctx))
					}
				}
				crashAndRestartLeader(sim)
				mustSucceed(t, errors.Join(os.Remove(dir), os.Rename(dir+".away", dir)))
				time.Sleep(10 * time.Second)
				p.backupRecovered()
				if bases := succeeds(filepath.Glob(filepath.Join(dir, "*", "base", "*")))(t); len(bases) != wantBases {
					t.Fatalf("%d nodes: got the bases %v, want %d", size, bases, wantBases)
				}
			}
			outage(1, 1)
			for _, n := range nodes {
				p.submit(api.Submission{Type: "none"})
				time.Sleep(time.Second)
				p.must(n.RaftNode.Snapshot(ctx))
				if status := n.RaftNode.Status(); status.LastLogIndex-status.FirstLogIndex > 70 {
					t.Errorf("shipped entries were not compacted: %+v", status)
				}
			}
			if size == 1 {
				outage(130<<10, 2) // exceeds the limit
			}

			last := p.submit(api.Submission{Type: "none"})
			sim.Leader().Stop()
			info, err := archive.Restore(ctx, filepath.Join(t.TempDir(), "restored"), archive.Config{Store: store, Keys: backupfile.Identities{key}})
			if err != nil || info.LastID < last {
				t.Errorf("after a clean shutdown: got %+v, %v; want job %d", info, err, last)
			}
			for _, o := range succeeds(store.List(ctx, ""))(t) {
				if !strings.Contains(o.Name, "/head/") && !backupfile.IsEncrypted(filepath.Join(dir, o.Name)) {
					t.Errorf("%s is not encrypted", o.Name)
				}
			}
		})
	}
}

func TestBackupToIsMissingOnOneNode(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		first := sim.Start(1)[0]
		other := sim.AddNode(func(cfg *server.Config) { cfg.Join, cfg.BackupTo = []string{first.ClusterAddr()}, t.TempDir() })
		other.Start()
		defer other.Stop()
		sim.AwaitVoters(first, other)
		p := healthProbe{t, sim, first.Client}
		p.set("health_grace", "1s")
		p.backupFails("runs without --backup-to")
		p.must(first.RaftNode.TransferLeadership(t.Context(), other.ID()))
		p.backupFails("will stop if node " + first.ID())
	})
}

func TestUnmountedBackupIsReportedByEveryLeader(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		dir := t.TempDir()
		nodes := sim.Start(3, func(cfg *server.Config) { cfg.BackupTo = dir })
		p := healthProbe{t, sim, sim.Client()}
		p.set("health_grace", "1s")
		time.Sleep(10 * time.Second)
		first := sim.Leader()
		followers := first.Others()
		for _, n := range nodes {
			n.Crash()
		}
		mustSucceed(t, errors.Join(os.Rename(dir, dir+".away"), os.Mkdir(dir, 0o700)))
		for _, n := range followers {
			mustSucceed(t, n.Launch())
		}
		for _, n := range followers {
			n.AwaitReady()
		}
		first.Start()
		p.backupFails("mount its file system")
		mustSucceed(t, errors.Join(os.Remove(dir), os.Rename(dir+".away", dir))) // fails unless dir is empty
		p.backupRecovered()

		mustSucceed(t, os.Truncate(succeeds(filepath.Glob(filepath.Join(dir, "*", "base", "*")))(t)[0], 0))
		time.Sleep(20 * time.Second)
		p.backupFails("was damaged")
	})
}

func TestRebuiltClusterIsTreatedAsPossibleDrill(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		var heartbeats atomic.Int64
		monitor := sim.Host.StartServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { heartbeats.Add(1) }))
		n := sim.Start(1, withLocalWebhooks, func(cfg *server.Config) {
			cfg.BackupTo = t.TempDir()
			cfg.HeartbeatURLFile, cfg.HeartbeatEvery = tempFile(t, monitor.URL), time.Second
		})[0]
		time.Sleep(10 * time.Second)
		n.Crash()
		ctx, path := t.Context(), filepath.Join(t.TempDir(), "restored")
		source := archive.Config{Store: succeeds(objectstore.Open(n.Config.BackupTo))(t)}
		succeeds(archive.Restore(ctx, path, source))(t)
		mustSucceed(t, os.RemoveAll(n.Config.Data))
		r := succeeds(recovery.Open(ctx, recovery.Config{Data: n.Config.Data, Backup: path, Paused: true}))(t)
		succeeds(r.Run(ctx))(t)
		mustSucceed(t, r.Close())
		heartbeats.Store(0)
		n.Start()
		time.Sleep(10 * time.Second)
		if _, err := archive.Restore(ctx, path, source); !errors.As(err, new(*archive.AmbiguousError)) || heartbeats.Load() > 0 {
			t.Errorf("while paused: got %v and %d heartbeats; want a choice and no heartbeats", err, heartbeats.Load())
		}
		succeeds(n.Client.Cluster.Resume(ctx, client.ResumeOptions{}))(t)
		time.Sleep(10 * time.Second)
		if _, err := archive.Restore(ctx, path, source); !errors.As(err, new(*archive.AmbiguousError)) || heartbeats.Load() == 0 {
			t.Errorf("after resuming: got %v and %d heartbeats; want a choice and heartbeats", err, heartbeats.Load())
		}
	})
}

func TestDrillContactsProductionOnlyWhenResumed(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		ctx, path := t.Context(), filepath.Join(t.TempDir(), "backup")
		production := sim.Start(1)[0]
		succeeds(production.Client.Cluster.Backup(ctx, path, nil))(t)
		drill := sim.AddNode(func(cfg *server.Config) { cfg.Join = []string{production.ClusterAddr()} })
		r := succeeds(recovery.Open(ctx, recovery.Config{Data: drill.Config.Data, Backup: path, Paused: true}))(t)
		succeeds(r.Run(ctx))(t)
		mustSucceed(t, r.Close())
		drill.Start()
		defer drill.Stop()
		conflicts := func() []string {
			time.Sleep(20 * time.Second)
			return succeeds(production.RaftNode.Members(ctx))(t)[0].Conflicts
		}
		if got := conflicts(); len(got) > 0 {
			t.Errorf("a paused drill caused the conflicts %q", got)
		}
		succeeds(drill.Client.Cluster.Resume(ctx, client.ResumeOptions{}))(t)
		if len(conflicts()) == 0 {
			t.Error("a resumed drill caused no conflict")
		}
	})
}

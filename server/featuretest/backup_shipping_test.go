package featuretest_test

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/cluster/backup/archive"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/sys/objectstore"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/simtest"
)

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
				p.reported("backup_lagging", "not a directory")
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
				p.cleared("backup_lagging")
				if bases := succeeds(archive.List(ctx, store, archive.Base))(t); len(bases) != wantBases {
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
				if o.Name != "head" && !backupfile.IsEncrypted(filepath.Join(dir, o.Name)) {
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
		p.reported("backup_lagging", "runs without --backup-to")
		p.must(first.RaftNode.TransferLeadership(t.Context(), other.ID()))
		p.reported("backup_lagging", "will stop if node "+first.ID())
	})
}

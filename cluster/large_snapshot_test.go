//go:build long

package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/transport"
	"github.com/orrery-io/orrery/fsm/command"
)

// tcpNetwork connects nodes over loopback TCP and resolves their addresses by node ID.
type tcpNetwork struct {
	mu    sync.Mutex
	addrs map[string]string
}

func (n *tcpNetwork) listen(t *testing.T, id string) raft.Transport {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	n.mu.Lock()
	n.addrs[id] = l.Addr().String()
	n.mu.Unlock()
	return transport.New(transport.Config{Listener: l, Dial: func(ctx context.Context, node, _ string) (net.Conn, error) {
		n.mu.Lock()
		addr := n.addrs[node]
		n.mu.Unlock()
		return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	}})
}

// fillDatabase submits jobs with random payloads until the database files reach size bytes.
func (c *dbCluster) fillDatabase(t *testing.T, size int64) (jobs int) {
	t.Helper()
	random := rand.NewChaCha8([32]byte{1})
	i := c.awaitLeaderIndex(t)
	n := c.node(i)
	for {
		var dbs []string
		if jobs%1000 == 0 {
			var err error
			if dbs, err = filepath.Glob(filepath.Join(c.dataDirs[i], "db", "gen-*", "state.db*")); err != nil {
				t.Fatal(err)
			}
			sum := int64(0)
			for _, path := range dbs {
				if info, err := os.Stat(path); err == nil {
					sum += info.Size()
				}
			}
			if sum >= size {
				return jobs
			}
		}
		batch := &command.SubmitAll{Jobs: make([]command.Submit, 25)}
		for i := range batch.Jobs {
			payload := make([]byte, 3000)
			_, _ = random.Read(payload)
			s := testSpec("1")
			s.Payload, s.PayloadBytes = nil, payload
			batch.Jobs[i].Spec = s
		}
		if _, err := n.Propose(t.Context(), command.Item{Command: batch}); err != nil {
			t.Fatal(err)
		}
		jobs += len(batch.Jobs)
	}
}

// TestLargeSnapshotInstall sends a snapshot over TCP, under load, to a new node and to a node that
// was offline while the log was compacted. ORRERY_LARGE_INSTALL overrides the size of the database,
// in MiB.
func TestLargeSnapshotInstall(t *testing.T) {
	t.Parallel()
	mib, err := strconv.ParseInt(cmp.Or(os.Getenv("ORRERY_LARGE_INSTALL"), "16"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	network := &tcpNetwork{addrs: map[string]string{}}
	c := newRealTimeDBCluster(t, 3, 1, func(_ int, cfg *Config) {
		cfg.Transport = network.listen(t, cfg.ID)
		cfg.ElectionTimeout = 3 * time.Second
		cfg.TrailingLogs, cfg.SnapshotThresholdBytes, cfg.SnapshotLogRetention = 8, 1<<40, time.Minute
	})
	l := c.awaitLeaderIndex(t)
	offline := (l + 1) % 3
	c.submitJob(t, l, "0")
	c.stop(t, offline)
	start := time.Now()
	jobs := c.fillDatabase(t, mib<<20)
	t.Logf("submitted %d jobs (%d MiB) in %s", jobs, mib, time.Since(start))
	c.compactLogs(t)

	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	var submitted atomic.Int64
	for range 4 {
		load.Go(func() {
			for ctx.Err() == nil {
				_, err := c.node(l).Propose(ctx, validSubmitItem("1"))
				switch {
				case err == nil:
					submitted.Add(1)
				case ctx.Err() == nil && !errors.Is(err, job.ErrNotLeader) && !errors.Is(err, job.ErrOutcomeUnknown) && job.KindOf(err) != job.Overloaded:
					t.Error(err)
				}
			}
		})
	}
	start = time.Now()
	c.start(t, offline)
	index, err := c.node(l).ReadIndex(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := c.node(offline).machine.WaitApplied(t.Context(), index); err != nil {
		t.Fatal(err)
	}
	t.Logf("the offline node caught up after %s; %d jobs were submitted in that time", time.Since(start), submitted.Load())
	start = time.Now()
	c.addVoter(t, 3)
	t.Logf("the new node joined after %s; %d jobs were submitted in total", time.Since(start), submitted.Load())
	stop()
	load.Wait()
	if now := c.awaitLeaderIndex(t); now != l {
		t.Logf("the leader changed from node %d to node %d, probably because the machine is busy", l, now)
	} else if n := c.node(l).machine.snapshotCopies.Load(); n != 1 {
		t.Errorf("the leader copied its database %d times, want 1", n)
	}
	for i := range c.nodes {
		if n := c.node(i); n.machine.snapshotCopies.Load() > 0 && i != l && c.awaitLeaderIndex(t) == l {
			t.Errorf("follower %d copied its database", i)
		}
	}
	start = time.Now()
	v := c.verifyReplicasEqual(t)
	t.Logf("verification took %s and compared %v nodes", time.Since(start), fmt.Sprint(len(v.Hashes)))
	for _, i := range []int{offline, 3} {
		c.stop(t, i)
		c.start(t, i)
		if n := c.node(i).machine.appliedEntryCount.Load(); n > 10 {
			t.Errorf("node %d replayed %d entries, want at most 10", i, n)
		}
	}
	c.verifyReplicasEqual(t)
}

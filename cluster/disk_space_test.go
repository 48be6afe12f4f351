package cluster

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/disk"
)

func TestDiskLevelFollowsTheMajority(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "three nodes", func(t *testing.T) {
		var levels sync.Map
		c := newMemCluster(t, 3, func(cfg *Config) {
			id := cfg.ID
			cfg.DiskLevel = func() disk.SpaceLevel {
				level, _ := levels.LoadOrStore(id, disk.OK)
				return level.(disk.SpaceLevel)
			}
		})
		c.submitJob("1")
		leader := c.awaitLeader()
		followers := withoutID([]string{"n1", "n2", "n3"}, leader.cfg.ID)
		expect := func(when string, want disk.SpaceLevel) {
			t.Helper()
			time.Sleep(3 * time.Second)
			_, err := leader.Propose(t.Context(), newSubmitItem(when))
			if got := leader.DiskLevel(); got != want || errors.Is(err, errDiskLow) != (want != disk.OK) {
				t.Errorf("%s: got disk level %d and submission error %v, want level %d", when, got, err, want)
			}
			if _, err := leader.Propose(t.Context(), command.Item{Command: &command.Cancel{Job: 1}}); err != nil {
				t.Errorf("%s: a cancellation returned %v", when, err)
			}
		}
		levels.Store(followers[0], disk.Full)
		expect("one node is full", disk.OK)
		levels.Store(leader.cfg.ID, disk.Low)
		expect("two nodes are short of space", disk.Low)
		levels.Store(leader.cfg.ID, disk.OK)
		expect("the leader has space again", disk.OK)
		if err := c.stop(followers[1]); err != nil {
			t.Fatal(err)
		}
		expect("the full node is needed for the quorum", disk.Full)
	})
}

// A node measures its disk level only after data has been written, which is too late to stop a
// burst of writes. The disk allowance must therefore limit the burst, whichever node receives it.
func TestBurstIsLimitedToTheQuorumDiskAllowance(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "three nodes", func(t *testing.T) {
		const size, fits = 100 << 10, 4
		var leaderID atomic.Value
		c := newMemCluster(t, 3, func(cfg *Config) {
			id := cfg.ID
			cfg.DiskAllowance = func() disk.WriteAllowance {
				if leaderID.Load() == id {
					return disk.UnlimitedWriteAllowance
				}
				return disk.WriteAllowance{NewWorkBytes: fits*size + size/2, AnyWriteBytes: 100 * size}
			}
		})
		c.submitJob("1")
		leader := c.awaitLeader()
		leaderID.Store(leader.cfg.ID)
		submitBytes := func(n *testNode, size int) error {
			_, err := n.Propose(t.Context(), command.Item{Command: &command.Submit{Spec: model.Spec{Type: "t", Payload: make([]byte, size)}}})
			return err
		}
		for _, id := range []string{"n1", "n2", "n3"} {
			time.Sleep(3 * time.Second)
			var accepted atomic.Int32
			var clients sync.WaitGroup
			for range 20 {
				clients.Go(func() {
					if err := submitBytes(c.runningNode(id), size); err == nil {
						accepted.Add(1)
					} else if !errors.Is(err, errWriteBurstExceedsDisk) {
						t.Errorf("a submission to %s returned %v", id, err)
					}
				})
			}
			clients.Wait()
			if n := accepted.Load(); n == 0 || n > fits {
				t.Errorf("%s accepted %d submissions, want 1 to %d", id, n, fits)
			}
			if _, err := leader.Propose(t.Context(), command.Item{Command: &command.Cancel{Job: 1}}); err != nil {
				t.Errorf("a cancellation returned %v", err)
			}
		}
		time.Sleep(3 * time.Second)
		if err := submitBytes(leader, 2*fits*size); !errors.Is(err, errRequestExceedsDisk) {
			t.Errorf("a submission that can never fit returned %v", err)
		}
	})
}

// Another process takes the free space just before a burst, so no periodic check has noticed yet.
func TestBurstIsLimitedAfterSuddenLossOfDiskSpace(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "one node", func(t *testing.T) {
		const size = diskRefreshBytes / 4
		var actual, measured atomic.Pointer[disk.WriteAllowance]
		actual.Store(&disk.UnlimitedWriteAllowance)
		measured.Store(actual.Load())
		c := newMemCluster(t, 1, func(cfg *Config) {
			cfg.DiskAllowance = func() disk.WriteAllowance { return *measured.Load() }
			cfg.RefreshDiskAllowance = func() { measured.Store(actual.Load()) }
		})
		c.submitJob("1")
		actual.Store(&disk.WriteAllowance{NewWorkBytes: 2 * size, AnyWriteBytes: 2 * size})
		accepted := 0
		for range 20 {
			if _, err := c.awaitLeader().Propose(t.Context(), newSubmitItem(strings.Repeat("1", size))); err == nil {
				accepted += size
			} else if !errors.Is(err, errWriteBurstExceedsDisk) {
				t.Fatal(err)
			}
		}
		if accepted > diskRefreshBytes {
			t.Errorf("the leader accepted %d bytes, want at most %d", accepted, diskRefreshBytes)
		}
	})
}

func TestUploadsCannotFillTheDisk(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "three nodes", func(t *testing.T) {
		const size = 100 << 10
		var allowance, level atomic.Int32
		c := newMemCluster(t, 3, func(cfg *Config) {
			cfg.DiskLevel = func() disk.SpaceLevel { return disk.SpaceLevel(level.Load()) }
			cfg.DiskAllowance = func() disk.WriteAllowance {
				return disk.WriteAllowance{NewWorkBytes: int64(allowance.Load()), AnyWriteBytes: 100 * size}
			}
		})
		follower := c.runningNode(c.otherRunningNodeID(c.awaitLeader().cfg.ID))
		expect := func(what string, cmd command.Command, want error) {
			t.Helper()
			time.Sleep(3 * time.Second)
			results, err := follower.Propose(t.Context(), command.Item{Command: cmd})
			if err == nil {
				err = results[0].Error()
			}
			if !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", what, err, want)
			}
		}
		digest := "sha256:" + strings.Repeat("0", 64)
		start := &command.StartUpload{Upload: "u", Digest: digest, Size: size, Retention: job.Hour, QuotaBytes: 100 * size}
		chunk := &command.AppendUpload{Upload: "u", Digest: digest, Data: make([]byte, size)}

		allowance.Store(size / 2)
		expect("an upload that does not fit", start, errDiskLow)
		allowance.Store(2 * size)
		expect("an upload that fits", start, nil)
		level.Store(int32(disk.Low))
		expect("a chunk after other writes have taken the space", chunk, errDiskLow)
		level.Store(int32(disk.OK))
		expect("a chunk that fits", chunk, nil)
		allowance.Store(size / 2)
		expect("an upload of stored content", &command.StartUpload{Upload: "v", Digest: machinetest.StoredArtifact, Size: size}, nil)
	})
}

// A follower forwards a large Propose call to the leader in chunks. If the leader accepts the first
// chunk and rejects later ones, the results must show which items were committed.
func TestForwardedCallReportsRejectedChunks(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "three nodes", func(t *testing.T) {
		c := newMemCluster(t, 3, func(cfg *Config) {
			cfg.DiskAllowance = func() disk.WriteAllowance {
				return disk.WriteAllowance{NewWorkBytes: maxForwardChunkBytes, AnyWriteBytes: 10 * maxForwardChunkBytes}
			}
		})
		c.submitJob("1")
		large := func() command.Item { return newSubmitItem(strings.Repeat("1", maxForwardChunkBytes*3/4)) }
		results, err := c.runningNode(c.otherRunningNodeID(c.awaitLeader().cfg.ID)).Propose(t.Context(), large(), large(), large())
		if err != nil || len(results) != 3 {
			t.Fatalf("got %d results and error %v, want 3 results", len(results), err)
		}
		if results[0].Err != nil || job.KindOf(results[1].Err) != job.Overloaded || job.KindOf(results[2].Err) != job.Overloaded {
			t.Errorf("the results are %v, %v and %v, want one success and two rejections", results[0].Err, results[1].Err, results[2].Err)
		}
	})
}

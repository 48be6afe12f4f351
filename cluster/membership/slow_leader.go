package membership

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

const (
	// minDiskSpeedup is how many times as fast as the leader's disk another must be to justify an election.
	minDiskSpeedup = 4
	// handoverRetryDelay separates attempts, because each one interrupts writes.
	handoverRetryDelay = 30 * time.Second
)

// fasterVoter returns the voter that should take over from a leader with a slow disk, or "". healthy
// lists the other voters that have caught up.
//
// The faster voters must form a quorum, or commits would still wait for a slow disk. A disk that was
// recently slow does not count, because it may have recovered only by shedding the leader's load.
func fasterVoter(leader logstore.DiskSpeed, voters int, healthy []Follower) string {
	faster := slices.DeleteFunc(slices.Clone(healthy), func(f Follower) bool {
		disk := f.LastReport.DiskSpeed
		return disk.RecentlySlow || disk.Latency*minDiskSpeedup > leader.Latency
	})
	if len(faster) < quorumSize(voters) {
		return ""
	}

	faster = slices.DeleteFunc(faster, func(f Follower) bool { return f.LastReport.Draining })
	if len(faster) == 0 {
		return ""
	}
	return slices.MinFunc(faster, func(a, b Follower) int {
		return cmp.Compare(a.LastReport.DiskSpeed.Latency, b.LastReport.DiskSpeed.Latency)
	}).ID
}

// handOverIfSlow transfers leadership if this node's disk is slowing the cluster down.
func (r *reconciler) handOverIfSlow(ctx context.Context) error {
	m := r.manager
	disk := m.cfg.LogStore.DiskSpeed()
	if !disk.Slow || time.Since(r.lastHandoverAt) < handoverRetryDelay {
		return nil
	}

	// The transfer could time out behind a write that started before the disk counted as slow. Later
	// writes are not in the background.
	if m.cfg.LogStore.IsWritingInBackground() {
		return nil
	}

	voters := VoterIDs(RaftServers(r.raft))
	targetID := fasterVoter(disk, len(voters), r.healthyFollowers(voters))
	if targetID == "" {
		return nil
	}

	m.log.WarnContext(ctx, "transferring leadership to a node with a faster disk", obs.PeerNode(targetID), obs.Elapsed(disk.Latency))
	_, err := m.transferTo(ctx, r.raft, r.health, targetID)
	r.lastHandoverAt = time.Now()
	return err
}

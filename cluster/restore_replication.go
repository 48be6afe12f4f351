package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/text/remedy"
)

// During a restore, the leader replaces its own state before the followers receive the backup. If a
// majority then fails to install the backup, the cluster is stuck. The leader cannot commit
// anything, and its longer log keeps the other nodes from being elected.
//
// This file has two safeguards. Before the restore, the leader checks the followers' disk space.
// During the restore, it monitors the transfer, and abandons the restore if the transfer stalls.

// checkDiskSpaceOnAllNodes returns an error if any live node lacks the space for one more copy of a
// backup of the given size. Followers need the space to receive the backup. The leader needs the
// space to try the restore on a copy.
func (re *restorer) checkDiskSpaceOnAllNodes(size int64) error {
	var full []string
	check := func(id string, free, reserve int64) {
		if need := backupfile.FreeBytesNeeded(size, reserve); free < need {
			full = append(full, fmt.Sprintf("%s (%d MiB free) needs %d MiB", id, free>>20, disk.CeilMiB(need)))
		}
	}

	if free, err := re.cfg.measureDiskFree(re.cfg.LogDir); err == nil {
		check(re.cfg.ID, free, re.cfg.DiskReserveBytes())
	}
	for _, f := range re.node.membership.Followers() {
		if f.Alive && f.LastReport.DiskFreeBytes > 0 {
			check(f.ID, f.LastReport.DiskFreeBytes, f.LastReport.DiskReserveBytes)
		}
	}

	if len(full) == 0 {
		return nil
	}
	return job.Errorf(job.Unavailable, "disk_full",
		"nothing was restored, because there is no disk space for another copy of the %d MiB backup: %s",
		disk.CeilMiB(size), strings.Join(full, ", ")).
		WithHint("add disk space on these nodes, or rebuild the cluster on disks that have room for two copies of the backup plus --disk-reserve: " +
			remedy.RebuildSteps)
}

// The leader abandons a restore if the followers make no progress for too long. The limit is
// restoreStallTimeout plus the time that a follower needs to validate the backup. That time is
// estimated from backupCheckBytesPerSecond.
const (
	restoreStallTimeout       = time.Minute
	backupCheckBytesPerSecond = 16 << 20
)

// abandonRestoreIfStalled monitors the transfer of a restored backup to the followers, and abandons
// the restore if it stalls. The caller cancels ctx when a majority has the backup or leadership is
// lost.
func (re *restorer) abandonRestoreIfStalled(ctx context.Context, r *raft.Raft) {
	// A voter makes progress when it exceeds its highest byte count so far in a phase of the transfer.
	// A transfer that keeps restarting from the beginning therefore counts as stalled.
	type step struct {
		voter string
		phase api.SnapshotPhase
	}
	maxBytes, lastProgress := map[step]int64{}, time.Now()

	for ctxutil.Sleep(ctx, membership.PollInterval) {
		marker := re.node.snapshotStore.MarkerPosition()
		restoredIndex, backupBytes, err := re.node.logStore.PendingRestore()
		if err != nil {
			re.log.WarnContext(ctx, "cannot check the progress of the restore", obs.Err(err))
			continue
		}
		if restoredIndex == 0 || restoredIndex != marker.Index {
			lastProgress = time.Now() // the leader is still installing the backup itself, which counts as progress
			continue
		}

		for _, f := range re.node.membership.PollAll(ctx, r) {
			progress := f.LastReport.SnapshotProgress
			if !f.Voter || progress == nil {
				continue
			}
			if key := (step{f.ID, progress.Phase}); progress.Bytes > maxBytes[key] {
				maxBytes[key] = progress.Bytes
				lastProgress = time.Now()
			}
		}

		checkTime := time.Duration(backupBytes/backupCheckBytesPerSecond) * time.Second
		isStalled := time.Since(lastProgress) >= restoreStallTimeout+checkTime
		if isStalled && ctx.Err() == nil && r.State() == raft.Leader {
			re.log.ErrorContext(ctx, "abandoning the restore because a majority of nodes did not install the backup",
				obs.LogIndex(marker.Index), obs.Elapsed(time.Since(lastProgress)))
			re.node.stopAndResyncOnRestart(marker)
			return
		}
	}
}

// awaitRestoreCommitted is called at the start of a leader's term. It waits until all earlier log
// entries are applied, and returns false if the wait fails.
//
// If this node has restored a backup that is not committed yet, awaitRestoreCommitted also monitors
// the transfer of the backup to the followers. If the transfer stalls, it abandons the restore.
func (re *restorer) awaitRestoreCommitted(ctx context.Context, r *raft.Raft) bool {
	restoredIndex, _, err := re.node.logStore.PendingRestore()
	if err != nil {
		re.node.lifecycle.fail(err)
		return false
	}
	if restoredIndex == 0 || re.cfg.Peers == nil {
		return re.node.leaderLoop.awaitBarrier(ctx, r)
	}

	monitorCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	go re.abandonRestoreIfStalled(monitorCtx, r)
	if !re.node.leaderLoop.awaitBarrier(ctx, r) {
		return false
	}
	return re.node.logStore.SetUint64(logstore.KeyPendingRestore, 0) == nil
}

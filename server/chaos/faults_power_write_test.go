//go:build linux

package chaos

import (
	"context"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// stalledWriteDuration is long enough for a follower to store an entry on a busy machine, and too short
// for the leader to treat its disk as hung.
const stalledWriteDuration = time.Second

func powerDuringWriteFault(name string, allNodes bool) fault {
	return fault{
		name: name, baseDuration: stalledWriteDuration, minNodes: 3, needsOwnDisk: true,
		inject: func(ctx context.Context, h *harness, r *rand.Rand, _ time.Duration) error {
			_, err := h.cutPowerDuringWrite(ctx, r, nil, allNodes)
			return err
		},
	}
}

// cutPowerDuringWrite cuts the power of the leader, or of all nodes, while the leader is writing an entry
// that only one follower has stored. The other nodes then continue without that follower, so the entry is
// lost, and must not have been committed. The result reports whether the cut dropped such an entry.
func (ha *harness) cutPowerDuringWrite(ctx context.Context, r, tear *rand.Rand, allNodes bool) (dropped bool, _ error) {
	leader, err := ha.waitForLeader(ctx)
	if err != nil {
		return false, err
	}
	followers := slices.DeleteFunc(slices.Clone(ha.nodes), func(n *node) bool { return n == leader })
	holder := followers[r.IntN(len(followers))]
	ha.isolateOnly(slices.DeleteFunc(followers, func(n *node) bool { return n == holder })...)

	victims := []*node{leader}
	if allNodes {
		victims = ha.nodes
	}
	replicatedIndex, err := ha.killDuringWrite(ctx, leader, holder, victims)
	if err != nil {
		return false, err
	}
	ha.isolateOnly(holder)
	if err := ha.cutPower(tear, victims...); err != nil {
		return false, err
	}

	storedIndex, err := lastStoredIndex(leader)
	if err != nil {
		return false, err
	}
	ha.logf("  the log of %s ends at %d, and the log of its follower %s at %d", leader.name, storedIndex, holder.name, replicatedIndex)

	if err := ha.startStoppedProcesses(); err != nil {
		return false, err
	}
	_, err = ha.submitProbeUntilAcked(ctx, commitAfterRestartTimeout)
	return storedIndex < replicatedIndex, err
}

// killDuringWrite freezes the leader's disk, submits a job and kills the victims. It returns the last index
// of the follower's log.
func (ha *harness) killDuringWrite(ctx context.Context, leader, follower *node, victims []*node) (_ uint64, err error) {
	if err := leader.disk.freeze(); err != nil {
		return 0, err
	}
	// A process cannot exit while it waits for a frozen disk. After the thaw, it exits without syncing.
	defer func() { err = errors.Join(err, leader.disk.thaw()) }()

	stallCtx, cancel := context.WithTimeout(ctx, stalledWriteDuration)
	defer cancel()
	_, _ = newClient(client.Config{Addr: leader.httpAddr}).Submit(stallCtx, api.Submission{Type: "probe", Queue: "probes"})
	<-stallCtx.Done()

	status, err := ha.cluster.fetchStatus(ctx, follower)
	for _, n := range victims {
		n.allowExit()
		_ = n.process().Signal(syscall.SIGKILL)
	}
	return status.LogLast, err
}

// lastStoredIndex returns the index of the last entry on the disk of a stopped node.
func lastStoredIndex(n *node) (uint64, error) {
	log, err := logstore.OpenReadOnly(filepath.Join(n.dataDir(), "raft"))
	if err != nil {
		return 0, err
	}
	last, err := log.LastIndex()
	return last, errors.Join(err, log.Close())
}

//go:build linux

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/orrery-io/orrery/sdk/go/client"
)

// jobsBeforeCut is the number of jobs that cutPowerAfterCommit submits.
const jobsBeforeCut = 5

func powerAfterCommitFault(name string, cutsLeader bool) fault {
	return fault{
		name: name, baseDuration: time.Second, minNodes: 3, needsOwnDisk: true,
		inject: func(ctx context.Context, h *harness, r *rand.Rand, _ time.Duration) error {
			return h.cutPowerAfterCommit(ctx, r, nil, cutsLeader)
		},
	}
}

// cutPowerAfterCommit commits jobs on a bare majority, and cuts the power of the leader or of a follower in
// that majority. The cluster then continues without the rest of the majority, so the jobs survive only if
// that one node has synced them. After any other cut, the remaining copies would hide a missing sync.
func (ha *harness) cutPowerAfterCommit(ctx context.Context, r, tear *rand.Rand, cutsLeader bool) error {
	leader, err := ha.waitForLeader(ctx)
	if err != nil {
		return err
	}
	followers := slices.DeleteFunc(slices.Clone(ha.nodes), func(n *node) bool { return n == leader })
	r.Shuffle(len(followers), func(i, k int) { followers[i], followers[k] = followers[k], followers[i] })
	holders, lagging := followers[:len(ha.nodes)/2], followers[len(ha.nodes)/2:]
	ha.isolateOnly(lagging...)
	defer ha.net.heal() // after a failure, the workloads still need a leader to stop

	submitter := newClient(client.Config{Addr: leader.httpAddr, Token: credentials.submitter, Timeout: 2 * time.Second, HTTP: pooledHTTPClient})
	for range jobsBeforeCut {
		ha.jobWorkload.submitOne(ctx, submitter, r, fmt.Sprint("cut-", elapsedNanos()))
	}

	victim := holders[0]
	if cutsLeader {
		victim = leader
	}
	if err := ha.cutPower(tear, victim); err != nil {
		return err
	}

	others := slices.DeleteFunc(append(slices.Clone(holders), leader), func(n *node) bool { return n == victim })
	ha.isolateOnly(others...)

	if err := ha.startStoppedProcesses(); err != nil {
		return err
	}
	_, err = ha.submitProbeUntilAcked(ctx, commitAfterRestartTimeout)
	return err
}

// isolateOnly cuts the given nodes off from all others, and reconnects the rest in the same step.
func (ha *harness) isolateOnly(nodes ...*node) {
	ha.net.updateRules(func() {
		clear(ha.net.blockedLinks)
		for _, n := range nodes {
			for _, link := range linksBetween([]string{n.name}, ha.otherNodeNames(n)) {
				ha.net.blockedLinks[link] = true
			}
		}
	})
}

package cluster

import (
	"context"
	"encoding/hex"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// methodGetStateHash is the RPC method that asks a node for the hash of its state at a log index.
const methodGetStateHash = "cluster.hash"

const (
	// verifyCatchUpTimeout is how long a verification waits for a lagging node.
	verifyCatchUpTimeout = time.Minute
	// stateHashTimeout is how long a verification waits for a node to hash its state. It is shorter
	// than the timeout of Verify's callers.
	stateHashTimeout = 9 * time.Minute
)

type stateHashReply struct {
	Hash      string            `json:"hash"`
	Anomalies job.AnomalyReport `json:"anomalies,omitzero"`
}

// awaitVerifyIndex waits until this node has applied the VerifyState command at index.
func (n *Node) awaitVerifyIndex(ctx context.Context, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, verifyCatchUpTimeout)
	defer cancel()
	return n.cfg.Machine.WaitApplied(ctx, index)
}

func (n *Node) serveStateHash(ctx context.Context, _ string, index uint64) (stateHashReply, error) {
	if err := n.awaitVerifyIndex(ctx, index); err != nil {
		return stateHashReply{}, err
	}
	sum, err := n.cfg.Machine.WaitForStateHash(ctx, index)
	if err != nil {
		return stateHashReply{}, err
	}
	return stateHashReply{Hash: hex.EncodeToString(sum), Anomalies: n.cfg.Machine.Anomalies(index)}, nil
}

// Verify compares the state of all members in the leader's configuration at the same log index. It
// may be called on any node. Each member hashes all of its rows in the background, which takes
// several seconds per million jobs.
//
// A member that is unreachable, or does not reach the index within a minute, is reported as
// missing. Differences are also logged. A node that differs from a majority of the voters stops and
// resynchronizes.
func (n *Node) Verify(ctx context.Context) (api.Verification, error) {
	results, err := n.Propose(ctx, command.Item{Command: &command.VerifyState{}})
	if err == nil {
		err = results[0].Error()
	}
	if err != nil {
		return api.Verification{}, err
	}

	verification := api.Verification{
		Index:           results[0].Index,
		Hashes:          map[string]string{},
		Inconsistencies: map[string]string{},
	}
	ctx, cancel := context.WithTimeout(ctx, stateHashTimeout)
	defer cancel()
	// Get the member list from the leader. This node's own list may have diverged, for example if
	// the node was started from an old copy of its data directory.
	members, err := callLeaderJSON[[]api.Member](ctx, n, membership.MethodMembers, struct{}{})
	if err != nil {
		return api.Verification{}, err
	}

	if err := n.awaitVerifyIndex(ctx, verification.Index); err != nil {
		return api.Verification{}, err
	}

	var ids []string
	for _, m := range members {
		ids = append(ids, m.ID)
	}
	for reply := range callEach[stateHashReply](ctx, n, stateHashTimeout, ids, methodGetStateHash, verification.Index) {
		n.recordStateHash(ctx, &verification, reply)
	}
	slices.Sort(verification.Missing)

	comparison := checksumComparison{Index: verification.Index, ChecksumByNode: verification.Hashes}
	verification.Equal = comparison.unanimous() && len(verification.Hashes) > 0 && len(verification.Inconsistencies) == 0
	if !comparison.unanimous() {
		n.log.ErrorContext(ctx, "replicas have different state at the same log index", obs.Reason(comparison.String()))
	}

	verification.Resyncing = n.divergenceDetector.broadcastVerification(ctx, &verification)
	withholdUnsafeRepairs(&verification)
	return verification, nil
}

// withholdUnsafeRepairs replaces the repair advice of each anomaly with a warning to wait, if the
// nodes may have different data. Some repairs involve restoring a backup. A backup of a diverged
// node would overwrite the correct data on the other nodes.
func withholdUnsafeRepairs(v *api.Verification) {
	areIdentical := v.Equal && len(v.Missing) == 0 && len(v.Resyncing) == 0
	if areIdentical || v.Anomalies == nil {
		return
	}

	v.Anomalies.List = slices.Clone(v.Anomalies.List) // the state machine may share this slice
	for i := range v.Anomalies.List {
		v.Anomalies.List[i].Repair = "do not repair this until a verification shows that all nodes have identical data"
	}
}

// recordStateHash adds one node's response to verification.
func (n *Node) recordStateHash(ctx context.Context, verification *api.Verification, reply nodeReply[stateHashReply]) {
	switch {
	// Damage counts as an inconsistency only on a node that has no peer to resynchronize from. A damaged
	// node with peers stops instead, and the next case reports it as missing.
	case integrity.IsInconsistent(reply.err), n.IsDataLost(reply.err):
		n.log.ErrorContext(ctx, "a node's database contains inconsistent rows",
			obs.PeerNode(reply.id), obs.LogIndex(verification.Index), obs.Err(reply.err))
		verification.Inconsistencies[reply.id] = reply.err.Error()
	case reply.err != nil:
		n.log.WarnContext(ctx, "a node could not be verified", obs.PeerNode(reply.id), obs.LogIndex(verification.Index), obs.Err(reply.err))
		verification.Missing = append(verification.Missing, reply.id)
	default:
		verification.Hashes[reply.id] = reply.value.Hash
		found := reply.value.Anomalies
		hasMostAnomalies := found.Count > 0 && (verification.Anomalies == nil || found.Count > verification.Anomalies.Count)
		if hasMostAnomalies {
			verification.Anomalies = &found
		}
	}
}

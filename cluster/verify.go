package cluster

import (
	"context"
	"encoding/hex"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/peers"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/internal/obs"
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

type stateHashRequest struct {
	Index uint64 `json:"index"`
}

type stateHashReply struct {
	Hash      string            `json:"hash"`
	Anomalies job.AnomalyReport `json:"anomalies,omitzero"`
}

func (n *Node) stateHashHandlers() map[string]Handler {
	return map[string]Handler{methodGetStateHash: peers.JSONHandler(func(ctx context.Context, _ string, r stateHashRequest) (stateHashReply, error) {
		return n.localStateHash(ctx, r.Index)
	})}
}

// awaitVerifyIndex waits until this node has applied the VerifyState command at index.
func (n *Node) awaitVerifyIndex(ctx context.Context, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, verifyCatchUpTimeout)
	defer cancel()
	return n.cfg.Machine.WaitApplied(ctx, index)
}

func (n *Node) localStateHash(ctx context.Context, index uint64) (stateHashReply, error) {
	if err := n.awaitVerifyIndex(ctx, index); err != nil {
		return stateHashReply{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, stateHashTimeout)
	defer cancel()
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
// missing. Differences are also logged and counted in metrics. A node that differs from a majority
// of the voters stops and resynchronizes.
func (n *Node) Verify(ctx context.Context) (api.Verification, error) {
	results, err := n.Propose(ctx, command.Item{Command: &command.VerifyState{}})
	if err == nil {
		err = results[0].Error()
	}
	if err != nil {
		return api.Verification{}, err
	}
	v := api.Verification{Index: results[0].Index, Equal: true, Hashes: map[string]string{}, Inconsistencies: map[string]string{}}
	ctx, cancel := context.WithTimeout(ctx, stateHashTimeout)
	defer cancel()
	// Get the member list from the leader. This node's own list may have diverged, for example if
	// the node was started from an old copy of its data directory.
	members, err := callLeaderJSON[[]api.Member](ctx, n, membership.MethodMembers, struct{}{})
	if err != nil {
		return api.Verification{}, err
	}
	if err := n.awaitVerifyIndex(ctx, v.Index); err != nil {
		return api.Verification{}, err
	}
	var wg sync.WaitGroup
	var mu sync.Mutex
	for _, m := range members {
		id := m.ID
		wg.Go(func() {
			var r stateHashReply
			var err error
			if id == n.cfg.ID {
				r, err = n.localStateHash(ctx, v.Index)
			} else {
				r, err = peers.CallJSON[stateHashReply](ctx, n.cfg.Peers, id, methodGetStateHash, stateHashRequest{v.Index})
			}
			mu.Lock()
			defer mu.Unlock()
			if isInconsistentRowsError(err) {
				n.log.ErrorContext(ctx, "a node's database contains inconsistent rows", obs.PeerNode(id), obs.LogIndex(v.Index), obs.Err(err))
				v.Inconsistencies[id] = err.Error()
				return
			}
			if err != nil {
				n.log.WarnContext(ctx, "a node could not be verified", obs.PeerNode(id), obs.LogIndex(v.Index), obs.Err(err))
				v.Missing = append(v.Missing, id)
				return
			}
			v.Hashes[id] = r.Hash
			if r.Anomalies.Count > 0 && (v.Anomalies == nil || r.Anomalies.Count > v.Anomalies.Count) {
				v.Anomalies = &r.Anomalies
			}
		})
	}
	wg.Wait()
	slices.Sort(v.Missing)
	n.recordHashComparison(ctx, &v)
	v.Resyncing = n.divergenceDetector.broadcastVerification(ctx, &v)
	withholdUnsafeRepairs(&v)
	return v, nil
}

// withholdUnsafeRepairs replaces the repair advice of each anomaly with a warning to wait, if the
// nodes may have different data. Some repairs involve restoring a backup. A backup of a diverged
// node would overwrite the correct data on the other nodes.
func withholdUnsafeRepairs(v *api.Verification) {
	if v.Anomalies == nil || v.Equal && len(v.Missing) == 0 && len(v.Resyncing) == 0 {
		return
	}
	v.Anomalies.List = slices.Clone(v.Anomalies.List) // the state machine may share this slice
	for i := range v.Anomalies.List {
		v.Anomalies.List[i].Repair = "do not repair this until a verification shows that all nodes have identical data"
	}
}

// isInconsistentRowsError reports whether err means that a node's rows contradict each other.
func isInconsistentRowsError(err error) bool {
	e, ok := errors.AsType[*job.Error](err)
	return ok && e.Code == integrity.CodeInconsistent
}

// recordHashComparison sets v.Equal, updates the metrics and logs any differing hashes.
func (n *Node) recordHashComparison(ctx context.Context, v *api.Verification) {
	counts := map[string]int{}
	for _, h := range v.Hashes {
		counts[h]++
	}
	v.Equal = len(counts) == 1 && len(v.Inconsistencies) == 0
	n.metrics.verifications.Inc()
	if len(counts) < 2 {
		n.metrics.divergedNodes.Set(float64(len(v.Inconsistencies)))
		return
	}
	maxCount := 0
	for _, c := range counts {
		maxCount = max(maxCount, c)
	}
	n.metrics.divergedNodes.Set(float64(len(v.Inconsistencies) + len(v.Hashes) - maxCount))
	for id, h := range v.Hashes {
		n.log.ErrorContext(ctx, "replicas have different state at the same log index",
			obs.PeerNode(id), obs.LogIndex(v.Index), obs.Reason(h))
	}
}

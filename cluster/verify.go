package cluster

import (
	"context"
	"encoding/hex"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/peers"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/obs"
)

// methodHash asks a node for the hash of its rows at an entry.
const methodHash = "cluster.hash"

const (
	// verifyLimit is how long a verification waits for a node that is behind.
	verifyLimit = time.Minute
	// hashLimit is how long it waits for one that reads its rows: less than its callers wait.
	hashLimit = 9 * time.Minute
)

type hashAsked struct {
	Index uint64 `json:"index"`
}

type hashAnswer struct {
	Hash      string            `json:"hash"`
	Anomalies job.AnomalyReport `json:"anomalies,omitzero"`
}

func (n *Node) hashHandlers() map[string]Handler {
	return map[string]Handler{methodHash: peers.JSONHandler(func(ctx context.Context, _ string, q hashAsked) (hashAnswer, error) {
		return n.hash(ctx, q.Index)
	})}
}

// reach waits until the entry of a verification is applied here.
func (n *Node) reach(ctx context.Context, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, verifyLimit)
	defer cancel()
	return n.cfg.Machine.WaitApplied(ctx, index)
}

func (n *Node) hash(ctx context.Context, index uint64) (hashAnswer, error) {
	if err := n.reach(ctx, index); err != nil {
		return hashAnswer{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, hashLimit)
	defer cancel()
	sum, err := n.cfg.Machine.Hash(ctx, index)
	if err != nil {
		return hashAnswer{}, err
	}
	return hashAnswer{Hash: hex.EncodeToString(sum), Anomalies: n.cfg.Machine.Anomalies(index)}, nil
}

// Verify compares the rows of all servers at the same entry, on any node. Every server
// reads all of its rows for that, several seconds for a million jobs, while it goes
// on working. A server that can't be reached, or doesn't come to that entry within a
// minute, is missing in the answer. Unequal rows are also logged and counted. A node that
// differs from a majority of the voters stops and resynchronizes.
func (n *Node) Verify(ctx context.Context) (Verification, error) {
	results, err := n.Propose(ctx, command.Item{Command: &command.Verify{}})
	if err == nil {
		err = results[0].Error()
	}
	if err != nil {
		return Verification{}, err
	}
	v := Verification{Index: results[0].Index, Equal: true, Hashes: map[string]string{}, Inconsistencies: map[string]string{}}
	ctx, cancel := context.WithTimeout(ctx, hashLimit)
	defer cancel()
	// A node that has just begun doesn't know yet who is part of the cluster.
	if err := n.reach(ctx, v.Index); err != nil {
		return Verification{}, err
	}
	servers := n.configured()
	if len(servers) == 0 {
		servers = []raft.Server{{ID: raft.ServerID(n.cfg.ID)}}
	}
	var wg sync.WaitGroup
	var mu sync.Mutex
	for _, s := range servers {
		id := string(s.ID)
		wg.Go(func() {
			var a hashAnswer
			var err error
			if id == n.cfg.ID {
				a, err = n.hash(ctx, v.Index)
			} else {
				a, err = peers.CallJSON[hashAnswer](ctx, n.cfg.Peers, id, methodHash, hashAsked{v.Index})
			}
			mu.Lock()
			defer mu.Unlock()
			if isInconsistent(err) {
				n.log.ErrorContext(ctx, "the rows of a node contradict each other", obs.Node(id), obs.Index(v.Index), obs.Err(err))
				v.Inconsistencies[id] = err.Error()
				return
			}
			if err != nil {
				n.log.WarnContext(ctx, "a node could not be verified", obs.Node(id), obs.Index(v.Index), obs.Err(err))
				v.Missing = append(v.Missing, id)
				return
			}
			v.Hashes[id] = a.Hash
			if a.Anomalies.Count > 0 && (v.Anomalies == nil || a.Anomalies.Count > v.Anomalies.Count) {
				v.Anomalies = &a.Anomalies
			}
		})
	}
	wg.Wait()
	slices.Sort(v.Missing)
	n.judge(ctx, &v)
	v.Resyncing = n.divergence.announce(ctx, &v)
	return v, nil
}

// isInconsistent reports whether err means that a node's rows contradict each other.
func isInconsistent(err error) bool {
	e, ok := errors.AsType[*job.Error](err)
	return ok && e.Code == fsm.CodeInconsistent
}

// judge compares the hashes of a verification.
func (n *Node) judge(ctx context.Context, v *Verification) {
	counts := map[string]int{}
	for _, h := range v.Hashes {
		counts[h]++
	}
	v.Equal = len(counts) == 1 && len(v.Inconsistencies) == 0
	n.metrics.verifications.Inc()
	if len(counts) < 2 {
		n.metrics.unequal.Set(float64(len(v.Inconsistencies)))
		return
	}
	most := 0
	for _, c := range counts {
		most = max(most, c)
	}
	n.metrics.unequal.Set(float64(len(v.Inconsistencies) + len(v.Hashes) - most))
	for id, h := range v.Hashes {
		n.log.ErrorContext(ctx, "the nodes have different rows at the same entry of the log",
			obs.Node(id), obs.Index(v.Index), obs.Reason(h))
	}
}

// configured are the servers of the cluster as of what is applied here.
func (n *Node) configured() []raft.Server {
	_, conf := n.cfg.Machine.Configuration()
	if conf == nil {
		return nil
	}
	return raft.DecodeConfiguration(conf).Servers
}

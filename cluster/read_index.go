package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/peers"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// readIndexBatcher lets concurrent linearizable reads share one round of RPCs.
type readIndexBatcher struct {
	nodeDeps
	requests chan *readIndexRequest
}

// readIndexRequest is one caller's request for a read index.
type readIndexRequest struct {
	index uint64
	// confirmedLeaderTerm is the term in which a quorum confirmed that this node is the leader. The
	// confirmation took place after the request was made. The field is 0 on a follower, which gets
	// the index from the leader.
	confirmedLeaderTerm uint64
	err                 error
	done                chan struct{} // closed when index or err is set
}

func newReadIndexBatcher(deps nodeDeps) *readIndexBatcher {
	return &readIndexBatcher{nodeDeps: deps, requests: make(chan *readIndexRequest)}
}

// ReadIndex waits until this node has applied every write that any node acknowledged before the
// call, and returns an index that covers those writes. A subsequent local read is linearizable.
//
// ReadIndex works on any node. The leader confirms its leadership with a quorum, and concurrent
// callers share one confirmation. If there is no leader, ReadIndex waits for up to
// Config.LeaderWaitTimeout.
func (n *Node) ReadIndex(ctx context.Context) (uint64, error) {
	index, err := n.readIndexBatcher.readIndexViaLeader(ctx)
	if err != nil {
		return 0, err
	}
	return index, n.cfg.Machine.WaitApplied(ctx, index)
}

// RPC methods for linearizable reads.
const (
	methodReadIndex = "cluster.read"
	methodGetTerm   = "cluster.confirm"
)

// readIndexRoundTimeout is the timeout for one round of RPCs. A failed round can be retried.
const readIndexRoundTimeout = time.Second

// readIndexViaLeader returns a log index that covers every write acknowledged before the call.
// Unlike ReadIndex, it does not wait until this node has applied that index.
func (rib *readIndexBatcher) readIndexViaLeader(ctx context.Context) (index uint64, err error) {
	// A standalone node has no other leader to wait for, so it does not retry.
	if rib.cfg.Peers == nil {
		if rib.node.activeLeaderTerm.Load() == 0 {
			return 0, rib.node.lifecycle.closedOrNotLeaderError()
		}
		index, _, err = rib.awaitNextRound(ctx)
		return index, err
	}

	if !rib.node.lifecycle.tryBeginInflightCall() {
		return 0, job.ErrClosed
	}
	defer rib.node.lifecycle.inflightCallsWG.Done()
	err = rib.node.retryWithLeader(ctx, rib.cfg.LeaderWaitTimeout, func(string) (err error) {
		index, _, err = rib.awaitNextRound(ctx)
		return err
	})
	return index, err
}

// ConfirmLeadership checks with a quorum that this node is still the leader of the given term. A
// nil result proves that no newer leader existed when the call began. ConfirmLeadership shares its
// RPCs with concurrent ReadIndex calls.
func (n *Node) ConfirmLeadership(ctx context.Context, term uint64) error {
	if n.activeLeaderTerm.Load() != term {
		return n.lifecycle.closedOrNotLeaderError()
	}

	_, confirmedTerm, err := n.readIndexBatcher.awaitNextRound(ctx)
	if err == nil && confirmedTerm != term {
		err = n.lifecycle.closedOrNotLeaderError()
	}
	return err
}

// awaitNextRound adds the caller to the next round of read index RPCs and waits for that round's
// result.
func (rib *readIndexBatcher) awaitNextRound(ctx context.Context) (index, term uint64, err error) {
	req := &readIndexRequest{done: make(chan struct{})}
	select {
	case rib.requests <- req:
	case <-ctx.Done():
		return 0, 0, context.Cause(ctx)
	case <-rib.node.lifecycle.done:
		return 0, 0, job.ErrClosed
	}

	select {
	case <-req.done:
		return req.index, req.confirmedLeaderTerm, req.err
	case <-ctx.Done():
		return 0, 0, context.Cause(ctx)
	}
}

// run executes rounds of read index RPCs, one at a time. Each round serves all requests that were
// waiting when it began.
func (rib *readIndexBatcher) run(ctx context.Context, r *raft.Raft) {
	var waiting []*readIndexRequest
	for {
		select {
		case <-ctx.Done():
			return
		case req := <-rib.requests:
			waiting = append(waiting[:0], req)
		}

		// Add the other callers that are already waiting. A caller that arrives after the round has begun
		// must wait for the next one, because this round's index may miss a write that preceded its call.
		for more := true; more; {
			select {
			case req := <-rib.requests:
				waiting = append(waiting, req)
			default:
				more = false
			}
		}

		index, term, err := rib.runRound(ctx, r)
		if err != nil && ctx.Err() != nil {
			err = job.ErrClosed
		}
		for _, req := range waiting {
			req.index = index
			req.confirmedLeaderTerm = term
			req.err = err
			close(req.done)
		}
		clear(waiting)
	}
}

// runRound obtains a read index for the waiting requests, locally on the leader and by RPC on a
// follower. Transient failures are reported as job.ErrNotLeader, so that callers retry.
func (rib *readIndexBatcher) runRound(ctx context.Context, r *raft.Raft) (index, confirmedTerm uint64, err error) {
	if term := rib.node.activeLeaderTerm.Load(); term != 0 {
		index, err := rib.lastCommittedCommandIndex(r)
		if err != nil {
			return 0, 0, err
		}
		if err := rib.confirmQuorum(ctx, r, term); err != nil {
			return 0, 0, err
		}
		return index, term, nil
	}

	leader := rib.node.Leader()
	if leader == "" || leader == rib.cfg.ID || rib.cfg.Peers == nil {
		return 0, 0, rib.node.lifecycle.closedOrNotLeaderError()
	}
	index, err = peers.CallJSONWithin[uint64](ctx, readIndexRoundTimeout, rib.cfg.Peers, leader, methodReadIndex, r.CurrentTerm())
	if err != nil {
		rib.log.DebugContext(ctx, "cannot get a read index from the leader", obs.PeerNode(leader), obs.Err(err))
		return 0, 0, job.ErrNotLeader
	}
	return index, 0, nil
}

// lastCommittedCommandIndex returns the index of the newest committed command, which the leader
// uses as the read index.
//
// The leader's applied index would be too low for that purpose, although it covers all acknowledged
// writes. A reader may already have seen a later entry, either on a faster follower or on the
// leader while the entry was being applied.
//
// Only the entries that are not applied yet must be searched. They all belong to the current term,
// because the leader applies the entries of earlier terms at the start of its term.
func (rib *readIndexBatcher) lastCommittedCommandIndex(r *raft.Raft) (uint64, error) {
	for i := r.CommitIndex(); i > rib.node.applier.LastCommandIndex(); i-- {
		// Skip entries that are not commands. The reader waits until the state machine has applied
		// the returned index, and only commands advance the applied index.
		var entry raft.Log
		err := rib.node.logCache.GetLog(i, &entry)
		if errors.Is(err, raft.ErrLogNotFound) {
			break // the entry was compacted, so it has been applied
		}
		if err != nil {
			return 0, err
		}
		if entry.Type == raft.LogCommand {
			return i, nil
		}
	}
	return rib.node.applier.LastCommandIndex(), nil
}

// confirmQuorum checks that this node is still the leader of the given term. It asks the voters for
// their current terms, and succeeds if a majority is still in that term or an earlier one.
//
// Raft's VerifyLeader is too weak for this check. VerifyLeader counts responses from non-voters,
// and also responses to requests that were sent before the check began.
func (rib *readIndexBatcher) confirmQuorum(ctx context.Context, r *raft.Raft, term uint64) error {
	others, need := rib.otherVotersAndVotesNeeded()
	// Without Peers, the voters cannot be asked for their terms, so fall back to Raft's check.
	if rib.cfg.Peers == nil && len(others) > 0 {
		if err := r.VerifyLeader().Error(); err != nil || rib.node.activeLeaderTerm.Load() != term {
			return rib.node.lifecycle.closedOrNotLeaderError()
		}
		return nil
	}

	for reply := range callEach[termReply](ctx, rib.node, readIndexRoundTimeout, others, methodGetTerm, 0) {
		if reply.err == nil && reply.value.Term <= term {
			need--
		}
		if need <= 0 {
			break
		}
	}

	if need > 0 || rib.node.activeLeaderTerm.Load() != term || r.CurrentTerm() != term {
		return rib.node.lifecycle.closedOrNotLeaderError()
	}
	return nil
}

// otherVotersAndVotesNeeded returns the IDs of the voters other than this node. It also returns how
// many of those voters must respond for this node to have a quorum.
func (rib *readIndexBatcher) otherVotersAndVotesNeeded() (others []string, need int) {
	voters := rib.node.voterIDs()
	voterCount := len(voters)
	others = rib.node.withoutSelf(voters)
	ownVotes := voterCount - len(others) // 0 if this node is not a voter
	return others, voterCount/2 + 1 - ownVotes
}

// termReply is the response to methodGetTerm. It proves that the sender had not voted in a later term.
type termReply struct {
	Term      uint64 `json:"term"`
	LastIndex uint64 `json:"last"`
	// EntryTerm is the term of the entry at the requested index, or 0 if there is none.
	EntryTerm uint64 `json:"entry_term,omitempty"`
}

func (rib *readIndexBatcher) handleGetTerm(_ context.Context, _ string, index uint64) (termReply, error) {
	r := rib.node.raft.Load()
	if r == nil || rib.node.lifecycle.isClosed() {
		return termReply{}, rib.node.lifecycle.closedOrNotLeaderError()
	}

	reply := termReply{Term: r.CurrentTerm(), LastIndex: r.LastIndex()}
	var entry raft.Log
	if index > 0 && rib.node.logCache.GetLog(index, &entry) == nil {
		reply.EntryTerm = entry.Term
	}
	return reply, nil
}

// handleReadIndex returns a read index to a follower.
//
// The leader must first confirm its leadership with a quorum, and the request itself can count as
// one confirmation. The request carries the follower's term, which the follower looked up after its
// reads began. If that term is not newer than the leader's term, the follower still accepts this
// leader. With three voters, these two nodes are a quorum, so no further RPCs are needed.
func (rib *readIndexBatcher) handleReadIndex(ctx context.Context, from string, remoteTerm uint64) (uint64, error) {
	if err := rib.node.awaitLeaderReady(ctx); err != nil {
		return 0, err
	}

	r, term := rib.node.raft.Load(), rib.node.activeLeaderTerm.Load()
	others, need := rib.otherVotersAndVotesNeeded()
	requestCompletesQuorum := need <= 1 && slices.Contains(others, from) && remoteTerm <= term
	if requestCompletesQuorum {
		index, err := rib.lastCommittedCommandIndex(r)
		if r.CurrentTerm() != term || rib.node.activeLeaderTerm.Load() != term {
			return 0, rib.node.lifecycle.closedOrNotLeaderError()
		}
		return index, err
	}

	index, _, err := rib.awaitNextRound(ctx)
	return index, err
}

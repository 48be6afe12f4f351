package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/tinylib/msgp/msgp"
)

// readIndexBatcher are the readers that wait for an index, one question for all of them.
type readIndexBatcher struct {
	nodeDeps
	requests chan *readIndexRequest
}

// readIndexRequest is one reader.
type readIndexRequest struct {
	index uint64
	// confirmedLeaderTerm is that in which this node led, by the word of a majority after the question
	// was put; 0 when another node has answered.
	confirmedLeaderTerm uint64
	err                 error
	done                chan struct{} // closed when index or err is set
}

func newReadIndexBatcher(deps nodeDeps) *readIndexBatcher {
	return &readIndexBatcher{nodeDeps: deps, requests: make(chan *readIndexRequest)}
}

// ReadIndex returns an index such that a reader who sees everything up to it sees
// everything that was acknowledged, on any node, before ReadIndex was called; here it
// is applied when ReadIndex returns. It works on every node: the leader makes sure
// that it still leads, and those who ask at the same time share one question. While
// there is no leader it waits for up to Config.LeaderWaitTimeout.
func (n *Node) ReadIndex(ctx context.Context) (uint64, error) {
	index, err := n.readIndexBatcher.readIndexViaLeader(ctx)
	if err != nil {
		return 0, err
	}
	return index, n.cfg.Machine.WaitApplied(ctx, index)
}

// Methods of other nodes that reading uses.
const (
	methodReadIndex = "cluster.read"
	methodGetTerm   = "cluster.confirm"
)

func (rib *readIndexBatcher) rpcHandlers() map[string]Handler {
	return map[string]Handler{methodReadIndex: rib.handleReadIndex, methodGetTerm: rib.handleGetTerm}
}

// readIndexRoundTimeout bounds one question to other nodes: it can be put again.
const readIndexRoundTimeout = time.Second

// readIndexViaLeader returns an index as ReadIndex does, which need not be applied here.
func (rib *readIndexBatcher) readIndexViaLeader(ctx context.Context) (index uint64, err error) {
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

// ConfirmLeadership returns nil when this node led in the given term at a moment after the
// call: then no other node had led in a later one. It shares its question with those who
// ask for an index.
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

// awaitNextRound takes part in the next question.
func (rib *readIndexBatcher) awaitNextRound(ctx context.Context) (index, term uint64, err error) {
	r := &readIndexRequest{done: make(chan struct{})}
	select {
	case rib.requests <- r:
	case <-ctx.Done():
		return 0, 0, context.Cause(ctx)
	case <-rib.node.lifecycle.done:
		return 0, 0, job.ErrClosed
	}
	select {
	case <-r.done:
		return r.index, r.confirmedLeaderTerm, r.err
	case <-ctx.Done():
		return 0, 0, context.Cause(ctx)
	}
}

// run puts one question at a time, for all who have joined by then.
func (rib *readIndexBatcher) run(ctx context.Context, r *raft.Raft) {
	var waiting []*readIndexRequest
	for {
		select {
		case <-ctx.Done():
			return
		case req := <-rib.requests:
			waiting = append(waiting[:0], req)
		}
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
			req.index, req.confirmedLeaderTerm, req.err = index, term, err
			close(req.done)
		}
		clear(waiting)
	}
}

// runRound finds an index for readers who are waiting already: here when this node
// leads, else from the leader. Nothing is lost when it goes wrong: every error that
// another attempt may not meet is job.ErrNotLeader.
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
	ctx, cancel := context.WithTimeout(ctx, readIndexRoundTimeout)
	defer cancel()
	resp, err := rib.cfg.Peers.Call(ctx, leader, methodReadIndex, msgp.AppendUint64(nil, r.CurrentTerm()))
	if err != nil {
		rib.log.DebugContext(ctx, "the leader gives no read index", obs.Node(leader), obs.Err(err))
		return 0, 0, job.ErrNotLeader
	}
	index, _, err = msgp.ReadUint64Bytes(resp)
	if err != nil {
		return 0, 0, fmt.Errorf("read index of node %s: %w", leader, err)
	}
	return index, 0, nil
}

// lastCommittedCommandIndex returns the index of the newest command that is committed, as the leader
// knows it: nobody can have seen more. What this node has applied would be too little,
// though it is all that was acknowledged: a reader at a node that is quicker, or here
// while an entry is being applied, has seen more. Everything of earlier terms is behind
// the barrier with which the term began.
func (rib *readIndexBatcher) lastCommittedCommandIndex(r *raft.Raft) (uint64, error) {
	for i := r.CommitIndex(); i > rib.node.applier.LastCommandIndex(); i-- {
		// The machine, and so whoever waits for an index, sees commands only.
		var l raft.Log
		err := rib.node.logCache.GetLog(i, &l)
		if errors.Is(err, raft.ErrLogNotFound) {
			break // the log begins after it: it is applied and stored
		}
		if err != nil {
			return 0, err
		}
		if l.Type == raft.LogCommand {
			return i, nil
		}
	}
	return rib.node.applier.LastCommandIndex(), nil
}

// confirmQuorum makes sure that no other node has led since it was called: a majority of the
// voters says, after that, that it knows no later term. Raft's own VerifyLeader asks
// for less: it counts nodes without a vote, and answers to what was sent before.
func (rib *readIndexBatcher) confirmQuorum(ctx context.Context, r *raft.Raft, term uint64) error {
	if rib.cfg.Peers == nil {
		if err := r.VerifyLeader().Error(); err != nil || rib.node.activeLeaderTerm.Load() != term {
			return rib.node.lifecycle.closedOrNotLeaderError()
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, readIndexRoundTimeout)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	others, need := rib.otherVotersAndVotesNeeded(r)
	confirmations := make(chan bool, len(others))
	for _, id := range others {
		wg.Go(func() { confirmations <- rib.peerConfirmsTerm(ctx, id, term) })
	}
	for range others {
		if need <= 0 {
			break
		}
		if <-confirmations {
			need--
		}
	}
	if need > 0 || rib.node.activeLeaderTerm.Load() != term || r.CurrentTerm() != term {
		return rib.node.lifecycle.closedOrNotLeaderError()
	}
	return nil
}

// otherVotersAndVotesNeeded returns the other voters, and how many of them make a majority with this node.
func (rib *readIndexBatcher) otherVotersAndVotesNeeded(r *raft.Raft) (others []string, need int) {
	all, selfVote := 0, 0
	for _, s := range r.GetConfiguration().Configuration().Servers {
		switch {
		case s.Suffrage != raft.Voter:
		case s.ID == raft.ServerID(rib.cfg.ID):
			all, selfVote = all+1, 1
		default:
			all++
			others = append(others, string(s.ID))
		}
	}
	return others, all/2 + 1 - selfVote
}

func (rib *readIndexBatcher) peerConfirmsTerm(ctx context.Context, id string, term uint64) bool {
	remote, _, err := rib.fetchPeerTermAndLastIndex(ctx, id)
	return err == nil && remote <= term
}

// fetchPeerTermAndLastIndex asks another node for its term, in a later one of which it has not voted,
// and the last entry of its log.
func (rib *readIndexBatcher) fetchPeerTermAndLastIndex(ctx context.Context, id string) (term, last uint64, err error) {
	term, last, _, err = rib.fetchPeerEntryTerm(ctx, id, 0)
	return term, last, err
}

// fetchPeerEntryTerm is like fetchPeerTermAndLastIndex, and also returns the term of the peer's
// entry at index, or 0 if the peer does not have that entry.
func (rib *readIndexBatcher) fetchPeerEntryTerm(ctx context.Context, id string, index uint64) (term, last, at uint64, err error) {
	var req []byte
	if index > 0 {
		req = msgp.AppendUint64(nil, index)
	}
	resp, err := rib.cfg.Peers.Call(ctx, id, methodGetTerm, req)
	if err != nil {
		return 0, 0, 0, err
	}
	if term, resp, err = msgp.ReadUint64Bytes(resp); err != nil {
		return 0, 0, 0, err
	}
	if last, resp, err = msgp.ReadUint64Bytes(resp); err == nil && len(resp) > 0 {
		at, _, err = msgp.ReadUint64Bytes(resp)
	}
	return term, last, at, err
}

func (rib *readIndexBatcher) handleGetTerm(_ context.Context, _ string, req []byte) ([]byte, error) {
	r := rib.node.raft.Load()
	if r == nil || rib.node.lifecycle.isClosed() {
		return nil, rib.node.lifecycle.closedOrNotLeaderError()
	}
	b := msgp.AppendUint64(nil, r.CurrentTerm())
	b = msgp.AppendUint64(b, r.LastIndex())
	if len(req) == 0 {
		return b, nil
	}
	index, _, err := msgp.ReadUint64Bytes(req)
	if err != nil {
		return nil, job.Errorf(job.Invalid, "malformed_read", "the question for an entry can't be read")
	}
	var l raft.Log
	if err := rib.node.logCache.GetLog(index, &l); err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return nil, err
	}
	return msgp.AppendUint64(b, l.Term), nil
}

// handleReadIndex gives another node an index for its readers. With that node, which knew no
// later term after they had begun to wait, three voters have their majority.
func (rib *readIndexBatcher) handleReadIndex(ctx context.Context, from string, body []byte) ([]byte, error) {
	remote, _, err := msgp.ReadUint64Bytes(body)
	if err != nil {
		return nil, job.Errorf(job.Invalid, "malformed_read", "the request for a read index can't be read")
	}
	if err := rib.node.awaitLeaderReady(ctx); err != nil {
		return nil, err
	}
	r, term := rib.node.raft.Load(), rib.node.activeLeaderTerm.Load()
	if others, need := rib.otherVotersAndVotesNeeded(r); need <= 1 && slices.Contains(others, from) && remote <= term {
		index, err := rib.lastCommittedCommandIndex(r)
		if err != nil {
			return nil, err
		}
		if r.CurrentTerm() != term || rib.node.activeLeaderTerm.Load() != term {
			return nil, rib.node.lifecycle.closedOrNotLeaderError()
		}
		return msgp.AppendUint64(nil, index), nil
	}
	index, _, err := rib.awaitNextRound(ctx)
	if err != nil {
		return nil, err
	}
	return msgp.AppendUint64(nil, index), nil
}

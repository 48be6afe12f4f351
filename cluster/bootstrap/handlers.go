package bootstrap

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// Methods that new nodes call on each other.
const (
	methodCheckReady     = "founding.ready"
	methodPromise        = "founding.promise"
	methodProposalStatus = "founding.status"
)

// readyRequest asks whether a node sees the same founders.
type readyRequest struct {
	ExpectedNodes  int      `json:"expect"`
	ProposedVoters []Server `json:"servers"`
}

// voteReply answers readyRequest and Proposal.
type voteReply struct {
	OK           bool   `json:"ok"`
	RejectReason string `json:"why,omitempty"`
}

// proposalStatusRequest asks a proposer what became of its proposal.
type proposalStatusRequest struct {
	ProposalNumber uint64 `json:"number"`
	ClusterID      string `json:"cluster"`
}

type proposalStatusReply struct {
	Status proposalStatus `json:"fate"`
}

// callPeer asks a node, for at most limit.
func callPeer[A any](ctx context.Context, f *Bootstrapper, limit time.Duration, node, method string, req any) (resp A, err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	body, err := json.Marshal(req)
	if err != nil {
		return resp, err
	}
	b, err := f.cfg.Call(ctx, node, method, body)
	if err == nil {
		err = json.Unmarshal(b, &resp)
	}
	return resp, err
}

// Handlers returns what answers the calls of other nodes, by method. They answer as
// long as the node runs, not only while Run does.
func (b *Bootstrapper) Handlers() map[string]func(ctx context.Context, from string, body []byte) ([]byte, error) {
	return map[string]func(context.Context, string, []byte) ([]byte, error){
		methodCheckReady:     jsonHandler(b.handleReady),
		methodPromise:        jsonHandler(b.handlePromise),
		methodProposalStatus: jsonHandler(b.handleStatus),
	}
}

func jsonHandler[Q, A any](handle func(from string, q Q) (A, error)) func(context.Context, string, []byte) ([]byte, error) {
	return func(_ context.Context, from string, body []byte) ([]byte, error) {
		var q Q
		if err := json.Unmarshal(body, &q); err != nil {
			return nil, fmt.Errorf("founding: decode a question: %w", err)
		}
		a, err := handle(from, q)
		if err != nil {
			return nil, err
		}
		return json.Marshal(a)
	}
}

func rejectionReply(reason string) voteReply { return voteReply{RejectReason: reason} }

// inactiveReason says why this node takes no part now, "" when it does. The caller holds mu.
func (b *Bootstrapper) inactiveReason() string {
	switch {
	case b.cfg.ClusterID() != "" || b.durableState.committedOrJoined():
		return "it belongs to a cluster already"
	case b.storeErr != nil:
		return "its disk failed"
	case !b.runningUndecided:
		return "it has not started yet"
	}
	return ""
}

// handleReady says whether this node would promise the list, and promises nothing.
func (b *Bootstrapper) handleReady(from string, r readyRequest) (voteReply, error) {
	hold := b.bootstrapDelayReason()
	v := newPeerView(b.cfg, b.cfg.Peers())
	b.mu.Lock()
	defer b.mu.Unlock()
	if reason := b.inactiveReason(); reason != "" {
		return rejectionReply(reason), nil
	}
	if promised := b.durableState.PromisedProposal; promised != nil && promised.ProposerID != from {
		b.wake() // to ask whether that is still so
		return rejectionReply("it has promised to begin a cluster with " + promised.String()), nil
	}
	switch {
	case b.cfg.ExpectedNodes != r.ExpectedNodes:
		return rejectionReply(fmt.Sprintf("it was started with --bootstrap-expect %d, and %s with %d: start all of them with the same number", b.cfg.ExpectedNodes, from, r.ExpectedNodes)), nil
	case len(v.existingClusterIDs) > 0:
		return rejectionReply("it sees a cluster that is there already"), nil
	case hold != "":
		return rejectionReply(hold), nil
	case !slices.Equal(serverIDs(v.initialVoters), serverIDs(r.ProposedVoters)):
		return rejectionReply("it sees " + v.describeNewNodes(b.cfg.NodeID)), nil
	}
	return voteReply{OK: true}, nil
}

// handlePromise binds this node.
func (b *Bootstrapper) handlePromise(from string, p Proposal) (voteReply, error) {
	if err := p.validate(from, b.cfg.NodeID, b.cfg.ExpectedNodes); err != nil {
		return rejectionReply(err.Error()), nil //nolint:nilerr // the answer says it
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if reason := b.inactiveReason(); reason != "" {
		return rejectionReply(reason), nil
	}
	s, err := b.durableState.promise(p)
	if err != nil {
		return rejectionReply(err.Error()), nil //nolint:nilerr // the answer says it
	}
	if err := b.saveState(s, nil); err != nil {
		return voteReply{}, err
	}
	b.wake()
	return voteReply{OK: true}, nil
}

// handleStatus says what became of a proposal of this node.
func (b *Bootstrapper) handleStatus(_ string, r proposalStatusRequest) (proposalStatusReply, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.storeErr != nil {
		return proposalStatusReply{}, b.storeErr
	}
	if r.ClusterID != "" && b.cfg.ClusterID() == r.ClusterID {
		return proposalStatusReply{Status: statusCommitted}, nil
	}
	return proposalStatusReply{Status: b.durableState.proposalStatus(b.cfg.NodeID, r.ProposalNumber)}, nil
}

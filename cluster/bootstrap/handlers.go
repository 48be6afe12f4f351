package bootstrap

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// RPC methods of the bootstrap protocol.
const (
	methodCheckReady     = "bootstrap.ready"
	methodPromise        = "bootstrap.promise"
	methodProposalStatus = "bootstrap.status"
)

// preVoteRequest asks whether a node would choose the same initial voters.
type preVoteRequest struct {
	ExpectedNodes  int            `json:"expect"`
	ProposedVoters []InitialVoter `json:"servers"`
}

// voteReply is the response to a preVoteRequest or a Proposal.
type voteReply struct {
	OK           bool   `json:"ok"`
	RejectReason string `json:"why,omitempty"`
}

// proposalStatusRequest asks a proposer for the status of its proposal.
type proposalStatusRequest struct {
	ProposalNumber uint64 `json:"number"`
	ClusterID      string `json:"cluster"`
}

type proposalStatusReply struct {
	Status proposalStatus `json:"fate"`
}

// callPeer sends a JSON request to another node and decodes the response. The call times out after
// the given duration.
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

// Handlers returns the protocol's RPC handlers, keyed by method. They must stay registered for as
// long as the node runs, because other nodes may call them after Run has returned.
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
			return nil, fmt.Errorf("bootstrap: decode request: %w", err)
		}
		a, err := handle(from, q)
		if err != nil {
			return nil, err
		}
		return json.Marshal(a)
	}
}

func rejectionReply(reason string) voteReply { return voteReply{RejectReason: reason} }

// inactiveReason returns the reason why this node cannot take part in a proposal, or "" if it can.
// The caller must hold b.mu.
func (b *Bootstrapper) inactiveReason() string {
	switch {
	case b.cfg.ClusterID() != "" || b.durableState.committedOrJoined():
		return "it already belongs to a cluster"
	case b.storeErr != nil:
		return "its disk failed"
	case !b.runningUndecided:
		return "it has not started yet"
	}
	return ""
}

// handleReady reports whether this node would accept a proposal with the given voters. It does not
// store a promise.
func (b *Bootstrapper) handleReady(from string, r preVoteRequest) (voteReply, error) {
	hold := b.bootstrapDelayReason()
	v := newPeerView(b.cfg, b.cfg.Peers())
	b.mu.Lock()
	defer b.mu.Unlock()
	if reason := b.inactiveReason(); reason != "" {
		return rejectionReply(reason), nil
	}
	if promised := b.durableState.PromisedProposal; promised != nil && promised.ProposerID != from {
		b.wake() // this node promised to support another proposal; make Run check whether that proposal is still pending
		return rejectionReply("it has promised to form a cluster with " + promised.String()), nil
	}
	switch {
	case b.cfg.ExpectedNodes != r.ExpectedNodes:
		return rejectionReply(fmt.Sprintf("it was started with --bootstrap-expect %d, but %s was started with %d: start all of them with the same number", b.cfg.ExpectedNodes, from, r.ExpectedNodes)), nil
	case len(v.existingClusterIDs) > 0:
		return rejectionReply("it has found an existing cluster"), nil
	case hold != "":
		return rejectionReply(hold), nil
	case !slices.Equal(serverIDs(v.initialVoters), serverIDs(r.ProposedVoters)):
		return rejectionReply("it has found a different set of new nodes: " + v.describeNewNodes(b.cfg.NodeID)), nil
	}
	return voteReply{OK: true}, nil
}

// handlePromise records this node's promise to accept the proposal p. It rejects the proposal in
// these cases:
//   - The proposal is invalid.
//   - This node cannot take part in a proposal.
//   - This node has already made a conflicting promise.
func (b *Bootstrapper) handlePromise(from string, p Proposal) (voteReply, error) {
	if err := p.validate(from, b.cfg.NodeID, b.cfg.ExpectedNodes); err != nil {
		return rejectionReply(err.Error()), nil //nolint:nilerr // the reply carries the error
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if reason := b.inactiveReason(); reason != "" {
		return rejectionReply(reason), nil
	}
	s, err := b.durableState.promise(p)
	if err != nil {
		return rejectionReply(err.Error()), nil //nolint:nilerr // the reply carries the error
	}
	if err := b.saveState(s, nil); err != nil {
		return voteReply{}, err
	}
	b.wake()
	return voteReply{OK: true}, nil
}

// handleStatus returns the status of one of this node's proposals.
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

package bootstrap

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/cluster/internal/peers"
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

// Handlers returns the protocol's RPC handlers, keyed by method. They must stay registered for as
// long as the node runs, because other nodes may call them after Run has returned.
func (b *Bootstrapper) Handlers() map[string]peers.Handler {
	return map[string]peers.Handler{
		methodCheckReady:     peers.JSONHandler(b.handleReady),
		methodPromise:        peers.JSONHandler(b.handlePromise),
		methodProposalStatus: peers.JSONHandler(b.handleStatus),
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
func (b *Bootstrapper) handleReady(_ context.Context, from string, req preVoteRequest) (voteReply, error) {
	delayReason := b.bootstrapDelayReason()
	view := newPeerView(b.cfg, b.cfg.Peers())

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
	case b.cfg.ExpectedNodes != req.ExpectedNodes:
		return rejectionReply(fmt.Sprintf("it was started with --bootstrap-expect %d, but %s was started with %d: start all of them with the same number",
			b.cfg.ExpectedNodes, from, req.ExpectedNodes)), nil
	case len(view.existingClusterIDs) > 0:
		return rejectionReply("it has found an existing cluster"), nil
	case delayReason != "":
		return rejectionReply(delayReason), nil
	case !slices.Equal(serverIDs(view.initialVoters), serverIDs(req.ProposedVoters)):
		return rejectionReply("it has found a different set of new nodes: " + view.describeNewNodes(b.cfg.NodeID)), nil
	}
	return voteReply{OK: true}, nil
}

// handlePromise records this node's promise to accept a proposal. It rejects the proposal in these
// cases:
//   - The proposal is invalid.
//   - This node cannot take part in a proposal.
//   - This node has already made a conflicting promise.
func (b *Bootstrapper) handlePromise(_ context.Context, from string, proposal Proposal) (voteReply, error) {
	if err := proposal.validate(from, b.cfg.NodeID, b.cfg.ExpectedNodes); err != nil {
		return rejectionReply(err.Error()), nil //nolint:nilerr // the reply carries the error
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if reason := b.inactiveReason(); reason != "" {
		return rejectionReply(reason), nil
	}

	state, err := b.durableState.promise(proposal)
	if err != nil {
		return rejectionReply(err.Error()), nil //nolint:nilerr // the reply carries the error
	}
	if err := b.saveState(state, nil); err != nil {
		return voteReply{}, err
	}
	b.wake()
	return voteReply{OK: true}, nil
}

// handleStatus returns the status of one of this node's proposals.
func (b *Bootstrapper) handleStatus(_ context.Context, _ string, req proposalStatusRequest) (proposalStatusReply, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.storeErr != nil {
		return proposalStatusReply{}, b.storeErr
	}

	// If this node belongs to the proposed cluster, the proposal was committed, whatever the state file holds.
	if req.ClusterID != "" && b.cfg.ClusterID() == req.ClusterID {
		return proposalStatusReply{Status: statusCommitted}, nil
	}
	return proposalStatusReply{Status: b.durableState.proposalStatus(b.cfg.NodeID, req.ProposalNumber)}, nil
}

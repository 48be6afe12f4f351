package bootstrap

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// InitialVoter identifies an initial voter.
type InitialVoter struct {
	ID      string `json:"id"`
	Address string `json:"address"`
}

// Proposal is one node's offer to bootstrap a cluster with a list of initial voters.
type Proposal struct {
	ProposerID string `json:"proposer"`
	// SequenceNumber increases with each proposal from the same proposer.
	SequenceNumber uint64         `json:"number"`
	ClusterID      string         `json:"cluster"`
	InitialVoters  []InitialVoter `json:"servers"`
}

func serverIDs(servers []InitialVoter) []string {
	return sliceutil.Map(servers, func(s InitialVoter) string { return s.ID })
}

// validate checks a proposal that was received from another node.
func (p Proposal) validate(sender, receiver string, expectedVoters int) error {
	ids := serverIDs(p.InitialVoters)
	slices.Sort(ids)
	hasDuplicate := len(slices.Compact(slices.Clone(ids))) != len(ids)

	switch {
	case p.ProposerID != sender || p.SequenceNumber == 0 || p.ClusterID == "":
		return errors.New("the proposal is incomplete or was not sent by its proposer")
	case hasDuplicate, slices.Contains(ids, ""):
		return errors.New("the proposal contains a duplicate or empty node ID")
	case !slices.Contains(ids, sender), !slices.Contains(ids, receiver):
		return errors.New("the proposal does not include both the sender and this node")
	case len(ids) != expectedVoters:
		return fmt.Errorf("the proposal has %d nodes, but this node expects %d", len(ids), expectedVoters)
	}
	return nil
}

func (p Proposal) String() string { return strings.Join(serverIDs(p.InitialVoters), ", ") }

func (p Proposal) raftServers() []raft.Server {
	return sliceutil.Map(p.InitialVoters, func(s InitialVoter) raft.Server {
		return raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(s.ID), Address: raft.ServerAddress(s.Address)}
	})
}

// durableState is the bootstrap state that must survive a crash. The zero value is the state of a
// new node. Methods return a modified copy, which takes effect only after it has been saved.
type durableState struct {
	// FileFormatVersion is set to fileVersion when the state is saved.
	FileFormatVersion int `json:"layout"`
	// LastProposalNumber is the sequence number of this node's latest proposal.
	LastProposalNumber uint64 `json:"number,omitempty"`
	// PromisedProposal is the proposal that this node has promised to accept, or nil if there is
	// none. A commit needs a promise from every voter, so this promise blocks all other proposals
	// that include this node.
	PromisedProposal *Proposal `json:"promised,omitempty"`
	// OwnProposalCommitted is true once this node has committed its own proposal. PromisedProposal
	// then holds that proposal.
	OwnProposalCommitted bool `json:"begun,omitempty"`
	// JoinedClusterID is the ID of a cluster that another node bootstrapped. Once it is set, this
	// node never bootstraps.
	JoinedClusterID string `json:"joins,omitempty"`
}

// committedOrJoined reports whether the protocol has finished on this node.
func (s durableState) committedOrJoined() bool {
	return s.OwnProposalCommitted || s.JoinedClusterID != ""
}

func (s durableState) hasPromised(proposer string, number uint64) bool {
	p := s.PromisedProposal
	return p != nil && p.ProposerID == proposer && p.SequenceNumber == number
}

// ownPendingProposal returns this node's proposal if it is neither committed nor aborted.
func (s durableState) ownPendingProposal(self string) (Proposal, bool) {
	if s.PromisedProposal == nil || s.PromisedProposal.ProposerID != self || s.committedOrJoined() {
		return Proposal{}, false
	}
	return *s.PromisedProposal, true
}

// createProposal creates a proposal. Creating it also counts as this node's promise to accept it.
func (s durableState) createProposal(self, cluster string, servers []InitialVoter) (durableState, error) {
	if s.committedOrJoined() || s.PromisedProposal != nil {
		return s, errors.New("cannot propose: this node already holds a promise or belongs to a cluster")
	}

	s.LastProposalNumber++
	s.PromisedProposal = &Proposal{
		ProposerID:     self,
		SequenceNumber: s.LastProposalNumber,
		ClusterID:      cluster,
		InitialVoters:  servers,
	}
	return s, nil
}

// abortOwnProposal discards this node's pending proposal, so that it can never be committed.
func (s durableState) abortOwnProposal(self string) (durableState, error) {
	if _, ok := s.ownPendingProposal(self); !ok {
		return s, errors.New("this node has no pending proposal to abort")
	}
	s.PromisedProposal = nil
	return s, nil
}

func (s durableState) commitOwnProposal(self string, number uint64) (durableState, error) {
	if p, ok := s.ownPendingProposal(self); !ok || p.SequenceNumber != number {
		return s, errors.New("the proposal was aborted")
	}
	s.OwnProposalCommitted = true
	return s, nil
}

// promise records this node's promise to accept p, a proposal from another node. It may replace a
// promise to the same proposer, because a node makes a new proposal only after aborting its last one.
func (s durableState) promise(p Proposal) (durableState, error) {
	promised := s.PromisedProposal
	switch {
	case s.committedOrJoined():
		return s, errors.New("it already belongs to a cluster")
	case promised == nil: // there is no earlier promise to conflict with
	case promised.ProposerID != p.ProposerID:
		return s, fmt.Errorf("it has promised to form a cluster with %s, proposed by %s", promised, promised.ProposerID)
	case promised.SequenceNumber > p.SequenceNumber:
		return s, errors.New("it has already promised to accept a newer proposal from the same node")
	}

	s.PromisedProposal = &p
	return s, nil
}

// releasePromise drops this node's promise to accept proposal p. Call it only after the proposer
// has aborted p. It does nothing if the node has promised a different proposal.
func (s durableState) releasePromise(p Proposal) durableState {
	if !s.committedOrJoined() && s.hasPromised(p.ProposerID, p.SequenceNumber) {
		s.PromisedProposal = nil
	}
	return s
}

// recordJoin records that this node joins the given cluster. If the node has promised to form a different
// cluster, recordJoin returns an error.
func (s durableState) recordJoin(cluster string) (durableState, error) {
	if s.PromisedProposal != nil && s.PromisedProposal.ClusterID != cluster {
		return s, errors.New("this node has promised to form a different cluster")
	}
	if !s.committedOrJoined() {
		s.JoinedClusterID = cluster
	}
	return s, nil
}

// proposalStatus returns the status of this node's proposal with the given number.
func (s durableState) proposalStatus(self string, number uint64) proposalStatus {
	switch {
	// A proposer holds a promise to its own proposal until it aborts that proposal.
	case !s.hasPromised(self, number):
		return statusAborted
	case s.OwnProposalCommitted:
		return statusCommitted
	}
	return statusPending
}

// proposalStatus is the outcome of a proposal, as its proposer reports it.
type proposalStatus string

const (
	statusPending   proposalStatus = "open"
	statusCommitted proposalStatus = "begun"
	statusAborted   proposalStatus = "given up"
)

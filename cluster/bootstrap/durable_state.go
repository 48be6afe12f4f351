package bootstrap

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// Server is a founder.
type Server struct {
	ID      string `json:"id"`
	Address string `json:"address"`
}

// Proposal is a list of founders that one of them wants to begin a cluster with.
type Proposal struct {
	ProposerID string `json:"proposer"`
	// SequenceNumber tells the proposals of one proposer apart; later ones have higher numbers.
	SequenceNumber uint64   `json:"number"`
	ClusterID      string   `json:"cluster"`
	InitialVoters  []Server `json:"servers"`
}

// serverIDs are the founders' ids, as they are in the list.
func serverIDs(servers []Server) []string {
	list := make([]string, len(servers))
	for i, s := range servers {
		list[i] = s.ID
	}
	return list
}

// validate refuses what no proposer sends.
func (p Proposal) validate(from, to string, expect int) error {
	list := serverIDs(p.InitialVoters)
	slices.Sort(list)
	switch {
	case p.ProposerID != from || p.SequenceNumber == 0 || p.ClusterID == "":
		return errors.New("the proposal is not the sender's")
	case len(slices.Compact(slices.Clone(list))) != len(list), slices.Contains(list, ""):
		return errors.New("the proposal names a node twice, or none")
	case !slices.Contains(list, from), !slices.Contains(list, to):
		return errors.New("the proposal is not for this node")
	case len(list) != expect:
		return fmt.Errorf("the proposal is for %d nodes, and this one waits for %d", len(list), expect)
	}
	return nil
}

func (p Proposal) String() string { return strings.Join(serverIDs(p.InitialVoters), ", ") }

func (p Proposal) raftServers() []raft.Server {
	list := make([]raft.Server, len(p.InitialVoters))
	for i, s := range p.InitialVoters {
		list[i] = raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(s.ID), Address: raft.ServerAddress(s.Address)}
	}
	return list
}

// durableState is what a node must never forget about founding. Its zero value is a node
// that has done nothing yet. The methods that change it return the changed copy, which
// counts once it is on disk.
type durableState struct {
	// FileFormatVersion of the file.
	FileFormatVersion int `json:"layout"`
	// LastProposalNumber is the highest that this node has given a proposal of its own.
	LastProposalNumber uint64 `json:"number,omitempty"`
	// PromisedProposal is the only proposal that may begin with this node; nil while it is free.
	PromisedProposal *Proposal `json:"promised,omitempty"`
	// OwnProposalCommitted is true once this node has committed PromisedProposal, which is its own.
	OwnProposalCommitted bool `json:"begun,omitempty"`
	// JoinedClusterID is a cluster that has begun, with or without this node: it founds none.
	JoinedClusterID string `json:"joins,omitempty"`
}

// committedOrJoined reports whether this node has nothing to do with founding any longer.
func (s durableState) committedOrJoined() bool {
	return s.OwnProposalCommitted || s.JoinedClusterID != ""
}

// ownPendingProposal returns this node's proposal that is neither begun nor given up.
func (s durableState) ownPendingProposal(self string) (Proposal, bool) {
	if s.PromisedProposal == nil || s.PromisedProposal.ProposerID != self || s.committedOrJoined() {
		return Proposal{}, false
	}
	return *s.PromisedProposal, true
}

// propose makes a proposal, which counts as promised by this node itself.
func (s durableState) propose(self, cluster string, servers []Server) (durableState, error) {
	if s.committedOrJoined() || s.PromisedProposal != nil {
		return s, errors.New("this node is not free to propose")
	}
	s.LastProposalNumber++
	s.PromisedProposal = &Proposal{ProposerID: self, SequenceNumber: s.LastProposalNumber, ClusterID: cluster, InitialVoters: servers}
	return s, nil
}

// abortOwnProposal makes sure that this node's proposal never begins.
func (s durableState) abortOwnProposal(self string) (durableState, error) {
	if _, ok := s.ownPendingProposal(self); !ok {
		return s, errors.New("this node has no proposal to give up")
	}
	s.PromisedProposal = nil
	return s, nil
}

// commitOwnProposal decides that this node's proposal begins.
func (s durableState) commitOwnProposal(self string, number uint64) (durableState, error) {
	if p, ok := s.ownPendingProposal(self); !ok || p.SequenceNumber != number {
		return s, errors.New("this proposal was given up")
	}
	s.OwnProposalCommitted = true
	return s, nil
}

// promise binds this node to a proposal of another node.
func (s durableState) promise(p Proposal) (durableState, error) {
	switch promised := s.PromisedProposal; {
	case s.committedOrJoined():
		return s, errors.New("it belongs to a cluster already")
	case promised == nil:
	case promised.ProposerID != p.ProposerID:
		return s, fmt.Errorf("it has promised to begin a cluster with %s, which %s proposes", promised, promised.ProposerID)
	case promised.SequenceNumber > p.SequenceNumber:
		return s, errors.New("it has a later proposal of the same node")
	}
	s.PromisedProposal = &p
	return s, nil
}

// releasePromise takes this node's promise back, because the proposer has given it up.
func (s durableState) releasePromise(p Proposal) durableState {
	if promised := s.PromisedProposal; promised != nil && !s.committedOrJoined() && promised.ProposerID == p.ProposerID && promised.SequenceNumber == p.SequenceNumber {
		s.PromisedProposal = nil
	}
	return s
}

// join notes that a cluster has begun. Bound nodes join no other than the promised.
func (s durableState) join(cluster string) (durableState, error) {
	if s.PromisedProposal != nil && s.PromisedProposal.ClusterID != cluster {
		return s, errors.New("this node is bound by a promise")
	}
	if !s.committedOrJoined() {
		s.JoinedClusterID = cluster
	}
	return s, nil
}

// proposalStatus says what became of a proposal of this node.
func (s durableState) proposalStatus(self string, number uint64) proposalStatus {
	switch {
	case s.PromisedProposal == nil || s.PromisedProposal.ProposerID != self || s.PromisedProposal.SequenceNumber != number:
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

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
	Proposer string `json:"proposer"`
	// Number tells the proposals of one proposer apart; later ones have higher numbers.
	Number  uint64   `json:"number"`
	Cluster string   `json:"cluster"`
	Servers []Server `json:"servers"`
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
	list := serverIDs(p.Servers)
	slices.Sort(list)
	switch {
	case p.Proposer != from || p.Number == 0 || p.Cluster == "":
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

func (p Proposal) String() string { return strings.Join(serverIDs(p.Servers), ", ") }

func (p Proposal) raftServers() []raft.Server {
	list := make([]raft.Server, len(p.Servers))
	for i, s := range p.Servers {
		list[i] = raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(s.ID), Address: raft.ServerAddress(s.Address)}
	}
	return list
}

// durableState is what a node must never forget about founding. Its zero value is a node
// that has done nothing yet. The methods that change it return the changed copy, which
// counts once it is on disk.
type durableState struct {
	// Version of the file.
	Version int `json:"layout"`
	// LastProposalNumber is the highest that this node has given a proposal of its own.
	LastProposalNumber uint64 `json:"number,omitempty"`
	// Promised is the only proposal that may begin with this node; nil while it is free.
	Promised *Proposal `json:"promised,omitempty"`
	// Committed is true once this node has committed PromisedProposal, which is its own.
	Committed bool `json:"begun,omitempty"`
	// JoinedCluster is a cluster that has begun, with or without this node: it founds none.
	JoinedCluster string `json:"joins,omitempty"`
}

// decided reports whether this node has nothing to do with founding any longer.
func (s durableState) decided() bool { return s.Committed || s.JoinedCluster != "" }

// openProposal returns this node's proposal that is neither begun nor given up.
func (s durableState) openProposal(self string) (Proposal, bool) {
	if s.Promised == nil || s.Promised.Proposer != self || s.decided() {
		return Proposal{}, false
	}
	return *s.Promised, true
}

// propose makes a proposal, which counts as promised by this node itself.
func (s durableState) propose(self, cluster string, servers []Server) (durableState, error) {
	if s.decided() || s.Promised != nil {
		return s, errors.New("this node is not free to propose")
	}
	s.LastProposalNumber++
	s.Promised = &Proposal{Proposer: self, Number: s.LastProposalNumber, Cluster: cluster, Servers: servers}
	return s, nil
}

// abort makes sure that this node's proposal never begins.
func (s durableState) abort(self string) (durableState, error) {
	if _, ok := s.openProposal(self); !ok {
		return s, errors.New("this node has no proposal to give up")
	}
	s.Promised = nil
	return s, nil
}

// commit decides that this node's proposal begins.
func (s durableState) commit(self string, number uint64) (durableState, error) {
	if p, ok := s.openProposal(self); !ok || p.Number != number {
		return s, errors.New("this proposal was given up")
	}
	s.Committed = true
	return s, nil
}

// promise binds this node to a proposal of another node.
func (s durableState) promise(p Proposal) (durableState, error) {
	switch promised := s.Promised; {
	case s.decided():
		return s, errors.New("it belongs to a cluster already")
	case promised == nil:
	case promised.Proposer != p.Proposer:
		return s, fmt.Errorf("it has promised to begin a cluster with %s, which %s proposes", promised, promised.Proposer)
	case promised.Number > p.Number:
		return s, errors.New("it has a later proposal of the same node")
	}
	s.Promised = &p
	return s, nil
}

// releasePromise takes this node's promise back, because the proposer has given it up.
func (s durableState) releasePromise(p Proposal) durableState {
	if promised := s.Promised; promised != nil && !s.decided() && promised.Proposer == p.Proposer && promised.Number == p.Number {
		s.Promised = nil
	}
	return s
}

// join notes that a cluster has begun. Bound nodes join no other than the promised.
func (s durableState) join(cluster string) (durableState, error) {
	if s.Promised != nil && s.Promised.Cluster != cluster {
		return s, errors.New("this node is bound by a promise")
	}
	if !s.decided() {
		s.JoinedCluster = cluster
	}
	return s, nil
}

// proposalStatus says what became of a proposal of this node.
func (s durableState) proposalStatus(self string, number uint64) proposalStatus {
	switch {
	case s.Promised == nil || s.Promised.Proposer != self || s.Promised.Number != number:
		return statusAborted
	case s.Committed:
		return statusCommitted
	}
	return statusOpen
}

// proposalStatus is the outcome of a proposal, as its proposer reports it.
type proposalStatus string

const (
	statusOpen      proposalStatus = "open"
	statusCommitted proposalStatus = "begun"
	statusAborted   proposalStatus = "given up"
)

package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/internal/peers"
	"github.com/orrery-io/orrery/cluster/internal/raftquirks"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/fsm"
)

// This file protects a follower from a leader whose log has forked from the follower's log. Logs
// have forked if they have different entries at the same index and term. That can happen after
// nodes start from old copies of their data directories.
//
// To detect a fork, nodes compare their term histories, which record the range of commands in each
// term. The follower rejects entries and snapshots from a leader whose history conflicts with its
// own. See docs/decisions/0031-term-history.md.

// methodGetTermHistory returns the leader's current term and the term history of its log.
const methodGetTermHistory = "cluster.terms"

var errForkedLog = errors.New("this node's log has forked from the leader's")

type termHistoryReply struct {
	Term    uint64          `json:"term"`
	History fsm.TermHistory `json:"history"`
}

func (n *Node) serveTermHistory(context.Context, string, struct{}) (termHistoryReply, error) {
	history, _, err := n.logTermHistory()
	if err != nil {
		return termHistoryReply{}, err
	}

	// A leader that crashes can lose entries that it has already replicated. It restarts in the same
	// term, but never leads in that term again.
	if r := n.raft.Load(); r == nil || r.State() != raft.Leader {
		return termHistoryReply{}, n.lifecycle.closedOrNotLeaderError()
	}

	// Read the current term after reading the history. The history is unreliable if the log was
	// truncated during the read. A leader's log is not truncated during its own term, so an
	// unchanged term proves to the caller that the history is reliable.
	term, err := n.logStore.Uint64OrZero(raftquirks.KeyCurrentTerm)
	return termHistoryReply{Term: term, History: history}, err
}

// logTermHistory returns the Raft terms of all commands that this node has, applied or not. The
// second result is the latest term's span among the applied commands only. logTermHistory can fail
// if the log is truncated concurrently.
func (n *Node) logTermHistory() (history fsm.TermHistory, applied fsm.TermSpan, err error) {
	// Read the log's index range first, and the state machine's history second, so that a
	// concurrent compaction cannot hide an entry. Compaction removes only applied entries. Any
	// entry that was removed before the first read is therefore in the history.
	next, err := n.logStore.FirstIndex()
	if err != nil {
		return nil, applied, err
	}
	last, err := n.logStore.LastIndex()
	if err != nil {
		return nil, applied, err
	}

	appliedIndex, _ := n.cfg.Machine.AppliedPosition()
	history = n.cfg.Machine.TermHistory()
	if len(history) > 0 {
		applied = history[len(history)-1]
	}
	if next == 0 { // the log is empty
		return history, applied, nil
	}

	history, err = n.extendTermHistory(history, max(next, appliedIndex+1, applied.Last+1), last)
	return history, applied, err
}

// extendTermHistory adds the commands in the log from next to last. It reads only a few entries of each term.
func (n *Node) extendTermHistory(history fsm.TermHistory, next, last uint64) (fsm.TermHistory, error) {
	for ; next <= last; next++ {
		var first raft.Log
		if err := n.logStore.PeekLog(next, &first); err != nil {
			return nil, err
		}
		if first.Type != raft.LogCommand {
			continue
		}
		history = history.Extend(&fsm.Entry{Index: next, Term: first.Term, Data: first.Data})

		end, err := n.lastCommandOfTerm(first.Term, next, last)
		if err != nil {
			return nil, err
		}
		history = history.Extend(&fsm.Entry{Index: end, Term: first.Term})
		next = end
	}
	return history, nil
}

// lastCommandOfTerm returns the index of a term's last command between the indexes low and high. The entry
// at low must be a command of that term.
func (n *Node) lastCommandOfTerm(term, low, high uint64) (uint64, error) {
	// Terms never decrease within a log, so a binary search finds the term's last entry.
	end := low
	for end < high {
		middle := (end+high)/2 + 1
		var entry raft.Log
		if err := n.logStore.PeekLog(middle, &entry); err != nil {
			return 0, err
		}
		if entry.Term == term {
			end = middle
		} else {
			high = middle - 1
		}
	}

	// That entry may not be a command, so step back from it.
	for ; end > low; end-- {
		var entry raft.Log
		if err := n.logStore.PeekLog(end, &entry); err != nil {
			return 0, err
		}
		if entry.Type == raft.LogCommand {
			break
		}
	}
	return end, nil
}

// encodedTermHistory returns this node's term history, encoded for a Raft request.
func (n *Node) encodedTermHistory() ([]byte, error) {
	history, _, err := n.logTermHistory()
	if err != nil {
		return nil, err
	}
	return binary.Append(nil, binary.BigEndian, history)
}

// checkForFork returns an error if this node's log has forked from the leader's log. It compares
// the local term history with the leader's term history, which arrives with a Raft request.
//
// If the histories conflict, checkForFork fetches the leader's current history and compares again.
// If the conflict remains, it stops this node. If the fetch fails, it returns an error but leaves
// the node running.
func (n *Node) checkForFork(leaderID []byte, term uint64, encoded []byte) error {
	if len(encoded) == 0 {
		return nil
	}

	leader := make(fsm.TermHistory, len(encoded)/binary.Size(fsm.TermSpan{}))
	if _, err := binary.Decode(encoded, binary.BigEndian, leader); err != nil {
		return err
	}

	local, applied, err := n.logTermHistory()
	if err != nil {
		return err
	}
	if !termHistoriesConflict(local, applied, leader, term) {
		return n.checkForMaskedCommand(local, leader, term)
	}

	// The apparent fork may be a false alarm. The request may be outdated, or one of the logs may
	// have changed while it was being read. Fetch both histories again and repeat the comparison.
	// Read the local history first, so that the leader's history is at least as recent.
	local, applied, err = n.logTermHistory()
	if err != nil {
		return err
	}

	currentTerm, err := n.logStore.Uint64OrZero(raftquirks.KeyCurrentTerm)
	if err != nil {
		return err
	}
	if term < currentTerm {
		return nil // the request is from a deposed leader, so let Raft reject it
	}

	if n.cfg.Peers == nil {
		return errForkedLog
	}

	reply, err := peers.CallJSONWithin[termHistoryReply](
		n.runCtx(), readIndexRoundTimeout, n.cfg.Peers, string(leaderID), methodGetTermHistory, struct{}{})
	switch {
	case err != nil || reply.Term != term:
		return errForkedLog
	case termHistoriesConflict(local, applied, reply.History, term):
		n.lifecycle.fail(logstore.ErrLostCommits)
		return errForkedLog
	}
	return nil
}

// checkForMaskedCommand detects a fork in which this node has a non-command entry where the leader
// has a command. Comparing term histories misses this fork, because they record only commands.
//
// For example, this node has a membership change at index 7 of term 3, and the leader has a command
// at the same index and term. Raft assumes that the two entries are equal, and never sends the
// command to this node.
//
// On a mismatch, the node resynchronizes from the leader. The check covers only terms in which this
// node has no commands, so the node loses no commands of that term. Only a fork can cause this
// mismatch, so unlike checkForFork, the check does not ask the leader for confirmation.
func (n *Node) checkForMaskedCommand(local, leader fsm.TermHistory, term uint64) error {
	for _, span := range leader {
		hasCommands := func(own fsm.TermSpan) bool { return own.Term == span.Term && !own.IsEmpty() }
		// Without an origin, span.First may not be the index of a command (see fsm.TermSpan).
		if span.Origin == 0 || slices.ContainsFunc(local, hasCommands) {
			continue
		}
		var entry raft.Log
		isMasked := n.logStore.PeekLog(span.First, &entry) == nil && entry.Term == span.Term && entry.Type != raft.LogCommand
		if !isMasked {
			continue
		}

		currentTerm, err := n.logStore.Uint64OrZero(raftquirks.KeyCurrentTerm)
		if err != nil {
			return err
		}
		if term < currentTerm {
			return nil // the request is from a deposed leader, so let Raft reject it
		}

		reason := fmt.Sprintf("the leader has a different entry at log index %d of term %d", span.First, span.Term)
		n.divergenceDetector.stopForResync(reason)
		return errForkedLog
	}
	return nil
}

// termHistoriesConflict reports whether the leader's term history contradicts a follower's local history. It
// ignores commands from before the start of the leader's history.
//
// The second argument describes what the follower has applied: the term of its last applied
// command, and the range of applied commands in that term. leaderTerm is the leader's current term.
func termHistoriesConflict(local fsm.TermHistory, applied fsm.TermSpan, leader fsm.TermHistory, leaderTerm uint64) bool {
	if len(leader) == 0 {
		return false
	}
	for _, own := range local {
		if own.IsEmpty() {
			continue
		}

		// Compute the highest log index of this term that must also be in the leader's history. The
		// leader must have two kinds of commands:
		//   - Commands that the follower has applied.
		//   - Commands from the leader's own term.
		//
		// The leader may overwrite the follower's other commands.
		var required uint64
		switch {
		case own.Term == leaderTerm:
			required = own.Last
		case own.Term == applied.Term && !applied.IsEmpty():
			required = applied.Last
		}

		leaderSpan := slices.IndexFunc(leader, func(s fsm.TermSpan) bool { return s.Term == own.Term })
		lacksRequired := required >= leader[0].First && (leaderSpan < 0 || leader[leaderSpan].Last < required)
		if lacksRequired {
			return true
		}
		if leaderSpan < 0 {
			continue
		}

		// Both histories contain this term, so they must agree on the term's first command. Skip
		// the check if either history starts in the middle of the term, because the first command
		// is then unknown.
		other := leader[leaderSpan]
		partial := own.Origin == 0 || other.Origin == 0
		if !partial && (own.First != other.First || own.Origin != other.Origin) {
			return true
		}
	}
	return false
}

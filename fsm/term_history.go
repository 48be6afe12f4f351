package fsm

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/orrery-io/orrery/internal/sliceutil"
)

// maxTermSpans is the number of terms kept in a TermHistory.
const maxTermSpans = 64

// TermSpan identifies the commands that a leader wrote during its term. Nodes compare their spans
// to detect that a term had two different leaders.
//
// Raft assumes that a term never has two leaders. However, nodes that were started from old copies
// of their data directories can elect a second leader for a term that already had one. See
// docs/decisions/0031-term-history.md.
type TermSpan struct {
	Term uint64 `json:"term"`
	// First and Last are the log indexes of the term's first and latest command.
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
	// Origin is a hash of the term's first command. That command contains the leader's clock
	// reading, so two leaders produce different hashes.
	//
	// Origin is zero if the history starts partway through this term, because the term's first
	// command is then unknown. In that case, the field First may point past the true start of the
	// term.
	Origin uint64 `json:"origin"`
}

// IsEmpty reports whether the span has no commands. An empty span serves only to mark where a
// history starts.
func (s TermSpan) IsEmpty() bool { return s.Last < s.First }

// TermHistory lists the most recent Raft terms in which commands were applied, with one span per
// term, oldest first. A restore starts a new history, so the first span may be empty or may start
// in the middle of a term.
type TermHistory []TermSpan

// newTermHistory returns a history that starts after the given log position.
//
// The history has one empty span, which records that no command has followed the position yet.
// Extend relies on this to recognize the first command of the next term. A nil history, in
// contrast, means that nothing is known.
func newTermHistory(index, term uint64) TermHistory {
	return TermHistory{{Term: term, First: index + 1, Last: index}}
}

// Extend adds a log entry to the history and returns the result. The entry must be the first
// command of a new term or a later command of the latest term. Like the built-in append, Extend may
// modify h.
func (h TermHistory) Extend(e *Entry) TermHistory {
	n := len(h)
	if n == 0 {
		return append(h, TermSpan{Term: e.Term, First: e.Index, Last: e.Index})
	}
	if h[n-1].Term == e.Term {
		h[n-1].Last = e.Index
		return h
	}

	sum := sha256.Sum256(e.Data)
	h = append(h, TermSpan{Term: e.Term, First: e.Index, Last: e.Index, Origin: binary.BigEndian.Uint64(sum[:])})
	return sliceutil.Last(h, maxTermSpans)
}

// TermHistory returns a copy of the term history of the applied entries. It never waits for Apply.
func (m *Machine) TermHistory() TermHistory {
	h := &m.digests
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.terms)
}

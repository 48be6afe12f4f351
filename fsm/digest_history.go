package fsm

import (
	"slices"
	"sort"
	"sync"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply"
	"github.com/orrery-io/orrery/internal/model"
)

// minDigestsKept is the minimum number of recent digests kept for comparison with lagging nodes.
// The history holds at most twice as many.
const minDigestsKept = 8192

// digestHistory holds the digests of the most recent entries, oldest first. It has its own lock so
// that readers never wait while an entry is being applied.
type digestHistory struct {
	mu      sync.Mutex
	digests []Digest
	terms   TermHistory // a copy of state.terms
}

func (h *digestHistory) add(d Digest, terms TermHistory) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.digests) == 2*minDigestsKept {
		h.digests = slices.Delete(h.digests, 0, minDigestsKept)
	}

	h.digests = append(h.digests, d)
	h.terms = append(h.terms[:0], terms...)
}

// reset clears the history and starts it again with d, the digest of a database that was just
// opened.
func (h *digestHistory) reset(d Digest, terms TermHistory) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.digests = []Digest{d}
	h.terms = slices.Clone(terms)
}

// Digest returns the digest of the latest applied entry at or before the given log index. It never
// waits for Apply.
//
// It returns the zero Digest in these cases:
//   - The entry's digest is no longer in memory.
//   - The cluster version is too old to compute digests.
//   - A backup was just restored, so no digest exists yet.
func (m *Machine) Digest(index uint64) Digest {
	h := &m.digests
	h.mu.Lock()
	defer h.mu.Unlock()
	n := sort.Search(len(h.digests), func(i int) bool { return h.digests[i].Index > index })
	if n == 0 {
		return Digest{}
	}
	return h.digests[n-1]
}

// Digest is a running checksum of the results of all log entries up to a position. Two nodes that
// have applied the same entries have the same Sum, unless one of them has diverged.
type Digest struct {
	// Index and Term identify the last entry that is included. Index is 0 if there is none.
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	Sum   uint64 `json:"sum"`
	// Origin is a hash of the first command in Term; see TermSpan.Origin. Digests with different
	// origins come from different logs.
	Origin uint64 `json:"origin"`
}

// extendDigest adds an applied entry to the digest and the term history.
func (m *metaRow) extendDigest(e *Entry, results []command.Result, events []model.Event) {
	sum := apply.Checksum(m.digest.Sum, e.Index, &m.Meta, results, events)
	m.terms = m.terms.Extend(e)
	m.digest = Digest{Index: e.Index, Term: e.Term, Sum: sum, Origin: m.terms[len(m.terms)-1].Origin}
}

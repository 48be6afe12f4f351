package fsm

import (
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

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

// extendDigest adds the entry's results, events and allocated IDs to the digest. For speed, it
// omits payloads and messages. The separate state hash covers that data.
//
// Nodes that run different builds compare their digests, so every build must compute the same sum.
// Any change to this function therefore requires a new cluster version.
func (m *metaRow) extendDigest(e *Entry, results []command.Result, events []model.Event) {
	sum := digestHasher(m.digest.Sum).mix(e.Index).mix(uint64(m.lastIssuedID)).mix(uint64(m.lastLogChunkID))
	for i := range results {
		r := &results[i]
		sum = sum.mix(r.Index).mix(uint64(r.Job)).mix(uint64(r.Run)).mix(uint64(r.AffectedCount)).mix(uint64(r.LastLogLineSeq))
		sum = sum.mix(uint64(r.DedupOutcome)<<4 | boolBit(r.Existing)<<3 | boolBit(r.Dispatched)<<2 | boolBit(r.Transitioned)<<1 | boolBit(r.Replayed))
		for _, id := range r.Jobs {
			sum = sum.mix(uint64(id))
		}
		if r.Err != nil {
			for _, c := range []byte(r.Err.Code) {
				sum = sum.mix(uint64(c))
			}
		}
	}
	for i := range events {
		e := &events[i]
		sum = sum.mix(uint64(model.EventTypeCode(e.Type))<<8 | uint64(e.State)).mix(uint64(e.Subject.ID)).mix(uint64(e.Fence))
		if e.Row != nil {
			sum = sum.mix(e.Row.Rev)
		}
	}
	m.terms = m.terms.Extend(e)
	m.digest = Digest{Index: e.Index, Term: e.Term, Sum: uint64(sum), Origin: m.terms[len(m.terms)-1].Origin}
}

// digestHasher is a non-cryptographic hash of a sequence of integers.
type digestHasher uint64

// mix adds x to the hash. Adding the same x to two different hashes gives two different results. So
// once the checksums of two nodes differ, they stay different as the nodes add the same values.
func (s digestHasher) mix(x uint64) digestHasher {
	s = ((s ^ digestHasher(x)) + 1) * 0x9e3779b97f4a7c15
	return s ^ s>>32
}

func boolBit(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}
